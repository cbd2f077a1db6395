// What tells one invocation from another in workerd: its spans, and the I/O objects that it owns.

import { AsyncLocalStorage } from "node:async_hooks";

const customSpans = new AsyncLocalStorage<{ readonly scope: object }>();

/** As `tracing.enterSpan` of the application in `scope`. */
export function enterSpan<T>(scope: object, work: () => T): T {
  return customSpans.run({ scope }, work);
}

/** The scope stands for its own root span. */
export function activeSpan(scope: object): object {
  const custom = customSpans.getStore();
  return custom?.scope === scope ? custom : scope;
}

/** A `WebSocketPair` whose first socket knows its owner, and nothing else. */
export function socketPairOf(running: () => object) {
  class Socket {
    readonly #owner = running();

    get readyState(): number {
      if (running() !== this.#owner) throw new Error("Cannot perform I/O on behalf of a different request.");
      return 1;
    }
  }
  return class {
    readonly 0 = new Socket();
  };
}
