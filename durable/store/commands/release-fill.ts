// Pure. Releases a fill lease before it expires. The leader forgets the lease (fill-leases.ts). This mutation reaches
// the log only if its outcome must be remembered, and it changes nothing.

import { count, Row } from "../codec/fields.ts";
import { fillRevision } from "../fill-token.ts";
import type { MutationHeader, Outcome } from "../mutation.ts";
import type { Workspace } from "../workspace.ts";
import { type Command, NO_PROBLEM, NONE } from "./command.ts";

/** Ends the fill lease with this token early, so that another caller can load the value. */
export interface ReleaseFillMutation extends MutationHeader {
  readonly kind: "release_fill";
  readonly token: number;
}

export const releaseFill: Command<ReleaseFillMutation> = {
  number: 13,
  fields: new Row({ token: count(1) }),
  keys: ["value"],
  heedsConditions: false,
  problemOf: NO_PROBLEM,
  growthsOf: NONE,
  wakes: NONE,
  reads: NONE,
  apply,
};

function apply({ shardMetadata, revision }: Workspace, mutation: ReleaseFillMutation): Outcome {
  const since = fillRevision(mutation.token, revision);
  return { kind: "fill_released", existed: shardMetadata.isFillValid(mutation, undefined, since) };
}
