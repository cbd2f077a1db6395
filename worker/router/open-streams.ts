// Limits the number of long replies that one isolate gives at the same time. Each of them keeps a request open and
// needs memory.

export interface StreamLimits {
  readonly max: number;
  /** The most streams of one caller, so that others can still open one. */
  readonly ofOneMax: number;
  /** How long a stream may remain unread. After that, it counts as closed. */
  readonly lostAfterMs: number;
}

/**
 * The open streams of this isolate. A stream expires if it is not read for a while, because the platform may drop the
 * request of a disconnected client without calling `cancel`. A plain counter would never free that stream's place.
 */
export class OpenStreams {
  readonly limits: StreamLimits;
  readonly #open = new Map<symbol, { readonly holder: string; lastReadMs: number }>();

  constructor(limits: StreamLimits) {
    this.limits = limits;
  }

  /**
   * Opens a stream for `holder`, the id of a principal. Returns undefined if the isolate or this holder has too many
   * open streams.
   */
  open(holder: string, nowMs: number): symbol | undefined {
    for (const [stream, { lastReadMs }] of this.#open)
      if (nowMs - lastReadMs > this.limits.lostAfterMs) this.#open.delete(stream);
    const own = [...this.#open.values()].filter((stream) => stream.holder === holder).length;
    if (this.#open.size >= this.limits.max || own >= this.limits.ofOneMax) return undefined;
    const stream = Symbol("stream");
    this.#open.set(stream, { holder, lastReadMs: nowMs });
    return stream;
  }

  read(stream: symbol, nowMs: number): void {
    const open = this.#open.get(stream);
    if (open !== undefined) open.lastReadMs = nowMs;
  }

  close(stream: symbol): void {
    this.#open.delete(stream);
  }
}
