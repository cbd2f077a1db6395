// Pure. Finds the entry that a command changes, and has the helpers that commands share.

import type { Conditions } from "../../../common/keys/conditions.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { conditionsHold } from "../model/conditions.ts";
import type { Entry, StoredRow } from "../model/entry.ts";
import { exists, extrasOf, isAccessDue, timesFrom, visibleAt, withoutPurgeRevision } from "../model/lifetime.ts";
import type { MutationHeader, PurgeStep } from "../model/mutation.ts";
import type { Failure, Outcome, ReturnedValue } from "../model/outcomes.ts";
import { valueSize } from "../model/sizes.ts";
import type { Workspace } from "../state/workspace.ts";

/** The entry that a command changes. */
export interface Target {
  /** The stored row, even if it has expired or was purged. */
  readonly present: StoredRow | undefined;
  /** The entry unless it has expired or was purged. It may be too stale for a plain read. */
  readonly kept: StoredRow | undefined;
  /** The entry, if a plain read returns it. */
  readonly current: StoredRow | undefined;
}

export function targetOf(work: Workspace, { slot, key }: { readonly slot: number; readonly key: string }): Target {
  const present = work.peek(slot, key);
  const kept = present && aliveAt(work, present, work.clockMs);
  return { present, kept, current: visibleAt(kept, work.clockMs) };
}

/** Returns the entry as it is at `nowMs`, however stale, or undefined if it has expired or was purged. */
export function aliveAt<T extends Omit<Entry, "value">>(
  { shardMetadata }: Workspace,
  entry: T,
  nowMs: number,
): T | undefined {
  return exists(entry, nowMs) ? shardMetadata.survivor(entry) : undefined;
}

/** Whether a purge of the key leaves this entry, because it concerns only evictable values. */
export function isSpared({ sparesKept }: PurgeStep, entry: StoredRow | undefined): boolean {
  return sparesKept === true && entry !== undefined && entry.extras?.isEvictable !== true;
}

/** Returns the failure if the conditions do not hold. `kept`: as in `Target`. */
export function refusalOf(work: Workspace, conditions: Conditions, kept: StoredRow | undefined): Failure | undefined {
  if (conditionsHold(conditions, kept, work.clockMs, (row) => work.load(row))) return undefined;
  const version = visibleAt(kept, work.clockMs)?.version;
  return { kind: "precondition_failed", version, sourceVersion: kept?.extras?.sourceVersion };
}

/**
 * Returns the failure if a new row would exceed the limit of namespaces. `present`: the row that the new one replaces.
 */
export function capacityRefusal(work: Workspace, key: string, present: StoredRow | undefined): Failure | undefined {
  return present !== undefined || work.hasCapacityFor(key) ? undefined : { kind: "table_full" };
}

/**
 * Replaces the value of an entry, and keeps its other attributes. The result has no other source, so it is never
 * evictable. If the entry does not exist, creates it with the mutation's lifetime. `current` must be loaded.
 */
export function rewrite(
  work: Workspace,
  mutation: MutationHeader & Lifetime,
  { present, current }: Pick<Target, "present"> & { readonly current: Entry | undefined },
  value: Uint8Array,
  contentType: string,
): Extract<Outcome, { kind: "stored" }> {
  const { slot, key, sourceVersion } = mutation;
  const nowMs = work.clockMs;
  const version = work.nextVersion();
  work.noteChange(key, version);
  if (current === undefined) {
    const { expiresMs, ...times } = timesFrom(mutation, nowMs);
    const extras = extrasOf({ ...times, sourceVersion });
    work.put(
      { slot, key, version, value, contentType, createdMs: nowMs, modifiedMs: nowMs, expiresMs, extras },
      present,
    );
    return { kind: "stored", version, created: true, expiresMs };
  }
  // Keeps the extras of `current`, which reflect soft purges. The new value is made from the old one, so a soft-purged
  // entry must stay stale, although its new version is above the purge's revision.
  const { isEvictable: _, ...own } = withoutPurgeRevision(current.extras) ?? {};
  const extras = extrasOf(sourceVersion === undefined ? own : { ...own, sourceVersion });
  work.put({ ...current, version, value, modifiedMs: nowMs, extras }, present);
  return { kind: "stored", version, created: false, expiresMs: current.expiresMs };
}

/** Size of the whole value, even if it is stored in parts. */
export function bytesOf(row: StoredRow | undefined): number {
  return row === undefined ? 0 : (row.extras?.parts?.bytes ?? valueSize(row));
}

/** The outcome of a transaction's `get`. */
export function readOutcome(entry: Entry | undefined, nowMs: number): Outcome {
  const outcome = { kind: "value", found: entry && returnedValue(entry) } as const;
  return entry !== undefined && isAccessDue(entry, nowMs) ? { ...outcome, isAccessDue: true } : outcome;
}

function returnedValue({ version, value, contentType }: Entry): ReturnedValue {
  return { version, value, contentType };
}

/** Returns the field `previous` of an outcome, or undefined if it was not requested or the entry does not exist. */
export function returned(
  work: Workspace,
  isRequested: boolean | undefined,
  current: StoredRow | undefined,
): ReturnedValue | "too_large" | undefined {
  if (isRequested !== true || current === undefined) return undefined;
  return current.extras?.parts === undefined ? returnedValue(work.load(current)) : "too_large";
}
