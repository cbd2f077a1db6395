// Pure. Changes the lifetime of an entry, or marks it stale.

import type { StoredRow } from "../model/entry.ts";
import { LIFETIME, lifetimeProblem, PURGE_STEP } from "../model/header.ts";
import { isAccessDue, softened, timesFrom, withTimes } from "../model/lifetime.ts";
import { flag } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import { type Command, ITS_ROW, type KeyedMutation, NEVER, NONE, type Result } from "./command.ts";
import { isSpared, refusalOf, type Target, targetOf } from "./target.ts";

const fields = {
  ...LIFETIME,
  /**
   * Records a read, which restarts a sliding lifetime. Has no effect on other entries. Cannot be combined with a new
   * lifetime.
   */
  isAccess: flag,
  /**
   * Marks the entry stale and invalidates open fill leases, without changing its lifetime. Cannot be combined with a
   * new lifetime.
   */
  softens: flag,
  ...PURGE_STEP,
};

/**
 * Changes the lifetime of an entry. Without a lifetime, the entry never expires. Value and version stay the same, and a
 * soft-purged entry stays stale. `sourceVersion` is only checked, not stored, because the value is not new.
 */
export type TouchMutation = KeyedMutation<"touch", typeof fields>;

export const touch: Command<TouchMutation, "touched"> = {
  kind: "touch",
  fields,
  outcome: "touched",
  keys: ["value", "lock"],
  checksConditions: true,
  problemOf(mutation) {
    const { isAccess, softens, ttlMs, expiresAtMs, slidingMs } = mutation;
    const isTimed = [ttlMs, expiresAtMs, slidingMs].some((one) => one !== undefined);
    if (isAccess === true && (isTimed || softens === true)) return "isAccess: expected no time beside it";
    if (softens === true && isTimed) return "softens: expected no time beside it";
    return lifetimeProblem(mutation);
  },
  growthsOf: NONE,
  wakes: ({ key, softens }) => (softens === true ? [key] : []),
  // The row is written again, with its value.
  reads: ITS_ROW,
  returnsValues: NEVER,
  // An access needs only read permission, because the edge sends it for a reader, to extend a sliding lifetime.
  needsOnlyRead: ({ isAccess }) => isAccess === true,
  isIdempotent: ({ isAccess }) => isAccess === true,
  apply,
};

function apply(work: Workspace, mutation: TouchMutation): Result<"touched"> {
  const { present, kept, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, kept);
  if (refusal !== undefined) return refusal;
  // Records the purge even if there is no entry, so that a fill that started before it is rejected.
  if (mutation.softens === true) work.noteChange(mutation.key, work.nextVersion());
  if (current === undefined || isSpared(mutation, current)) return { kind: "not_found" };
  const { version } = current;
  if (mutation.softens === true) return soften(work, { present, current });
  // Many readers may record an access at the same time. Only the first one in the log changes the row.
  if (mutation.isAccess === true && !isAccessDue(current, work.clockMs))
    return { kind: "touched", version, expiresMs: current.expiresMs };
  const sliding = mutation.isAccess === true ? current.extras?.slidingMs : mutation.slidingMs;
  const times = timesFrom({ ...mutation, slidingMs: sliding }, work.clockMs);
  const { expiresMs } = times;
  // Writes `current.extras`, which reflect soft purges. So a soft-purged entry stays stale, whatever its new lifetime.
  work.put({ ...work.load(current), expiresMs, extras: withTimes(current.extras, times) }, present);
  return { kind: "touched", version, expiresMs };
}

function soften(
  work: Workspace,
  { present, current }: { present: Target["present"]; current: StoredRow },
): Result<"touched"> {
  const { version, expiresMs, extras } = current;
  if (extras?.purgedMs === undefined)
    work.put({ ...work.load(current), extras: softened(extras, work.clockMs) }, present);
  return { kind: "touched", version, expiresMs };
}
