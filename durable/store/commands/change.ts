// Pure. The checks before every command: this shard owns its slots, and its keys are not locked.

import type { Outcome } from "../model/outcomes.ts";
import type { ShardMetadata } from "../state/shard-metadata.ts";
import type { Workspace } from "../state/workspace.ts";
import type { Mutation } from "./table.ts";
import { commandOf, type KeyMutation } from "./table.ts";
import { targetsOf } from "./transaction.ts";
import type { DecideMutation, PrepareMutation } from "./transaction-steps.ts";
import { decide, prepare } from "./two-phase-commit.ts";

/** A step that contains this shard's part of a transaction. */
export type PartStep = PrepareMutation | DecideMutation;

/** Returns the reason why one of the mutation's slots cannot be changed, or undefined if all of them can. */
export function slotsRefusal({ slots }: ShardMetadata, mutation: KeyMutation): "moving" | "moved" | undefined {
  if (!slots.isBootstrapped) return undefined;
  return targetsOf(mutation)
    .map(({ slot }) => slots.refusal(slot))
    .find((refusal) => refusal !== undefined);
}

/** Applies the mutation, or the step that contains it, unless an intent locks one of its keys. */
export function change(work: Workspace, mutation: KeyMutation, step: PartStep | undefined): Outcome {
  const { locks } = work.shardMetadata.transactions;
  // A `decide` step uses no key if another shard's comparison has failed and this part has no `else` operations. It
  // only reports that failure, so locks do not block it.
  const isReport = step?.kind === "decide" && step.votes?.holds === false && step.transaction.onFailure.length === 0;
  if (locks.size > 0 && !isReport && targetsOf(mutation).some(({ key }) => locks.has(key))) return { kind: "conflict" };
  if (step !== undefined) return step.kind === "prepare" ? prepare(work, step) : decide(work, step);
  return commandOf(mutation).apply(work, mutation);
}

/** Returns the id of the caller for whom the mutation is applied (shares.ts), or undefined for an administrator. */
export function callerOf({ transactions }: ShardMetadata, mutation: Mutation): string | undefined {
  if (mutation.kind === "finish") return transactions.intents.get(mutation.id)?.owner;
  if ("transaction" in mutation) return mutation.transaction.owner;
  return "owner" in mutation ? mutation.owner : undefined;
}
