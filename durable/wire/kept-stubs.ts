// The stubs with which one object calls other replicas, of its own shard or another. Platform-free.
//
// The platform limits a chain of calls to a depth of 16, and a new stub inherits the depth of the newest incoming call.
// With a new stub for each call, objects that keep calling each other would get deeper with every round. A kept stub
// keeps its depth, and delivers its calls in order. A stub that has failed once always fails, so it is replaced.
// So is a silent one: if one of its calls is lost, the later ones may wait behind it.

import { disposed } from "./disposed.ts";

/** If a stub has not answered for this long after a call, further calls use a new stub. */
export const SILENT_STUB_MS = 1_000;

export class KeptStubs<Address extends { readonly name: string }, Stub> {
  readonly #create: (to: Address) => Stub;
  readonly #now: () => number;
  /**
   * The stubs by object name. It holds at most the replicas of the topologies that this instance has seen. `askedMs` is
   * the time of the stub's first call since its last answer.
   */
  readonly #stubs = new Map<string, { readonly stub: Stub; askedMs?: number | undefined }>();

  constructor(create: (to: Address) => Stub, now: () => number) {
    this.#create = create;
    this.#now = now;
  }

  async call<T>(to: Address, run: (stub: Stub) => Promise<T>): Promise<T> {
    const nowMs = this.#now();
    let kept = this.#stubs.get(to.name);
    if (kept === undefined || nowMs - (kept.askedMs ?? nowMs) >= SILENT_STUB_MS) kept = { stub: this.#create(to) };
    kept.askedMs ??= nowMs;
    this.#stubs.set(to.name, kept);
    try {
      const reply = disposed(await run(kept.stub));
      kept.askedMs = undefined;
      return reply;
    } catch (error) {
      // Drops the failed stub only if it is still the current one. After an earlier failure, a new stub may have
      // replaced it.
      if (this.#stubs.get(to.name) === kept) this.#stubs.delete(to.name);
      throw error;
    }
  }
}
