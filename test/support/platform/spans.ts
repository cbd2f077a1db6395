// The spans of workerd's `tracing`. Each invocation has a root span, and a span throws in every other invocation.

import { AsyncLocalStorage } from "node:async_hooks";

const customSpans = new AsyncLocalStorage<{ readonly scope: object }>();
/** By scope for root spans, and by the value in `customSpans` for the others. */
const spans = new WeakMap<object, object>();

/** As `tracing.enterSpan` of the application in `scope`. */
export function enterSpan<T>(scope: object, work: () => T): T {
  return customSpans.run({ scope }, work);
}

export function activeSpan(running: () => object): object {
  const [scope, custom] = [running(), customSpans.getStore()];
  const key = custom?.scope === scope ? custom : scope;
  const span = spans.get(key) ?? {
    get isTraced(): boolean {
      if (running() !== scope) throw new Error("Cannot perform I/O on behalf of a different request.");
      return false;
    },
  };
  spans.set(key, span);
  return span;
}
