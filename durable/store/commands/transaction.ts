// Pure. Compares entries, then applies one of two lists of operations. Either all operations of the list are applied
// or none. In the log, all keys belong to this shard: ../transactions/ has the steps for keys of several shards.

import {
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
  TRANSACTION_OPERATIONS_MAX,
  TRANSACTION_READ_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../../common/keys/limits.ts";
import { count, type Field, isObject, listOf, Row, shown } from "../codec/fields.ts";
import { asArray, MalformedBytesError, UnknownCodecVersionError, type Wire } from "../codec/framing.ts";
import { CONDITIONS, storedKeyField } from "../codec/header.ts";
import type { RowPosition } from "../entry.ts";
import type { Comparison, GetOperation, MutationHeader, Outcome } from "../mutation.ts";
import { bytesReturned, MUTATION_OVERHEAD_BYTES } from "../sizes.ts";
import { Draft, type Workspace } from "../workspace.ts";
import { type Command, type KeyedMutation, keyedBytes, keyedFromWire, keyedProblem, keyedToWire } from "./command.ts";
import { OPERATIONS, type OperationMutation } from "./operations.ts";
import { refusalOf, returnedValue, targetOf } from "./target.ts";

export type TransactionOperation = GetOperation | OperationMutation;

/** Applies `onSuccess` if all comparisons hold, and `onFailure` otherwise. `key` is its first key. */
export interface TransactionMutation extends MutationHeader {
  readonly kind: "transaction";
  readonly compare: readonly Comparison[];
  readonly onSuccess: readonly TransactionOperation[];
  readonly onFailure: readonly TransactionOperation[];
}

const TARGET = { slot: count(), key: storedKeyField };
const comparison = new Row<Comparison>({ ...TARGET, ...CONDITIONS });
const GET_NUMBER = 12;
const get = new Row<Omit<GetOperation, "kind">>(TARGET);

/** Finds the command of an operation. There is none for `get`. */
function commandOf({ kind }: OperationMutation): Command<OperationMutation> {
  // The cast is safe: each command is found by the kind of mutation that it takes.
  return OPERATIONS[kind] as unknown as Command<OperationMutation>;
}

const operation: Field<TransactionOperation> = {
  toWire(one) {
    return one.kind === "get" ? [GET_NUMBER, ...get.toWire(one)] : keyedToWire(commandOf(one), one);
  },
  fromWire(name, wire) {
    const row: Wire = asArray(name, wire);
    if (row[0] === GET_NUMBER) return { kind: "get", ...get.fromWire("get", row.slice(1)) };
    for (const [kind, command] of Object.entries(OPERATIONS)) {
      if (command.number === row[0]) return keyedFromWire(kind, command as unknown as Command<OperationMutation>, row);
    }
    // Refuses nested transactions: damaged bytes could otherwise cause unbounded recursion.
    if (typeof row[0] !== "number") throw new MalformedBytesError(`${name}: expected a kind number`);
    throw new UnknownCodecVersionError(`${name}: expected none of kind ${row[0]}`);
  },
  problemOf(_name, given) {
    if (!isObject(given)) return "transaction: expected objects in its lists";
    if (given.kind === "get") return get.problemOf("get", given);
    if (typeof given.kind !== "string" || !Object.hasOwn(OPERATIONS, given.kind))
      return `transaction: expected no ${shown(given.kind)} in it`;
    const one = given as unknown as OperationMutation;
    if (one.idempotency !== undefined) return "transaction: expected an idempotency key for the whole only";
    if (one.kind === "put" && one.fillToken !== undefined) return "transaction: expected no fill in it";
    return keyedProblem(commandOf(one), one);
  },
  bytesOf: (one) => (one.kind === "get" ? get.bytesOf(one) : keyedBytes(commandOf(one), one)),
};

const operations = listOf(operation, TRANSACTION_OPERATIONS_MAX, MUTATION_OVERHEAD_BYTES);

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

/** Names the first wanted comparison or operation as the client wrote it, such as `then[3]`. Undefined: there is none. */
export function placeOf(
  { compare, onSuccess, onFailure }: TransactionMutation,
  isWanted: (target: RowPosition, at: number, list: readonly RowPosition[]) => boolean,
): string | undefined {
  for (const [name, list] of [
    ["compare", compare],
    ["then", onSuccess],
    ["else", onFailure],
  ] as const) {
    const at = list.findIndex(isWanted);
    if (at >= 0) return `${name}[${at}]`;
  }
  return undefined;
}

/** Rows that the operation may add or enlarge: see `Command.growthsOf`. */
export function operationGrowths(one: TransactionOperation): ReturnType<Command<never>["growthsOf"]> {
  return one.kind === "get" ? [] : commandOf(one).growthsOf(one);
}

export const transaction: Command<TransactionMutation> = {
  number: 8,
  fields: new Row({
    compare: listOf(comparison, TRANSACTION_OPERATIONS_MAX, MUTATION_OVERHEAD_BYTES),
    onSuccess: operations,
    onFailure: operations,
  }),
  keys: ["value", "lock", "limit", "audit", "quota"],
  heedsConditions: false,
  problemOf(mutation) {
    if (keysOf(mutation).length > TRANSACTION_KEYS_MAX)
      return `transaction: expected at most ${TRANSACTION_KEYS_MAX} keys`;
    const bytes = MUTATION_OVERHEAD_BYTES + keyedBytes(transaction, mutation);
    return bytes <= TRANSACTION_BYTES_MAX
      ? undefined
      : `transaction: expected at most ${TRANSACTION_BYTES_MAX} bytes, got about ${bytes}`;
  },
  // Only one branch is applied, so the sum of both branches is an upper bound.
  growthsOf: (mutation) => operationsOf(mutation).flatMap(operationGrowths),
  wakes: (mutation) => operationsOf(mutation).flatMap((one) => (one.kind === "get" ? [] : commandOf(one).wakes(one))),
  reads: (mutation) =>
    operationsOf(mutation).flatMap((one) => (one.kind === "get" ? [one] : commandOf(one).reads(one))),
  apply: (work, mutation) => commitBranch(work, mutation, comparisonsHold(work, mutation)),
};

/**
 * Outcomes that mean that an operation has failed. One of them ends the transaction, and none of its operations is
 * applied.
 */
const FAILURES: ReadonlySet<Outcome["kind"]> = new Set([
  "precondition_failed",
  "not_found",
  "not_a_number",
  "out_of_range",
  "too_large",
  "fill_refused",
  "incomplete_upload",
  "table_full",
]);

export function isFailure({ kind }: Outcome): boolean {
  return FAILURES.has(kind);
}

/** The result of an operation in another shard, with its position in the whole branch. */
export interface PlacedOutcome {
  readonly at: number;
  readonly outcome: Outcome;
}

export function comparisonsHold(work: Workspace, { compare }: TransactionMutation): boolean {
  return compare.every((one) => refusalOf(work, one, targetOf(work, one).current) === undefined);
}

/** Applies all operations of a branch, or none if one of them, or of `others`, has failed. */
export function commitBranch(
  work: Workspace,
  { onSuccess, onFailure }: TransactionMutation,
  succeeded: boolean,
  others: readonly PlacedOutcome[] = [],
): Outcome {
  const draft = new Draft(work);
  const results = runBranch(draft, succeeded ? onSuccess : onFailure, others);
  const outcome = results.find(isFailure);
  if (outcome !== undefined) return { kind: "transaction_failed", at: results.length - 1, outcome };
  draft.commit();
  return { kind: "transaction", succeeded, results };
}

/** Returns the results of a branch up to its first failure. `operations` take the positions that `others` leave free. */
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
  return { kind: "value", found: current === undefined ? undefined : returnedValue(work.load(current)) };
}
