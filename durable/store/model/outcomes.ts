// Pure. The outcomes of mutations. Each is declared once, with its stored number, its category and its fields. Its type,
// its encoding in idempotency records and its size follow from that declaration.

import {
  boolean,
  bytes,
  count,
  type Field,
  type Fields,
  flag,
  type Layout,
  listOf,
  optional,
  row,
  sized,
  string,
  type Tagged,
  Union,
  type ValueOf,
  variant,
} from "../schema/fields.ts";
import { slotState } from "./header.ts";
import type { CommitRecord } from "./transaction-records.ts";

function category<Category extends string>(category: Category) {
  return <Kind extends string, F extends Fields>(kind: Kind, fields: F) => ({ ...variant(kind, fields), category });
}

/** The mutation was applied. */
const success = category("success");
/** Nothing was changed. A failed operation aborts its transaction. */
const failure = category("failure");
/** A failure that may not occur again. It is not stored under the idempotency key, so a retry is applied anew. */
const retryable = category("retryable");

/** Size of an outcome's kind, versions and times. */
const OUTCOME_OVERHEAD_BYTES = 64;
/** A string, sized by its memory: at most two bytes for each UTF-16 unit. */
const text = sized(string, ({ length }) => 2 * length);
const returnedValue = row({ version: count(), value: bytes(), contentType: text });
const maybeCount = optional(count());

/** A stored value as an outcome returns it. */
export type ReturnedValue = ValueOf<typeof returnedValue>;

/** The outcomes by their stored number. A number that is used twice is a compile error. Numbers are never reused. */
const OUTCOMES = {
  0: success("stored", {
    version: count(),
    created: boolean,
    expiresMs: maybeCount,
    previous: optional(returnedValue),
  }),
  1: success("deleted", { existed: boolean, previous: optional(returnedValue) }),
  // Has the entry's current versions. Both are absent if the entry does not exist.
  2: failure("precondition_failed", { version: maybeCount, sourceVersion: maybeCount }),
  3: failure("idempotency_conflict", {}),
  4: success("touched", { version: count(), expiresMs: maybeCount }),
  5: success("number", { value: text, version: count(), created: boolean, expiresMs: maybeCount }),
  // The decision of a rate limit. `resetMs`: when the whole budget is available again or, for a denied request whose
  // cost is within the limit, when that cost will fit.
  7: success("limited", { isAllowed: boolean, remaining: count(), resetMs: count() }),
  // The purge deleted the scope's entries with a version below `revision`. A soft purge made them stale.
  9: success("purged", { revision: count() }),
  10: success("staged", {}),
  // `rows`: the number of rows that were deleted or marked stale.
  11: success("reclaimed", { rows: count() }),
  // `isAccessDue`: the edge should record this read with a `touch`, to extend a sliding lifetime.
  12: success("value", { found: optional(returnedValue), isAccessDue: flag }),
  13: failure("not_found", {}),
  14: failure("not_a_number", { version: count() }),
  // The result would be outside `min` and `max`, or exceed 64 bits. `value`: the unchanged number.
  15: failure("out_of_range", { value: text }),
  // The value is, or would become, too large for this operation.
  16: failure("too_large", { bytes: count() }),
  // The fill lease has expired, or the key was written, deleted or purged since the lease was granted.
  19: failure("fill_refused", { version: maybeCount }),
  // The shard's table of purges or namespaces is full, or the caller has used up its share.
  20: retryable("table_full", {}),
  // A part of the upload is missing or has the wrong size.
  21: retryable("incomplete_upload", {}),
  // `existed`: whether the caller still held the fill lease.
  23: success("fill_released", { existed: boolean }),
  // The slot is frozen for a move. The leader retries the mutation when the move is decided.
  24: retryable("moving", {}),
  // The slot belongs to another shard.
  25: retryable("moved", {}),
  26: success("slots_bootstrapped", {}),
  // The slot's state after a move step; absent if the shard has no record of it. `isDone`: the step was accepted.
  27: success("move", { isDone: boolean, state: optional(slotState), move: count(), attempt: count() }),
  // A key is locked, the intent table is full, the attempt was aborted, or the log entry reached ENTRY_READ_BYTES_MAX.
  28: retryable("conflict", {}),
};
type Declared = (typeof OUTCOMES)[keyof typeof OUTCOMES];

export type Success =
  | Tagged<"kind", Extract<Declared, { category: "success" }>>
  | {
      readonly kind: "transaction";
      readonly succeeded: boolean;
      readonly results: readonly Outcome[];
    };

export type Failure =
  | Tagged<"kind", Exclude<Declared, { category: "success" }>>
  /** The operation at index `at` failed with `outcome`, so no operation of the transaction was applied. */
  | { readonly kind: "transaction_failed"; readonly at: number; readonly outcome: Outcome };

/** Outcomes of the steps of a cross-shard transaction. Only replicas see them, and they are never stored. */
type StepOutcome =
  /**
   * A participant's vote. `holds`: whether its comparisons hold. The results of a branch end at the first failure.
   * `stamp` identifies the intent; absent: none was needed.
   */
  | {
      readonly kind: "vote";
      readonly holds: boolean;
      readonly onSuccess: readonly Outcome[];
      readonly onFailure: readonly Outcome[];
      readonly stamp?: number | undefined;
    }
  /**
   * The decision of an attempt. `record` is absent if it is aborted, or if all its participants have resolved their
   * intents.
   */
  | { readonly kind: "decision"; readonly record?: CommitRecord | undefined }
  /** `keys`: the keys that were unlocked, and may have changed. */
  | { readonly kind: "finished"; readonly keys: readonly string[] };

/** The result of applying a mutation, the same on every replica. */
export type Outcome = Success | Failure | StepOutcome;

const single = new Union<Outcome>("kind", OUTCOMES);
/**
 * The outcome of one operation. It excludes the outcomes of transactions, so that corrupt bytes cannot cause unbounded
 * recursion.
 */
export const OPERATION_RESULT: Field<Outcome> = sized(single, outcomeBytes);

// The spread comes last, so that the compiler reports a number that both tables use.
const ALL = {
  8: success("transaction", { succeeded: boolean, results: listOf(OPERATION_RESULT) }),
  22: failure("transaction_failed", { at: count(), outcome: OPERATION_RESULT }),
  ...OUTCOMES,
};
export const OUTCOME: Layout<Outcome> = new Union("kind", ALL);

const CATEGORIES = new Map<string, string>(Object.values(ALL).map(({ name, category }) => [name, category]));

export function isFailure(outcome: Outcome): outcome is Failure {
  const category = CATEGORIES.get(outcome.kind);
  return category === "failure" || category === "retryable";
}

export function isRetryable(outcome: Outcome): boolean {
  return CATEGORIES.get((outcome.kind === "transaction_failed" ? outcome.outcome : outcome).kind) === "retryable";
}

/** Whether a write with this outcome has had its turn, even if it has failed. A conflict shows only that another write has. */
export function hasRun(outcome: Outcome | undefined): boolean {
  return outcome !== undefined && outcome.kind !== "idempotency_conflict" && !isRetryable(outcome);
}

/**
 * Estimated size of a stored outcome in bytes, in memory and encoded. It decides when idempotency records are dropped,
 * so all replicas must compute the same number.
 */
export function outcomeBytes(outcome: Outcome): number {
  return OUTCOME_OVERHEAD_BYTES + OUTCOME.bytesOf(outcome);
}
