// Pure. Deletes an entry.

import { fillRevision } from "../model/fill-token.ts";
import { PURGE_STEP } from "../model/header.ts";
import { count, flag, optional } from "../schema/fields.ts";
import type { Workspace } from "../state/workspace.ts";
import { type Command, ITS_KEY, type KeyedMutation, NONE, type Result } from "./command.ts";
import { bytesOf, isSpared, refusalOf, returned, targetOf } from "./target.ts";

const fields = {
  returnPrevious: flag,
  /** Token of the fill lease whose load has found nothing. The delete fails if the key has changed since the grant. */
  fillToken: optional(count(1)),
  ...PURGE_STEP,
};

export type DeleteMutation = KeyedMutation<"delete", typeof fields>;

export const remove: Command<DeleteMutation, "deleted"> = {
  kind: "delete",
  fields,
  outcome: "deleted",
  keys: ["value", "lock", "limit"],
  checksConditions: true,
  growthsOf: NONE,
  wakes: ITS_KEY,
  reads: (mutation) => (mutation.returnPrevious === true ? [mutation] : []),
  returnsValues: ({ returnPrevious }) => returnPrevious === true,
  apply,
};

function apply(work: Workspace, mutation: DeleteMutation): Result<"deleted"> {
  const { present, kept, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, kept);
  if (refusal !== undefined) return refusal;
  if (mutation.fillToken !== undefined) {
    const since = fillRevision(mutation.fillToken, work.revision);
    // Ignores the tags of an expired or purged row. Otherwise the result would depend on whether garbage collection has
    // removed that row yet.
    if (!work.shardMetadata.isFillValid(mutation, kept?.extras?.tags ?? [], since))
      return { kind: "fill_refused", version: current?.version };
  }
  const previous = returned(work, mutation.returnPrevious, current);
  if (previous === "too_large") return { kind: "too_large", bytes: bytesOf(current) };
  // Records the change even if there is no entry, so that a fill that started before the delete is rejected.
  work.noteChange(mutation.key, work.nextVersion());
  if (isSpared(mutation, kept)) return { kind: "deleted", existed: false };
  if (present !== undefined) work.remove(present);
  return { kind: "deleted", existed: current !== undefined, previous };
}
