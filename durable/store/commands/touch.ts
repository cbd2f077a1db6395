// Pure. Changes the lifetime of an entry, or marks it stale.

import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { flag, Row } from "../codec/fields.ts";
import { LIFETIME, lifetimeProblem } from "../codec/header.ts";
import type { StoredRow } from "../entry.ts";
import { isAccessDue, softened, timesFrom, withTimes } from "../lifetime.ts";
import type { MutationHeader, Outcome } from "../mutation.ts";
import type { Workspace } from "../workspace.ts";
import { type Command, ITS_ROW, NONE } from "./command.ts";
import { refusalOf, type Target, targetOf } from "./target.ts";

/**
 * Changes the lifetime of an entry. Without any time, the entry never expires. Value and version stay the same. An
 * entry that was purged softly stays stale. `sourceVersion` is only a condition here. It is not stored, because the
 * value is not new.
 */
export interface TouchMutation extends MutationHeader, Lifetime {
  readonly kind: "touch";
  /**
   * Records a read of an entry with a sliding lifetime, which then starts again. Has no effect on other entries. Cannot
   * be combined with a new lifetime.
   */
  readonly isAccess?: boolean | undefined;
  /**
   * Marks the entry stale without changing its lifetime. Values that were loaded before are refused. Cannot be combined with a new
   * lifetime.
   */
  readonly softens?: boolean | undefined;
}

export const touch: Command<TouchMutation> = {
  number: 2,
  fields: new Row({ ...LIFETIME, isAccess: flag, softens: flag }),
  keys: ["value", "lock"],
  heedsConditions: true,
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
  apply,
};

function apply(work: Workspace, mutation: TouchMutation): Outcome {
  const { present, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, current);
  if (refusal !== undefined) return refusal;
  // The purge is noted even if there is no entry, because a value may be on its way that was loaded before.
  if (mutation.softens === true) work.noteChange(mutation.key, work.nextVersion());
  if (current === undefined) return { kind: "not_found" };
  const { version } = current;
  if (mutation.softens === true) return soften(work, { present, current });
  // Many readers may record an access at the same time. Only the first one in the log changes the row.
  if (mutation.isAccess === true && !isAccessDue(current, work.clockMs))
    return { kind: "touched", version, expiresMs: current.expiresMs };
  const sliding = mutation.isAccess === true ? current.extras?.slidingMs : mutation.slidingMs;
  const times = timesFrom({ ...mutation, slidingMs: sliding }, work.clockMs);
  const { expiresMs } = times;
  // `current.extras` reflects soft purges. With these extras in its row, the entry stays stale, whatever its new
  // lifetime is.
  work.put({ ...work.load(current), expiresMs, extras: withTimes(current.extras, times) }, present);
  return { kind: "touched", version, expiresMs };
}

function soften(work: Workspace, { present, current }: { present: Target["present"]; current: StoredRow }): Outcome {
  const { version, expiresMs, extras } = current;
  if (extras?.purgedMs === undefined)
    work.put({ ...work.load(current), extras: softened(extras, work.clockMs) }, present);
  return { kind: "touched", version, expiresMs };
}
