// Pure. The mutations of a transaction over several shards, and their form in the log. Only replicas propose them.
//
//   coordinator's log               decide ─────────── forget        recovery: abort
//   each participant's log  prepare ─────── finish

import { COMMIT_RECORDS_MAX, TRANSACTION_OPERATIONS_MAX } from "../../../common/keys/limits.ts";
import { ATTEMPT, PARTICIPANTS } from "../codec/entry-codec.ts";
import { PAIR_BYTES, requestId } from "../model/header.ts";
import { OPERATION_RESULT, type Outcome } from "../model/outcomes.ts";
import { boolean, count, listOf, optional, Row, row, Union, type ValueOf, variant } from "../schema/fields.ts";
import type { InternalMutation } from "./command.ts";
import { numbered } from "./registry.ts";
import { type PlacedOutcome, TRANSACTION, type TransactionMutation } from "./transaction.ts";

const transaction = new Union<TransactionMutation>("kind", numbered([TRANSACTION]));
const result = new Row<PlacedOutcome>({ at: count(), outcome: OPERATION_RESULT });
const results = listOf(result, TRANSACTION_OPERATIONS_MAX, PAIR_BYTES);

const votes = row({
  /** Whether the comparisons of all participants hold. */
  holds: boolean,
  onSuccess: results,
  onFailure: results,
  participants: PARTICIPANTS,
});
/** The combined votes of all participants. */
export type Votes = ValueOf<typeof votes>;

export const TRANSACTION_STEPS = [
  // Computes both branches of a participant's part, and keeps their changes in an intent. The outcome is a `vote`.
  variant("prepare", {
    attempt: ATTEMPT,
    transaction,
    /** Whether any shard has operations for a failed comparison. If none has, a failed comparison needs no intent. */
    hasElse: boolean,
  }),
  // The commit point: applies the coordinator's own part and writes the commit record. Returns the transaction's outcome.
  variant("decide", {
    attempt: ATTEMPT,
    transaction,
    /**
     * The participants' votes. Absent if they were not asked, because a comparison of the coordinator's part fails and
     * there is no `else`.
     */
    votes: optional(votes),
  }),
  // Resolves an intent.
  variant("finish", {
    id: requestId,
    slot: count(),
    /** The intent whose vote was counted, and the branch to apply. Absent: the attempt is aborted. */
    commit: optional(row({ stamp: count(), succeeded: boolean })),
  }),
  // Aborts an attempt unless it is committed. The outcome is its `decision`.
  variant("abort", { attempt: ATTEMPT }),
  // Deletes commit records whose participants have all resolved their intents.
  variant("forget", { ids: listOf(requestId, COMMIT_RECORDS_MAX) }),
] as const;

export type TransactionStep = InternalMutation<(typeof TRANSACTION_STEPS)[number]>;
export type PrepareMutation = Extract<TransactionStep, { kind: "prepare" }>;
export type DecideMutation = Extract<TransactionStep, { kind: "decide" }>;
export type FinishMutation = Extract<TransactionStep, { kind: "finish" }>;
export type AbortMutation = Extract<TransactionStep, { kind: "abort" }>;
export type ForgetMutation = Extract<TransactionStep, { kind: "forget" }>;

export function isTransactionStep(mutation: { readonly kind: string }): mutation is TransactionStep {
  return TRANSACTION_STEPS.some(({ name }) => name === mutation.kind);
}

/**
 * Returns the keys that these outcomes have unlocked. They come from the outcomes, because a `finish` mutation does not
 * name its keys.
 */
export function unlockedBy(outcomes: readonly Outcome[]): readonly string[] {
  return outcomes.flatMap((one) => (one.kind === "finished" ? one.keys : []));
}
