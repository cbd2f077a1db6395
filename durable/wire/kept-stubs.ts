// The stubs with which one object calls other replicas, of its own shard or another. Platform-free.
//
// The platform limits a chain of calls to a depth of 16, and a new stub inherits the depth of the newest incoming call.
// With a new stub for each call, objects that keep calling each other would get deeper with every round. A kept stub
// keeps its depth, and delivers its calls in order. A stub that has failed once always fails, so it is replaced.

import { disposed } from "./disposed.ts";

export class KeptStubs<Address extends { readonly name: string }, Stub> {
  readonly #create: (to: Address) => Stub;
  /** By name of the object. Has at most the replicas of the topologies that this instance has seen. */
  readonly #stubs = new Map<string, Stub>();

  constructor(create: (to: Address) => Stub) {
    this.#create = create;
  }

  async call<T>(to: Address, run: (stub: Stub) => Promise<T>): Promise<T> {
    const stub = this.#stubs.get(to.name) ?? this.#create(to);
    this.#stubs.set(to.name, stub);
    try {
      return disposed(await run(stub));
    } catch (error) {
      // Race: an earlier failure may have replaced the stub already.
      if (this.#stubs.get(to.name) === stub) this.#stubs.delete(to.name);
      throw error;
    }
  }
}
