// Pure. What one batch has changed for readers of values. The store records it where it writes rows and purges, so no
// command has to. Near caches learn of it through the list of recent changes (wire/recent-changes.ts).

import { isSystemKey } from "../../../common/keys/keyspace.ts";
import { formsOf, type PurgeBarrier, type PurgeScope } from "../model/mutation.ts";

export class VisibleChanges {
  readonly keys = new Set<string>();
  readonly purges: Exclude<PurgeScope, { kind: "locks" }>[] = [];
  /** The slots that were frozen or have left. Their keys may soon change in another shard. */
  readonly departures: number[] = [];
  /** The keys and scopes that a purge with a barrier has reached for the first time. */
  readonly barred: { readonly barrier: PurgeBarrier; readonly subject: string | PurgeScope }[] = [];

  /**
   * Records a changed key. Skips locks, rate limits and parts: no edge caches them, and they would push other changes
   * out of the list.
   */
  noteKey(key: string): void {
    if (!isSystemKey(key)) this.keys.add(key);
  }

  noteBarrier(barrier: PurgeBarrier | undefined, subject: string | PurgeScope): void {
    if (barrier !== undefined) this.barred.push({ barrier, subject });
  }

  /** Records both forms of a tag, so that an edge can compare a value's tags as they are stored. */
  notePurge(scope: PurgeScope): void {
    if (scope.kind === "prefix") this.purges.push(scope);
    if (scope.kind === "tag") for (const tag of formsOf(scope)) this.purges.push({ ...scope, tag });
  }
}
