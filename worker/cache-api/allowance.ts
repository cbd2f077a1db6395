// Counts the calls that each invocation of the Worker makes to the Cache API. They are subrequests, of which the free plan
// has 50, and a call that hangs holds one of the invocation's six connections.
//
// The embedded client and the KV interface get no `ctx`, so the active span tells which invocation is running. Each has a
// root span, even without tracing, but the application's own spans hide it. So for a new span, Halo tries those of the
// latest invocations: like any I/O object, a span throws in every request but its own. All events of a Durable Object
// count as one request.

/** Lookups and stores are counted apart, because parallel lookups would leave nothing for storing their answers. */
export const CALLS_MAX = { lookups: 2, stores: 2 } as const;
/** How many invocations are tried. Each takes about 0.1 ms. */
export const LATEST_MAX = 4;

/** The calls that an invocation may still make. */
export type Allowance = Record<keyof typeof CALLS_MAX, number>;

export interface Span {
  readonly isTraced: boolean;
}

interface Invocation {
  readonly span: Span;
  readonly allowance: Allowance;
}

/** Returns a function that finds the allowance of the running invocation. An isolate needs exactly one. */
export function allowances(activeSpan: () => Span | undefined): () => Allowance {
  const bySpan = new WeakMap<Span, Invocation>();
  /** The most recently used comes first. */
  let latest: readonly Invocation[] = [];
  return () => {
    // Race: another request has resumed this code, through a promise from the top level. The runtime then throws.
    const span = unlessThrown(activeSpan);
    // The runtime is too old, or the code has left the asynchronous context of its invocation.
    if (span === undefined) return { lookups: 0, stores: 0 };
    const own = bySpan.get(span) ?? latest.find(isRunning) ?? { span, allowance: { ...CALLS_MAX } };
    bySpan.set(span, own);
    if (latest[0] !== own) latest = [own, ...latest.filter((other) => other !== own)].slice(0, LATEST_MAX);
    return own.allowance;
  };
}

function isRunning({ span }: Invocation): boolean {
  return unlessThrown(() => span.isTraced) !== undefined;
}

function unlessThrown<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
