// Pure. What the leaders of two shards exchange while a slot moves from one to the other.

import type { ImportMutation, MoveMutation } from "../store/commands/slot-mutation.ts";
import type { Outcome } from "../store/model/outcomes.ts";
import type { Refusal, ShardHeader, WriteReply } from "./protocol.ts";

/** Sent by the leader of a slot's source to the leader of its target. Contains the next step of the target, or rows. */
export interface MoveRequest extends ShardHeader, TargetStep {
  readonly deadlineMs: number;
  /** Whether writers wait for these steps. The target then takes them at once. */
  readonly isUrgent?: boolean | undefined;
  /** Steps for other slots in the same call, at most MORE_STEPS_MAX. */
  readonly more?: readonly TargetStep[] | undefined;
}

export interface TargetStep {
  readonly mutation: ImportMutation | MoveMutation;
  /** A second mutation, which goes into the target's log right after `mutation`. */
  readonly followedBy?: ImportMutation | MoveMutation | undefined;
  /** Required with the step `import`: how much the slot holds. */
  readonly size?: ArrivalSize | undefined;
}

/** Maximum number of steps in one call, besides the first. */
export const MORE_STEPS_MAX = 127;

/** Size of a slot's rows, as budgets count it. */
export interface ArrivalSize {
  readonly bytes: number;
  /** The part of `bytes` that can never be evicted. */
  readonly keptBytes: number;
  /** The size of each namespace in the slot. Absent if there are none. */
  readonly namespaces?: readonly ArrivingNamespace[] | undefined;
}

interface ArrivingNamespace extends NamespaceSize {
  /** The share of its quota that the namespace uses in the whole source. */
  readonly sourceQuotaShare: number;
  /** Whether the source evicts values of the namespace to keep its quota. Absent: false. */
  readonly isFullCache?: boolean | undefined;
}

export interface NamespaceSize {
  readonly namespace: string;
  readonly bytes: number;
  /** The part of `bytes` that is in locks and rate limits. */
  readonly pinnedBytes: number;
  /** The part of `bytes` that was written as evictable. Absent: 0. */
  readonly evictableBytes?: number | undefined;
  /** The part of `bytes` that is in kept idempotency records. Absent: 0. */
  readonly recordBytes?: number | undefined;
}

export type MoveReply =
  | StepReply
  /** The leader has taken none of the steps, because it is importing other rows. The source repeats the call. */
  | { readonly status: "busy" }
  /** The replies to a request with several steps, in the same order. */
  | { readonly status: "each"; readonly replies: readonly StepReply[] };

export type StepReply =
  /** `outcome`: the outcome of `followedBy`, or of `mutation` if `followedBy` is absent. */
  { readonly status: "ok"; readonly outcome: Outcome } | Extract<WriteReply, { status: "unknown" }> | Refusal;
