// Pure. What the clients of a run observed: acknowledged writes, the results of reads, and the time of each success.
// Two kinds of figures follow from this: broken promises, and gaps (the longest time without a success). Each key has
// one writer, and its value is a counter. So a lost write or a stale read shows as a number that is too small.

export type Level = "strong" | "session" | "bounded" | "eventual";
export type Series = "write" | Level;

export const LOWER_LEVELS = ["session", "bounded", "eventual"] as const satisfies readonly Level[];
const SERIES = ["write", "strong", ...LOWER_LEVELS] as const satisfies readonly Series[];

/** The most broken promises that are described. Further ones are only counted. */
const TOLD_MAX = 20;

/** A key with one writer, which writes 1, 2, 3, …, and waits for each acknowledgement before it writes the next. */
export class TrackedKey {
  readonly name: string;
  readonly shard: number;
  /** The highest value that was sent. It is the acknowledged value, or the next one. */
  sent = 0;
  /** Halo-Bookmark of the last acknowledgement. */
  bookmark: string | undefined;
  /** The time at which each value was acknowledged: `#ackedAt[value - 1]`. The times ascend. */
  readonly #ackedAt: number[] = [];

  constructor(name: string, shard: number) {
    this.name = name;
    this.shard = shard;
  }

  /** The highest acknowledged value, or 0 before the first acknowledgement. */
  get acked(): number {
    return this.#ackedAt.length;
  }

  acknowledge(atMs: number, bookmark: string | undefined): void {
    this.#ackedAt.push(atMs);
    this.bookmark = bookmark;
  }

  /** Returns the highest value that was acknowledged at or before `timeMs`. */
  ackedBefore(timeMs: number): number {
    let [low, high] = [0, this.#ackedAt.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#ackedAt[middle] ?? 0) <= timeMs) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

export interface WriteWait {
  readonly sentMs: number;
  readonly ackedMs: number;
}

export interface BrokenPromises {
  /** Strong reads that returned a lower value than the one that was acknowledged before they began. */
  staleStrongReads: number;
  /** Session and bounded reads that returned an older value than their level allows. */
  staleLowerReads: number;
  /** Reads that returned a value that was never written. */
  inventedReads: number;
  /** Session, bounded and eventual reads that failed while a majority was running. */
  lowerReadErrors: number;
  /** Acknowledged writes that the final check did not find. */
  acknowledgedLost: number;
  /** Writes that were acknowledged while no majority was running. */
  acknowledgedByMinority: number;
  /** Replies that no failure explains, such as status 4xx. */
  unexpected: number;
}

export class History {
  readonly broken: BrokenPromises = {
    staleStrongReads: 0,
    staleLowerReads: 0,
    inventedReads: 0,
    lowerReadErrors: 0,
    acknowledgedLost: 0,
    acknowledgedByMinority: 0,
    unexpected: 0,
  };
  /** Descriptions of the first broken promises. */
  readonly told: string[] = [];
  /** Refused and failed requests by series and reason, including expected ones. */
  readonly refusals = new Map<string, number>();
  /** For each acknowledged write: the times of its first attempt and of its acknowledgement. */
  readonly writeWaits: WriteWait[] = [];
  /** For each shard, the times of success of each series, ascending. */
  readonly #successes: ReadonlyMap<Series, number[]>[];

  constructor(shards: number) {
    this.#successes = Array.from({ length: shards }, () => new Map(SERIES.map((series) => [series, []])));
  }

  get shards(): number {
    return this.#successes.length;
  }

  succeed(shard: number, series: Series, atMs: number): void {
    this.#times(shard, series).push(atMs);
  }

  noteWait(sentMs: number, ackedMs: number): void {
    this.writeWaits.push({ sentMs, ackedMs });
  }

  refuse(series: Series, reason: string): void {
    const name = `${series}: ${reason}`;
    this.refusals.set(name, (this.refusals.get(name) ?? 0) + 1);
  }

  /** Counts a broken promise, and keeps the description if it is among the first TOLD_MAX. */
  report(promise: keyof BrokenPromises, description: string): void {
    this.broken[promise] += 1;
    if (this.told.length < TOLD_MAX) this.told.push(`${promise}: ${description}`);
  }

  /** Checks the result of a read, which must be at least `floor`. */
  checkRead(level: Level, key: TrackedKey, value: number, floor: number): void {
    if (!(value <= key.sent)) {
      this.report("inventedReads", `${level} read of ${key.name} returned ${value}, last sent ${key.sent}`);
    } else if (value < floor) {
      const promise = level === "strong" ? "staleStrongReads" : "staleLowerReads";
      this.report(promise, `${level} read of ${key.name} returned ${value}, expected at least ${floor}`);
    }
  }

  /** Returns how many operations of the series have succeeded in the shard. */
  count(shard: number, series: Series): number {
    return this.#times(shard, series).length;
  }

  /** Returns the time at which the series last succeeded in the shard, or -Infinity before the first success. */
  lastSuccess(shard: number, series: Series): number {
    return this.#times(shard, series).at(-1) ?? Number.NEGATIVE_INFINITY;
  }

  /**
   * Returns the longest time without a success that overlaps the window. It may begin before `fromMs`, with the last
   * success before the window. If nothing succeeded later, it ends at `toMs`.
   */
  longestGap(shard: number, series: Series, fromMs: number, toMs: number): number {
    const times = this.#times(shard, series);
    let longest = 0;
    let next = toMs;
    for (let at = times.length - 1; at >= 0; at -= 1) {
      const time = times[at] ?? 0;
      if (time >= toMs) continue;
      longest = Math.max(longest, next - time);
      next = time;
      if (time < fromMs) return longest;
    }
    return Math.max(longest, next - fromMs);
  }

  #times(shard: number, series: Series): number[] {
    const times = this.#successes[shard]?.get(series);
    if (times === undefined) throw new RangeError(`no shard ${shard} in a run of ${this.shards}`);
    return times;
  }
}
