// Counts the calls that each invocation of the Worker makes to the Cache API. They are subrequests, of which the free plan
// has 50, and a call that hangs holds one of the invocation's six connections.
//
// The embedded client and the KV interface get no `ctx`, so the runtime must tell which invocation is running:
//
//   span     Each invocation has a root span, even without tracing. But the application's own spans hide it.
//   marker   An I/O object throws in every request but its own. That is exact but slow, so it is only tried for a span
//            that is new, and only for the latest invocations. All events of a Durable Object count as one request.

/** Lookups and stores are counted apart, because parallel lookups would leave nothing for storing their answers. */
export const CALLS_MAX = { lookups: 2, stores: 2 } as const;
/** A marker of another request takes about 0.1 ms to try. */
export const MARKERS_MAX = 4;

/** The calls that an invocation may still make. */
export type Allowance = Record<keyof typeof CALLS_MAX, number>;

export interface InvocationPorts {
  /** Undefined: the runtime is too old, or the code has left the asynchronous context of its invocation. */
  activeSpan(): object | undefined;
  /** Returns a function that throws unless it is called in the request that is running now. */
  createMarker(): () => unknown;
}

interface Marked {
  readonly marker: () => unknown;
  readonly allowance: Allowance;
}

/** Returns a function that finds the allowance of the running invocation. An isolate needs exactly one. */
export function allowances(ports: InvocationPorts): () => Allowance {
  const bySpan = new WeakMap<object, Marked>();
  /** The most recently used comes first. */
  let latest: readonly Marked[] = [];
  const create = (): Marked => ({ marker: ports.createMarker(), allowance: { ...CALLS_MAX } });
  return () => {
    const span = ports.activeSpan();
    const own = (span && bySpan.get(span)) ?? latest.find(isRunning) ?? create();
    if (span !== undefined) bySpan.set(span, own);
    if (latest[0] !== own) latest = [own, ...latest.filter((other) => other !== own)].slice(0, MARKERS_MAX);
    return own.allowance;
  };
}

function isRunning({ marker }: Marked): boolean {
  try {
    marker();
    return true;
  } catch {
    return false;
  }
}
