// Pure. Mutations, and the batches in which they enter the log. The leader stamps a batch with its clock, and every
// replica applies batches in log order. The encoded bytes start with a version, so that a replica refuses bytes of a
// newer release.
//
// All keys are stored keys (keyspace.ts), which contain the namespace.

import type { ReclaimMutation } from "./commands/reclaim.ts";
import type { KeyMutation } from "./commands/table.ts";
import type { PurgeAttempt, PurgeScope } from "./mutation.ts";
import type { SlotMutation } from "./slots/slot-mutation.ts";
import type { TransactionStep } from "./transactions/steps.ts";

export type { AppendMutation } from "./commands/append.ts";
export type { DeleteMutation } from "./commands/delete.ts";
export type { IncrementMutation } from "./commands/increment.ts";
export type { LimitAlgorithm, LimitMutation } from "./commands/limit.ts";
export type { PutMutation } from "./commands/put.ts";
export type { ReleaseFillMutation } from "./commands/release-fill.ts";
export type { StageMutation } from "./commands/stage.ts";
export type { KeyMutation } from "./commands/table.ts";
export type { TouchMutation } from "./commands/touch.ts";
export type { TransactionMutation, TransactionOperation } from "./commands/transaction.ts";
export type * from "./mutation.ts";

/**
 * Deletes all entries in the scope that were written earlier in this shard. With `isSoft`, marks them stale instead.
 * Costs one log entry, however many entries there are.
 */
export interface PurgeMutation {
  readonly kind: "purge";
  readonly scope: PurgeScope;
  readonly isSoft: boolean;
  /** Id of the caller's token, whose share of the shard's tables this uses (shares.ts). Absent: an administrator. */
  readonly owner?: string | undefined;
  /** Lets the shard recognize duplicates. Absent: the purge is applied each time. */
  readonly attempt?: PurgeAttempt | undefined;
  readonly idempotency?: undefined;
}

/** Forgets purges up to this revision. The leader proposes it when these purges concern no row any more. */
export interface ForgetPurgesMutation {
  readonly kind: "forget_purges";
  readonly revision: number;
  readonly idempotency?: undefined;
}

/** Forgets idempotency records until at most `bytesMax` are left: see outcome-queues.ts. The leader proposes it. */
export interface ForgetOutcomesMutation {
  readonly kind: "forget_outcomes";
  readonly bytesMax: number;
  /** Absent: `bytesMax` is for the whole shard. */
  readonly namespace?: string | undefined;
  readonly idempotency?: undefined;
}

export type Mutation =
  | KeyMutation
  | PurgeMutation
  | ReclaimMutation
  | ForgetPurgesMutation
  | ForgetOutcomesMutation
  | SlotMutation
  | TransactionStep;

/** The content of one log entry: the mutations that reached the leader while the previous batch was being committed. */
export interface Batch {
  /**
   * The leader's clock when it made the batch, in milliseconds since the Unix epoch. Never less than in an earlier
   * batch.
   */
  readonly stampMs: number;
  readonly mutations: readonly Mutation[];
}
