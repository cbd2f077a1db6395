// Finds the writes of a key that a read may return, as for a regular register (Lamport, 1986).

/** How far an expiry may be from its nominal time. Clocks differ, and KV counts whole seconds. */
export const EXPIRY_SLACK_MS = 1_500;

export interface TimedWrite<Value> {
  /** Null: a delete. */
  readonly value: Value | null;
  readonly startMs: number;
  /** A write that starts after this time is ordered after this one. */
  readonly settledMs: number;
  /** From this time on, reads must reflect it. Infinite: it may have had no effect. */
  readonly visibleMs: number;
}

const INITIAL: TimedWrite<never> = { value: null, startMs: 0, settledMs: 0, visibleMs: 0 };

/** The values that the key may have had at some time between the two, apart from their expiry. */
export function valuesDuring<Value>(
  writes: readonly TimedWrite<Value>[],
  fromMs: number,
  untilMs: number,
): (Value | null)[] {
  const replacedMs = Math.max(0, ...writes.filter(({ visibleMs }) => visibleMs < fromMs).map(({ startMs }) => startMs));
  return [INITIAL, ...writes]
    .filter(({ startMs, settledMs }) => startMs <= untilMs && settledMs >= replacedMs)
    .map(({ value }) => value);
}
