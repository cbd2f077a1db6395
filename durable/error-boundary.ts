// The outermost handler of a Durable Object's errors. It wraps the constructor and every public method, so the errors
// of a new method are logged without further code.

import { type ErrorContext, reported } from "../common/telemetry/error-log.ts";

// biome-ignore lint/suspicious/noExplicitAny: TypeScript lets only a constructor of this type be extended generically.
type ObjectClass = new (...args: any[]) => object;

interface Call<Instance> {
  /** The object that was called. Undefined if its constructor has thrown. */
  readonly object: Instance | undefined;
  readonly method: string;
  readonly args: readonly unknown[];
}

interface CallContext extends ErrorContext {
  /**
   * Whether the caller gets the original error instead of a redacted one. This is for objects that hold no data that a
   * message could quote. Default: false.
   */
  readonly keepsMessage?: boolean;
}

function errorForCaller(error: unknown, context: CallContext): unknown {
  const redacted = reported(error, context);
  return context.keepsMessage ? error : redacted;
}

/** Returns a subclass that logs each unexpected error, and rethrows it with its id in place of its message. */
export function withErrorBoundary<Class extends ObjectClass>(
  Base: Class,
  contextOf: (call: Call<InstanceType<Class>>) => CallContext,
): Class {
  class Guarded extends Base {
    // biome-ignore lint/suspicious/noExplicitAny: see ObjectClass.
    constructor(...args: any[]) {
      try {
        super(...args);
      } catch (error) {
        throw errorForCaller(error, contextOf({ object: undefined, method: "constructor", args }));
      }
    }
  }
  for (const [method, descriptor] of Object.entries(Object.getOwnPropertyDescriptors(Base.prototype))) {
    const run = descriptor.value;
    if (method === "constructor" || typeof run !== "function") continue;
    async function value(this: InstanceType<Class>, ...args: unknown[]): Promise<unknown> {
      try {
        return await run.apply(this, args);
      } catch (error) {
        throw errorForCaller(error, contextOf({ object: this, method, args }));
      }
    }
    Object.defineProperty(Guarded.prototype, method, { ...descriptor, value });
  }
  return Guarded;
}
