// Pure. Deletes an entry.

import { flag, Row } from "../codec/fields.ts";
import type { MutationHeader, Outcome } from "../mutation.ts";
import type { Workspace } from "../workspace.ts";
import { type Command, ITS_KEY, NO_PROBLEM, NONE } from "./command.ts";
import { bytesOf, refusalOf, returned, targetOf } from "./target.ts";

export interface DeleteMutation extends MutationHeader {
  readonly kind: "delete";
  readonly returnPrevious?: boolean | undefined;
}

export const remove: Command<DeleteMutation> = {
  number: 1,
  fields: new Row({ returnPrevious: flag }),
  keys: ["value", "lock", "limit", "audit", "quota"],
  heedsConditions: true,
  problemOf: NO_PROBLEM,
  growthsOf: NONE,
  wakes: ITS_KEY,
  reads: (mutation) => (mutation.returnPrevious === true ? [mutation] : []),
  apply,
};

function apply(work: Workspace, mutation: DeleteMutation): Outcome {
  const { present, current } = targetOf(work, mutation);
  const refusal = refusalOf(work, mutation, current);
  if (refusal !== undefined) return refusal;
  const previous = returned(work, mutation.returnPrevious, current);
  if (previous === "too_large") return { kind: "too_large", bytes: bytesOf(current) };
  // The change is noted even if there is no entry. Otherwise a value that was loaded before the deletion could be stored
  // after it.
  work.noteChange(mutation.key, work.nextVersion());
  if (present !== undefined) work.remove(present);
  return { kind: "deleted", existed: current !== undefined, previous };
}
