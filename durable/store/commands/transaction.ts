// Pure. Compares entries, then applies one of two lists of operations. Either all operations of the list are applied
// or none. In the log, all keys belong to this shard: ../transactions/ has the steps for keys of several shards.

import {
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
  TRANSACTION_OPERATIONS_MAX,
  TRANSACTION_READ_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../../common/keys/limits.ts";
import type { RowPosition } from "../model/entry.ts";
import { CONDITIONS, TARGET } from "../model/header.ts";
import type { Comparison, GetOperation } from "../model/mutation.ts";
import { isFailure, type Outcome } from "../model/outcomes.ts";
import { bytesReturned, MUTATION_OVERHEAD_BYTES } from "../model/sizes.ts";
import { flag, listOf, Row, Union, variant } from "../schema/fields.ts";
import { Draft, type Workspace } from "../state/workspace.ts";
import { type Command, type Growth, type KeyedMutation, type Result, variantOf } from "./command.ts";
import { byKind, numbered, OPERATIONS, type OperationMutation } from "./registry.ts";
import { readOutcome, refusalOf, targetOf } from "./target.ts";

export type TransactionOperation = GetOperation | OperationMutation;

const { commandOf, variants } = byKind<OperationMutation>(OPERATIONS);
// Transactions cannot be nested, so corrupt bytes cannot cause unbounded recursion.
export const OPERATION = new Union<TransactionOperation>("kind", numbered([variant("get", TARGET), ...variants]));
const operations = listOf(OPERATION, TRANSACTION_OPERATIONS_MAX, MUTATION_OVERHEAD_BYTES);
const comparison = new Row<Comparison>({ ...TARGET, ...CONDITIONS, ifExists: flag });

const fields = {
  compare: listOf(comparison, TRANSACTION_OPERATIONS_MAX, MUTATION_OVERHEAD_BYTES),
  onSuccess: operations,
  onFailure: operations,
};

/** Applies `onSuccess` if all comparisons hold, and `onFailure` otherwise. `key` is its first key. */
export type TransactionMutation = KeyedMutation<"transaction", typeof fields>;

/** The operations of both branches. */
export function operationsOf({ onSuccess, onFailure }: TransactionMutation): readonly TransactionOperation[] {
  return [...onSuccess, ...onFailure];
}

/** Everything that a mutation compares, reads or changes, beginning with its own key. A key may appear twice. */
export function targetsOf(mutation: KeyedMutation): readonly RowPosition[] {
  return isTransaction(mutation) ? [mutation, ...mutation.compare, ...operationsOf(mutation)] : [mutation];
}

/** The keys of `targetsOf`, each once. */
export function keysOf(mutation: KeyedMutation): readonly string[] {
  return [...new Set(targetsOf(mutation).map(({ key }) => key))];
}

/** Whether the mutation is a transaction that only compares and reads. */
export function isReadOnly(mutation: KeyedMutation): boolean {
  return isTransaction(mutation) && operationsOf(mutation).every(({ kind }) => kind === "get");
}

function isTransaction(mutation: KeyedMutation): mutation is TransactionMutation {
  return mutation.kind === "transaction";
}

/**
 * Names the first matching comparison or operation as the client wrote it, such as `then[3]`. Returns undefined if none
 * matches.
 */
export function placeOf(
  { compare, onSuccess, onFailure }: TransactionMutation,
  matches: (target: RowPosition, at: number, list: readonly RowPosition[]) => boolean,
): string | undefined {
  for (const [name, list] of [
    ["compare", compare],
    ["then", onSuccess],
    ["else", onFailure],
  ] as const) {
    const at = list.findIndex(matches);
    if (at >= 0) return `${name}[${at}]`;
  }
  return undefined;
}

/** Rows that the operation may add or enlarge: see `Command.growthsOf`. */
export function operationGrowths(one: TransactionOperation): readonly Growth[] {
  return one.kind === "get" ? [] : commandOf(one).growthsOf(one);
}

export const transaction: Command<TransactionMutation, "transaction"> = {
  kind: "transaction",
  fields,
  outcome: "transaction",
  keys: ["value", "lock", "limit"],
  checksConditions: false,
  problemOf(mutation): string | undefined {
    for (const one of operationsOf(mutation)) {
      if (one.kind === "get") continue;
      if (one.idempotency !== undefined) return "transaction: expected an idempotency key for the whole only";
      if (one.kind === "put" && one.fillToken !== undefined) return "transaction: expected no fill in it";
    }
    if (keysOf(mutation).length > TRANSACTION_KEYS_MAX)
      return `transaction: expected at most ${TRANSACTION_KEYS_MAX} keys`;
    const bytes = MUTATION_OVERHEAD_BYTES + TRANSACTION.layout.bytesOf(mutation);
    return bytes <= TRANSACTION_BYTES_MAX
      ? undefined
      : `transaction: expected at most ${TRANSACTION_BYTES_MAX} bytes, got about ${bytes}`;
  },
  // Only one branch is applied, so the sum of both branches is an upper bound.
  growthsOf: (mutation) => operationsOf(mutation).flatMap(operationGrowths),
  wakes: (mutation) => operationsOf(mutation).flatMap((one) => (one.kind === "get" ? [] : commandOf(one).wakes(one))),
  reads: (mutation) =>
    operationsOf(mutation).flatMap((one) => (one.kind === "get" ? [one] : commandOf(one).reads(one))),
  returnsValues: (mutation) =>
    operationsOf(mutation).some((one) => one.kind === "get" || commandOf(one).returnsValues(one)),
  isIdempotent: isReadOnly,
  isCumulative: (mutation) => !isReadOnly(mutation),
  apply: (work, mutation) => commitBranch(work, mutation, comparisonsHold(work, mutation)),
};

export const TRANSACTION = variantOf(transaction);

/** The result of an operation in another shard, with its position in the whole branch. */
export interface PlacedOutcome {
  readonly at: number;
  readonly outcome: Outcome;
}

export function comparisonsHold(work: Workspace, { compare }: TransactionMutation): boolean {
  return compare.every((one) => refusalOf(work, one, targetOf(work, one).kept) === undefined);
}

/**
 * Applies all operations of a branch. Applies none if one of them fails, or if `others`, the results from other shards,
 * contain a failure.
 */
export function commitBranch(
  work: Workspace,
  { onSuccess, onFailure }: TransactionMutation,
  succeeded: boolean,
  others: readonly PlacedOutcome[] = [],
): Result<"transaction"> {
  const draft = new Draft(work);
  const results = runBranch(draft, succeeded ? onSuccess : onFailure, others);
  const outcome = results.find(isFailure);
  if (outcome !== undefined) return { kind: "transaction_failed", at: results.length - 1, outcome };
  draft.commit();
  return { kind: "transaction", succeeded, results };
}

/**
 * Runs a branch on the draft, and returns its results up to the first failure. The results from other shards (`others`)
 * keep their positions, and the results of `operations` fill the remaining ones.
 */
export function runBranch(
  draft: Draft,
  operations: readonly TransactionOperation[],
  others: readonly PlacedOutcome[],
  writtenBytesMax = Number.POSITIVE_INFINITY,
): readonly Outcome[] {
  const own = operations.values();
  const results: Outcome[] = [];
  const next = (): Outcome | undefined => {
    const other = others.find(({ at }) => at === results.length);
    if (other !== undefined) return other.outcome;
    const operation = own.next().value;
    return operation && perform(draft, operation);
  };
  let returnedBytes = 0;
  for (let outcome = next(); outcome !== undefined; outcome = next()) {
    returnedBytes += bytesReturned(outcome);
    if (returnedBytes > VALUE_BYTES_MAX) return [...results, { kind: "too_large", bytes: returnedBytes }];
    if (draft.valueBytes > writtenBytesMax) return [...results, { kind: "too_large", bytes: draft.valueBytes }];
    if (draft.readBytes > TRANSACTION_READ_BYTES_MAX)
      return [...results, { kind: "too_large", bytes: draft.readBytes }];
    results.push(outcome);
    if (isFailure(outcome)) break;
  }
  return results;
}

function perform(work: Workspace, one: TransactionOperation): Outcome {
  return one.kind === "get" ? find(work, one) : commandOf(one).apply(work, one);
}

function find(work: Workspace, target: { readonly slot: number; readonly key: string }): Outcome {
  const { current } = targetOf(work, target);
  if (current?.extras?.parts !== undefined) return { kind: "too_large", bytes: current.extras.parts.bytes };
  return readOutcome(current && work.load(current), work.clockMs);
}
