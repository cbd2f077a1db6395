// Pure. The two limits on calls to objects: their depth, and the number that are open at once.

interface Incoming {
  readonly depth: number;
  hasEnded: boolean;
}

/**
 * Tracks the call depth that a new stub inherits, which is the depth of the newest incoming call that is still running.
 * If the newest call ends while timers or outgoing calls are pending, it stays current until they end or another call
 * arrives (workerd, `IoContext::getCurrentIncomingRequest` and `IncomingRequest::drain`).
 */
export class CallDepth {
  readonly #hasBackgroundWork: () => boolean;
  /** Oldest first. */
  #incoming: Incoming[] = [];

  constructor(hasBackgroundWork: () => boolean) {
    this.#hasBackgroundWork = hasBackgroundWork;
  }

  /** The depth of the current call. It is 1 in a request from outside and in an alarm. */
  get current(): number {
    const running = this.#hasBackgroundWork() ? undefined : this.#incoming.findLast(({ hasEnded }) => !hasEnded);
    return (running ?? this.#incoming.at(-1))?.depth ?? 1;
  }

  get isServing(): boolean {
    return this.#incoming.some(({ hasEnded }) => !hasEnded);
  }

  /** Records an incoming call. Returns the function that records its end. */
  arrive(depth: number): () => void {
    const call = { depth, hasEnded: false };
    this.#incoming = [...this.#incoming.filter(({ hasEnded }) => !hasEnded), call];
    return () => {
      call.hasEnded = true;
      const isDraining = this.#incoming.at(-1) === call && this.#hasBackgroundWork();
      if (!isDraining) this.#incoming = this.#incoming.filter((other) => other !== call);
    };
  }
}

/** The open calls of one request or object. A call beyond the limit waits, in order, until another one has ended. */
export class OpenCalls {
  readonly #max: number;
  readonly #waiting: (() => void)[] = [];
  #count = 0;

  /** `max`: null stands for no limit. */
  constructor(max: number | null) {
    this.#max = max ?? Number.POSITIVE_INFINITY;
  }

  /** The number of calls that are open or waiting. */
  get count(): number {
    return this.#count;
  }

  async run<T>(call: () => Promise<T>): Promise<T> {
    try {
      if (++this.#count > this.#max) await new Promise<void>((resolve) => this.#waiting.push(resolve));
      return await call();
    } finally {
      this.#count--;
      this.#waiting.shift()?.();
    }
  }
}
