// Pure. Upper bounds for the times of hard purges, which range tombstones do not store. A replica learns them when it applies
// or replays its log. They differ between replicas, so the result of a mutation must never depend on them.

/** How long a purge's own time is kept. After that, a further purge of its scope may drop it. */
export const RECENT_PURGE_MS = 30_000;
/** Maximum number of times kept for one scope. A purge whose time was dropped uses the time of the next purge. */
const TIMES_MAX = 4;

type Tombstone = { readonly hardRevision: number };
type PurgeTime = Tombstone & { readonly atMs: number };

export class PurgeTimes {
  readonly #times = new WeakMap<Tombstone, readonly PurgeTime[]>();
  /** Upper bound for the times of the purges in the checkpoint, and of purges that were repeated for arriving slots. */
  othersMs: number;

  constructor(checkpointMs: number) {
    this.othersMs = checkpointMs;
  }

  /** Called when a purge of any kind replaces the tombstone of its scope. */
  replaced(before: Tombstone, after: Tombstone, nowMs: number): void {
    let times = this.#timesOf(before);
    if (after.hardRevision > before.hardRevision) {
      const lastOld = times.findLastIndex(({ atMs }) => nowMs - atMs >= RECENT_PURGE_MS);
      const kept = times.slice(Math.max(0, lastOld)).slice(0, TIMES_MAX - 1);
      times = kept.concat({ hardRevision: after.hardRevision, atMs: nowMs });
    }
    if (times.length > 0) this.#times.set(after, times);
  }

  /** Returns an upper bound for the time at which a row of this revision was purged. `tombstone` must cover the row. */
  deletedMs(tombstone: Tombstone, revision: number): number {
    return this.#timesOf(tombstone).find(({ hardRevision }) => hardRevision > revision)?.atMs ?? this.othersMs;
  }

  #timesOf(tombstone: Tombstone): readonly PurgeTime[] {
    const { hardRevision } = tombstone;
    return this.#times.get(tombstone) ?? (hardRevision === 0 ? [] : [{ hardRevision, atMs: this.othersMs }]);
  }
}
