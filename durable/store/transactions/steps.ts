// Pure. The mutations of a transaction over several shards, and their form in the log. Only replicas propose them.
//
//   coordinator's log               decide ─────────── forget        recovery: abort
//   each participant's log  prepare ─────── finish

import { COMMIT_RECORDS_MAX, TRANSACTION_OPERATIONS_MAX } from "../../../common/keys/limits.ts";
import { boolean, count, type Field, isObject, listOf, optional, Row } from "../codec/fields.ts";
import { asArray } from "../codec/framing.ts";
import { requestId } from "../codec/header.ts";
import { outcomeFromWire, outcomeToWire, PLACES } from "../codec/outcome-codec.ts";
import { keyedBytes, keyedFromWire, keyedProblem, keyedToWire } from "../commands/command.ts";
import { type PlacedOutcome, type TransactionMutation, transaction } from "../commands/transaction.ts";
import type { Outcome, ShardPosition } from "../mutation.ts";
import { outcomeBytes } from "../sizes.ts";
import { ATTEMPT, PAIR_BYTES, PARTICIPANTS } from "./record-fields.ts";
import type { Attempt, Participant } from "./records.ts";

interface Step<Kind> {
  readonly kind: Kind;
  readonly idempotency?: undefined;
}

/** Computes both branches of a participant's part, and keeps their changes in an intent. The outcome is a `vote`. */
export interface PrepareMutation extends Step<"prepare"> {
  readonly attempt: Attempt;
  readonly transaction: TransactionMutation;
  /** Whether any shard has operations for a failed comparison. If none has, a failed comparison needs no intent. */
  readonly hasElse: boolean;
}

/** The votes of all participants together. */
export interface Votes {
  /** Whether all their comparisons hold. */
  readonly holds: boolean;
  readonly onSuccess: readonly PlacedOutcome[];
  readonly onFailure: readonly PlacedOutcome[];
  readonly participants: readonly Participant[];
  /** Where the participants' logs have the intents. */
  readonly places: readonly ShardPosition[];
}

/** Applies the coordinator's own part, and writes the record. This is the commit. The outcome is that of the whole. */
export interface DecideMutation extends Step<"decide"> {
  readonly attempt: Attempt;
  readonly transaction: TransactionMutation;
  /** Absent: the other shards were not asked, because a comparison of this part fails and there is no `else`. */
  readonly votes?: Votes | undefined;
}

/** Ends an intent. */
export interface FinishMutation extends Step<"finish"> {
  readonly id: string;
  readonly slot: number;
  /** The intent whose vote has counted, and the branch to apply. Absent: the attempt is aborted. */
  readonly commit?: { readonly stamp: number; readonly succeeded: boolean } | undefined;
}

/** Aborts an attempt unless it is committed. The outcome is its `decision`. */
export interface AbortMutation extends Step<"abort"> {
  readonly attempt: Attempt;
}

/** Deletes records whose participants have all logged the end. */
export interface ForgetMutation extends Step<"forget"> {
  readonly ids: readonly string[];
}

export type TransactionStep = PrepareMutation | DecideMutation | FinishMutation | AbortMutation | ForgetMutation;

const part: Field<TransactionMutation> = {
  toWire: (value) => keyedToWire(transaction, value),
  fromWire: (name, wire) => keyedFromWire("transaction", transaction, asArray(name, wire)),
  problemOf: (name, value) =>
    isObject(value) ? keyedProblem(transaction, value as unknown as TransactionMutation) : `${name}: expected one`,
  bytesOf: (value) => keyedBytes(transaction, value),
};

const outcome: Field<Outcome> = {
  toWire: outcomeToWire,
  fromWire: (name, wire) => outcomeFromWire(asArray(name, wire)),
  problemOf: (name, value) => (isObject(value) ? undefined : `${name}: expected an outcome`),
  bytesOf: outcomeBytes,
};

const results = listOf(new Row<PlacedOutcome>({ at: count(), outcome }), TRANSACTION_OPERATIONS_MAX, PAIR_BYTES);

const votes = new Row<Votes>({
  holds: boolean,
  onSuccess: results,
  onFailure: results,
  participants: PARTICIPANTS,
  places: PLACES,
});

const commit = new Row<NonNullable<FinishMutation["commit"]>>({ stamp: count(), succeeded: boolean });

type Fields<M> = Omit<M, keyof Step<string>>;

/** Numbers and fields of the steps in the log. The numbers differ from those of all other mutations. */
export const STEPS = {
  prepare: {
    number: 17,
    fields: new Row<Fields<PrepareMutation>>({ attempt: ATTEMPT, transaction: part, hasElse: boolean }),
  },
  decide: {
    number: 18,
    fields: new Row<Fields<DecideMutation>>({ attempt: ATTEMPT, transaction: part, votes: optional(votes) }),
  },
  finish: {
    number: 19,
    fields: new Row<Fields<FinishMutation>>({ id: requestId, slot: count(), commit: optional(commit) }),
  },
  abort: { number: 20, fields: new Row<Fields<AbortMutation>>({ attempt: ATTEMPT }) },
  forget: { number: 21, fields: new Row<Fields<ForgetMutation>>({ ids: listOf(requestId, COMMIT_RECORDS_MAX, 0) }) },
};

export function isTransactionStep(mutation: { readonly kind: string }): mutation is TransactionStep {
  return Object.hasOwn(STEPS, mutation.kind);
}

/** The keys whose intents have ended with these outcomes. A `finish` does not name the keys that it changes. */
export function unlockedBy(outcomes: readonly Outcome[]): readonly string[] {
  return outcomes.flatMap((one) => (one.kind === "finished" ? one.keys : []));
}
