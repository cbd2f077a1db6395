// Converts operations and conditions of batches and transactions to mutations of the store.

import { defined } from "../../../client/wire/given.ts";
import { type Parsed, type Problem, parsed, problem, refused } from "../../../common/http/problem.ts";
import type { Conditions, VersionMatch } from "../../../common/keys/conditions.ts";
import { EXPECTED_VALUE_BYTES_MAX, VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { Comparison, KeyMutation, TransactionOperation } from "../../../durable/wire/commands.ts";
import { mutationProblem as problemIn } from "../../../durable/wire/commands.ts";
import { evictableOf } from "../../http/evictable.ts";
import { targetIn } from "../../http/key-target.ts";
import type { BatchOperation } from "../../shards/operations.ts";
import { identified } from "../kv/idempotency.ts";
import { type ApiOperation, mutationOf } from "./operations.ts";
import type { ApiConditions } from "./schema-parts.ts";
import { bytesOfValue } from "./values.ts";

/** Converts an operation of a batch, with its own idempotency key, or else with `defaultKey`. */
export async function batchOperationOf(
  namespace: string,
  operation: ApiOperation,
  defaultKey?: string,
  isForRetries = false,
): Promise<Parsed<BatchOperation>> {
  const mutation = operationOf(namespace, operation);
  if (!mutation.ok || mutation.value.kind === "get" || operation.op === "get") return mutation;
  const { idempotencyKey = defaultKey } = operation;
  if (idempotencyKey === undefined) return parsed(mutation.value);
  return parsed(await identified(mutation.value, { id: idempotencyKey, isForRetries }));
}

/** Converts an operation without its idempotency key. */
export function operationOf(namespace: string, operation: ApiOperation): Parsed<TransactionOperation> {
  const target = targetIn(namespace, operation.key);
  if (operation.op === "get") return parsed({ kind: "get", ...target });
  const conditions = conditionsOf(operation);
  if (!conditions.ok) return conditions;
  const evictable = evictableOf(operation);
  if (!evictable.ok) return evictable;
  const mutation = defined(mutationOf(operation, { ...target, ...conditions.value, isEvictable: evictable.value }));
  if ("value" in mutation && mutation.value.byteLength > VALUE_BYTES_MAX) {
    return refused(
      "value-too-large",
      `the value has ${mutation.value.byteLength} bytes; expected at most ${VALUE_BYTES_MAX} here, more with PUT`,
    );
  }
  const found = mutationProblem(mutation);
  return found === undefined ? parsed(mutation) : { ok: false, problem: found };
}

export function comparisonOf(
  namespace: string,
  { key, ...conditions }: ApiConditions & { readonly key: string },
): Parsed<Comparison> {
  const read = conditionsOf(conditions);
  if (!read.ok) return read;
  // Refuses a comparison without a condition, which would always hold. A caller may send one by accident, because JSON
  // drops `ifVersion: undefined`.
  if (Object.keys(read.value).length === 0)
    return refused("malformed-condition", "expected a condition, such as ifVersion or ifAbsent: true");
  const needsBoth = conditions.ifExists === true && conditions.ifVersion !== undefined;
  return parsed({ ...targetIn(namespace, key), ...read.value, ...(needsBoth && { ifExists: true }) });
}

function conditionsOf(conditions: ApiConditions): Parsed<Conditions> {
  const { ifVersion, ifNotVersion, ifExists, ifAbsent, ifValue, sourceVersion } = conditions;
  const value = ifValue === undefined ? undefined : bytesOfValue(ifValue);
  if (value !== undefined && value.byteLength > EXPECTED_VALUE_BYTES_MAX) {
    return refused(
      "malformed-condition",
      `ifValue: ${value.byteLength} bytes; expected at most ${EXPECTED_VALUE_BYTES_MAX}`,
    );
  }
  return parsed(
    defined({
      // As in the headers, `ifVersion` takes precedence over `ifExists`, and `ifAbsent` over `ifNotVersion`.
      ifMatch: matchOf(ifVersion) ?? (ifExists === true ? "any" : undefined),
      ifNoneMatch: ifAbsent === true ? ("any" as const) : matchOf(ifNotVersion),
      ifValue: value,
      sourceVersion,
    }),
  );
}

function matchOf(versions: number | number[] | undefined): VersionMatch | undefined {
  return typeof versions === "number" ? [versions] : versions;
}

/** Returns what is wrong with the mutation, or undefined if it is valid. */
export function mutationProblem(mutation: KeyMutation): Problem | undefined {
  const found = problemIn(mutation);
  return found === undefined ? undefined : problem("malformed-body", found);
}
