// Pure. Upper bounds for the times of hard purges, which range tombstones do not store. A replica learns them when it applies
// or replays its log. They differ between replicas, so the result of a mutation must never depend on them.

/** For this long, a purge is told apart from the earlier ones of its scope. */
export const RECENT_PURGE_MS = 30_000;
/** Maximum number of times for one scope. A purge whose time was dropped has that of the next one. */
const TIMES_MAX = 4;

type Tombstone = { readonly hardRevision: number };
type PurgeTime = Tombstone & { readonly atMs: number };

export class PurgeTimes {
  readonly #times = new WeakMap<Tombstone, readonly PurgeTime[]>();
  /** The bound for the purges of the checkpoint, and for those that were repeated for arriving slots. */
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

  /** A time by which a row of this revision was deleted. The tombstone must delete it. */
  deletedMs(tombstone: Tombstone, revision: number): number {
    return this.#timesOf(tombstone).find(({ hardRevision }) => hardRevision > revision)?.atMs ?? this.othersMs;
  }

  #timesOf(tombstone: Tombstone): readonly PurgeTime[] {
    const { hardRevision } = tombstone;
    return this.#times.get(tombstone) ?? (hardRevision === 0 ? [] : [{ hardRevision, atMs: this.othersMs }]);
  }
}
