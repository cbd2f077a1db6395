// Pure. What every request in a history of transactions has: its client, its times and its outcome.

export interface Attempt {
  readonly client: number;
  /** All times of a history come from one monotonic clock. */
  readonly callMs: number;
  /** Infinity if the outcome is unknown. */
  readonly returnMs: number;
  /** `fail`: it certainly changed nothing. `unknown`: it may have taken effect, may still do so, or never will. */
  readonly outcome: "ok" | "fail" | "unknown";
}

export interface Moment<A> {
  readonly attempt: A;
  readonly atMs: number;
  readonly isCall: boolean;
}

/** Returns the calls and returns in order. At equal times calls come first, so such requests count as concurrent. */
export function momentsOf<A extends Attempt>(attempts: readonly A[]): readonly Moment<A>[] {
  const calls = attempts.map((attempt) => ({ attempt, atMs: attempt.callMs, isCall: true }));
  const returns = attempts
    .filter(({ outcome }) => outcome !== "unknown")
    .map((attempt) => ({ attempt, atMs: attempt.returnMs, isCall: false }));
  return [...calls, ...returns].sort((one, other) => one.atMs - other.atMs);
}

/** Describes the request in one line, for people. */
export function describeAttempt({ client, callMs, returnMs, outcome }: Attempt, what: string): string {
  const end = outcome === "unknown" ? "…" : returnMs.toFixed(1);
  return `[${callMs.toFixed(1)}, ${end}] ms client ${client} ${what}: ${outcome}`;
}
