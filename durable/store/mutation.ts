// Pure. Types that all mutations share, and the outcomes of applying one.
//
// All keys are stored keys (keyspace.ts), which contain the namespace.

import type { Conditions } from "../../common/keys/conditions.ts";
import type { CommitRecord } from "./transactions/records.ts";

/**
 * Makes retries safe: the outcome of the first application is remembered under (key, id), and returned to each
 * repetition.
 */
export interface Idempotency {
  readonly id: string;
  /** Hash of the request. The same id with another fingerprint is an `idempotency_conflict`. */
  readonly fingerprint: string;
}

export interface MutationHeader extends Conditions {
  readonly slot: number;
  readonly key: string;
  readonly idempotency?: Idempotency | undefined;
  /** Id of the caller's token, whose share of the shard's tables this uses (shares.ts). Absent: an administrator. */
  readonly owner?: string | undefined;
}

/** Refers to a large value whose parts were stored before (`stage`). */
export interface Parts {
  readonly upload: string;
  readonly count: number;
  readonly bytes: number;
}

export interface Comparison extends Conditions {
  readonly slot: number;
  readonly key: string;
}

export interface GetOperation {
  readonly kind: "get";
  readonly slot: number;
  readonly key: string;
}

export type PurgeScope =
  | { readonly kind: "tag"; readonly namespace: string; readonly tag: string }
  /** All keys that start with `prefix`. If `prefix` is empty, this is the whole namespace. */
  | { readonly kind: "prefix"; readonly namespace: string; readonly prefix: string }
  /** All locks and rate limits of the namespace, which no other scope concerns. Only administrators may purge them. */
  | { readonly kind: "locks"; readonly namespace: string };

/** State of a slot in one shard: see slots.ts. */
export type SlotState = "owned" | "copying" | "frozen" | "moved" | "importing" | "sealed" | "dropped";

/** A position in the log of another shard. */
export interface ShardPosition {
  readonly shard: number;
  readonly index: number;
}

/** A value as an outcome returns it. */
export interface ReturnedValue {
  readonly version: number;
  readonly value: Uint8Array;
  readonly contentType: string;
}

/** Outcomes that only replicas see. They are never remembered. */
export type StepOutcome =
  /**
   * A participant's part of a transaction. `holds`: whether its comparisons hold. The results of a branch end with the
   * first failure. `stamp`: that of the intent; absent: none was needed.
   */
  | {
      readonly kind: "vote";
      readonly holds: boolean;
      readonly onSuccess: readonly Outcome[];
      readonly onFailure: readonly Outcome[];
      readonly stamp?: number | undefined;
    }
  /** `record` absent: the attempt is aborted, or all its participants have logged the end. */
  | { readonly kind: "decision"; readonly record?: CommitRecord | undefined }
  /** `keys`: those that were locked until now, and may have changed. */
  | { readonly kind: "finished"; readonly keys: readonly string[] }
  /**
   * Nothing was changed: a key is locked, there is no capacity for an intent, the attempt was aborted, or the log entry
   * has reached ENTRY_READ_BYTES_MAX. Try again.
   */
  | { readonly kind: "conflict" };

/**
 * The result of applying a mutation, the same on every replica. The outcomes from `value` on in this list mean that the
 * mutation has changed nothing.
 */
export type Outcome =
  | StepOutcome
  | {
      readonly kind: "stored";
      readonly version: number;
      readonly created: boolean;
      readonly expiresMs?: number | undefined;
      readonly previous?: ReturnedValue | undefined;
    }
  | { readonly kind: "deleted"; readonly existed: boolean; readonly previous?: ReturnedValue | undefined }
  | { readonly kind: "touched"; readonly version: number; readonly expiresMs?: number | undefined }
  | {
      readonly kind: "number";
      readonly value: string;
      readonly version: number;
      readonly created: boolean;
      readonly expiresMs?: number | undefined;
    }
  /** `existed`: whether the caller still held the fill lease. */
  | { readonly kind: "fill_released"; readonly existed: boolean }
  /** Result of a rate limit. If `isAllowed` is false, nothing was changed. */
  | {
      readonly kind: "limited";
      readonly isAllowed: boolean;
      readonly remaining: number;
      /**
       * When the whole budget is available again. If the request was refused although its cost is within the limit:
       * when this cost will fit.
       */
      readonly resetMs: number;
    }
  /** `places`: positions in the logs of other shards that a session must remember. Absent: no other took part. */
  | {
      readonly kind: "transaction";
      readonly succeeded: boolean;
      readonly results: readonly Outcome[];
      readonly places?: readonly ShardPosition[] | undefined;
    }
  /** The purge deleted the scope's entries with a version below `revision`. A soft purge made them stale. */
  | { readonly kind: "purged"; readonly revision: number }
  | { readonly kind: "slots_bootstrapped" }
  /**
   * State of the slot after a step of its move. If `isDone` is false, the step was refused and changed nothing. If
   * `state` is absent, the shard knows nothing of the slot.
   */
  | {
      readonly kind: "move";
      readonly isDone: boolean;
      readonly state?: SlotState | undefined;
      readonly move: number;
      readonly attempt: number;
    }
  | { readonly kind: "staged" }
  /** `rows`: number of rows that were deleted, or marked stale. */
  | { readonly kind: "reclaimed"; readonly rows: number }
  | { readonly kind: "value"; readonly found?: ReturnedValue | undefined }
  /** The conditions do not hold. Contains the entry's current versions. Both are absent if the entry does not exist. */
  | {
      readonly kind: "precondition_failed";
      readonly version?: number | undefined;
      readonly sourceVersion?: number | undefined;
    }
  | { readonly kind: "idempotency_conflict" }
  /** The slot is being given to another shard. Wait, then ask its owner. */
  | { readonly kind: "moving" }
  /** The slot belongs to another shard. */
  | { readonly kind: "moved" }
  | { readonly kind: "not_found" }
  | { readonly kind: "not_a_number"; readonly version: number }
  /** The result would be outside `min` and `max`, or too large for 64 bits. `value`: the unchanged number. */
  | { readonly kind: "out_of_range"; readonly value: string }
  /** The value is, or would become, too large for this operation. */
  | { readonly kind: "too_large"; readonly bytes: number }
  /**
   * The loaded value was not stored: its fill lease has ended, or the key was written, deleted or purged since it was
   * granted.
   */
  | { readonly kind: "fill_refused"; readonly version?: number | undefined }
  /** The shard's table of purges or namespaces has no capacity, or the caller has used up its share. */
  | { readonly kind: "table_full" }
  /** A part of the upload is missing, or its size is wrong. */
  | { readonly kind: "incomplete_upload" }
  /** The operation at index `at` failed with `outcome`, so no operation of the transaction was applied. */
  | { readonly kind: "transaction_failed"; readonly at: number; readonly outcome: Outcome };

/**
 * Identifies one purge across its retries. An edge starts a new round when rows that are not purged yet may have moved to
 * the shard. The shard applies the purge again only in a higher `round`, and only if rows have arrived since.
 */
export interface PurgeAttempt {
  readonly id: string;
  readonly round: number;
}
