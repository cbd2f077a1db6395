// One request at the edge, or one instance of an object, as production runs it: with a held-back clock, an output gate
// and limits on its calls. `withExports` carries the context through awaits and timers. So the unchanged Worker finds
// the model's namespaces in `exports`, and the globals that this file replaces find their context.

import { exports, withExports } from "cloudflare:workers";
import { CallDepth, OpenCalls } from "../call-limits.ts";
import { HeldClock } from "../held-clock.ts";
import { TRACE_URL } from "../imposed.ts";
import type { Account, Place } from "./account.ts";
import { runtime, sleep } from "./runtime.ts";

const CONTEXT_EXPORT = "platformContext";

export class Context {
  readonly account: Account;
  readonly place: Place;
  readonly openCalls: OpenCalls;
  readonly depth = new CallDepth(() => this.#hasBackgroundWork);
  readonly #clock: Pick<HeldClock, "now" | "after">;
  readonly #timers = new Map<number, () => void>();
  readonly #onEvent: (wasBusy: boolean) => void;
  #lastTimer = 0;
  #event = 0;
  #gateOpensAtMs = 0;

  /** `onEvent`: called at the start of each event. `wasBusy`: whether anything was pending since the last one. */
  constructor(account: Account, place: Place, onEvent: (wasBusy: boolean) => void = () => undefined) {
    this.account = account;
    this.place = place;
    this.openCalls = new OpenCalls(account.profile.openCallsMax);
    this.#onEvent = onEvent;
    const machine = { now: runtime.now, after: this.#after.bind(this), event: () => this.#event };
    this.#clock = account.profile.isClockHeldBack ? new HeldClock(machine) : machine;
  }

  /** Runs `work`, and all that it starts, in this context. `modelled` takes the place of the Worker's exports. */
  run<T>(modelled: object, work: () => T): T {
    return withExports({ ...modelled, [CONTEXT_EXPORT]: this }, work) as T;
  }

  /** Identifies the current event: a call, a reply or a timer, with the promises that it settles. */
  get event(): number {
    return this.#event;
  }

  beginEvent(): void {
    this.#event++;
    this.#onEvent(this.depth.isServing || this.#hasBackgroundWork);
  }

  /** Closes the output gate, which holds all later outgoing messages until `atMs`. */
  closeGateUntil(atMs: number): void {
    this.#gateOpensAtMs = Math.max(this.#gateOpensAtMs, atMs);
  }

  /** Resolves when the writes that were made before this call are confirmed. */
  passGate(): Promise<void> {
    return sleep(this.#gateOpensAtMs - runtime.now());
  }

  now(): number {
    return this.#clock.now();
  }

  setTimeout(run: () => void, ms: number): number {
    const timer = ++this.#lastTimer;
    const cancel = this.#clock.after(ms, () => {
      this.#timers.delete(timer);
      run();
    });
    this.#timers.set(timer, cancel);
    return timer;
  }

  clearTimeout(timer: number): void {
    this.#timers.get(timer)?.();
    this.#timers.delete(timer);
  }

  get #hasBackgroundWork(): boolean {
    return this.#timers.size > 0 || this.openCalls.count > 0;
  }

  #after(ms: number, run: () => void): () => void {
    const timer = runtime.setTimeout(() => {
      this.beginEvent();
      // Ends this timer's event in the next turn. Otherwise the clock would stay at the timer's due time during events
      // that the model does not see, such as the arrival of a body.
      runtime.setTimeout(() => this.#event++, 0);
      run();
    }, ms);
    return () => runtime.clearTimeout(timer);
  }
}

/** Returns the context of the running code, or undefined during start-up. */
function currentContext(): Context | undefined {
  return Reflect.get(exports, CONTEXT_EXPORT);
}

/** Wraps a stream's source so that its methods run in the current context. The runtime would call them outside it. */
function inCurrentContext(source: object): object {
  const modelled = { ...exports };
  return new Proxy(source, {
    get(_, name) {
      const member: unknown = Reflect.get(source, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]) => withExports(modelled, () => member.apply(source, args));
    },
  });
}

Date.now = () => currentContext()?.now() ?? runtime.now();

Object.assign(globalThis, {
  ReadableStream: new Proxy(ReadableStream, {
    construct: (Stream, [source = {}, strategy]) => new Stream(inCurrentContext(source), strategy),
  }),
  setTimeout: (run: () => void, ms = 0) => (currentContext() ?? runtime).setTimeout(run, ms),
  clearTimeout: (timer: number) => (currentContext() ?? runtime).clearTimeout(timer),
  async fetch(input: RequestInfo, init?: RequestInit): Promise<Response> {
    const context = currentContext();
    await context?.passGate();
    if (context !== undefined && input === TRACE_URL) return new Response(`colo=${context.place.dataCentre}\n`);
    return await runtime.fetch(input, init).finally(() => context?.beginEvent());
  },
});
