// POST /v1/transactions: compares entries, then applies one of two lists of operations. The whole transaction goes to the
// shard of its first key, which involves the other shards (durable/shard/transactions/README.md).

import * as z from "zod/mini";
import { type Parsed, type Problem, problem, refused } from "../../common/http/problem.ts";
import {
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
  TRANSACTION_OPERATIONS_MAX,
  TRANSACTION_VALUE_BYTES_MAX,
} from "../../common/keys/limits.ts";
import type { Failure } from "../../durable/wire/commands.ts";
import {
  keysOf,
  mutationBytes,
  operationsOf,
  placeOf,
  type TransactionMutation,
  type TransactionOperation,
} from "../../durable/wire/commands.ts";
import { parseNamespace } from "../http/namespace.ts";
import type { ReplyHeaders } from "../router/replies.ts";
import { jsonListReply, orThrow, ProblemError, problemReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { SERVED_BY_HEADERS, WRITE } from "../router/route-headers.ts";
import { WRITE_PROBLEMS } from "../router/route-problems.ts";
import { problemOfFailure } from "./kv/outcomes.ts";
import { change, failureReply, type WriteOk } from "./kv/write-reply.ts";
import { extendAccessed } from "./many.ts";
import { comparisonOf, mutationProblem, operationOf } from "./schemas/mutations.ts";
import { transactionOperationSchema } from "./schemas/operations.ts";
import { JSON_BODY_BYTES_MAX } from "./schemas/request-body.ts";
import { resultOfOutcome } from "./schemas/results.ts";
import { conditions, keySchema, named } from "./schemas/schema-parts.ts";
import { resultSchema } from "./schemas/schemas.ts";

const comparisonSchema = named("Comparison", () => z.strictObject({ key: keySchema, ...conditions() }));
/**
 * Only documents the limit in /openapi.json. The route enforces it, so that its error can name the first surplus item.
 */
const listLimit = { maxItems: TRANSACTION_OPERATIONS_MAX };
const branch = z.lazy(() => z.optional(z.array(transactionOperationSchema).check(z.meta(listLimit))));
const transactionSchema = named("TransactionRequest", () =>
  z.strictObject({
    compare: z.optional(z.array(comparisonSchema).check(z.meta(listLimit))),
    // biome-ignore lint/suspicious/noThenProperty: a list, which no `await` takes for a promise
    then: branch,
    else: branch,
  }),
);
const transactionReplySchema = named("TransactionReply", () =>
  z.strictObject({ succeeded: z.boolean(), results: z.array(resultSchema) }),
);

export const transactionRoutes = [
  route({
    method: "POST",
    path: "/v1/transactions",
    id: "transaction",
    summary: "Evaluates comparisons, then applies one of two lists of operations atomically.",
    scope: ["read", "write"],
    headers: WRITE,
    // JSON may need six characters for each byte of a value.
    body: { schema: transactionSchema, bytesMax: JSON_BODY_BYTES_MAX },
    responses: {
      200: {
        description: "The transaction was committed. `succeeded` says which list was applied.",
        body: transactionReplySchema,
        headers: SERVED_BY_HEADERS,
      },
    },
    problems: [
      ...WRITE_PROBLEMS,
      "malformed-condition",
      "value-too-large",
      "duplicate-key",
      "too-many-operations",
      "transaction-failed",
    ],
    handler(c) {
      const { deps, waitUntil } = c.var;
      const namespace = orThrow(parseNamespace(c.req.raw.headers.get("Halo-Namespace")));
      const { compare = [], then: onSuccess = [], else: onFailure = [] } = c.req.valid("json");
      const mutation = transactionOf(
        all("compare", compare, (one) => comparisonOf(namespace, one)),
        all("then", onSuccess, (one) => operationOf(namespace, one)),
        all("else", onFailure, (one) => operationOf(namespace, one)),
      );
      const committedReply = ({ outcome }: WriteOk<TransactionMutation>, headers: ReplyHeaders) => {
        const areDue = outcome.results.map((one) => one.kind === "value" && one.isAccessDue);
        extendAccessed(deps, outcome.succeeded ? mutation.onSuccess : mutation.onFailure, areDue, waitUntil);
        const results = { name: "results", list: [...outcome.results], jsonOf: resultOfOutcome };
        return jsonListReply(deps.memory, results, { succeeded: outcome.succeeded }, headers);
      };
      return change(c, mutation, committedReply, abortedReply);
    },
  }),
];

/** Builds the reply to a failed transaction. If an operation has failed, the reply has its position and its result. */
function abortedReply(failure: Failure, headers: ReplyHeaders): Response {
  if (failure.kind !== "transaction_failed") return failureReply(failure, headers);
  return problemReply(problemOfFailure(failure).problem, headers, {
    at: failure.at,
    result: resultOfOutcome(failure.outcome),
  });
}

/** Throws a `ProblemError` if the transaction is empty or exceeds a limit. */
function transactionOf(
  compare: TransactionMutation["compare"],
  onSuccess: readonly TransactionOperation[],
  onFailure: readonly TransactionOperation[],
): TransactionMutation {
  const first = compare[0] ?? onSuccess[0] ?? onFailure[0];
  if (first === undefined) {
    throw new ProblemError(problem("malformed-body", "expected a comparison, or an operation in then or else"));
  }
  const mutation = { kind: "transaction", slot: first.slot, key: first.key, compare, onSuccess, onFailure } as const;
  const found = keysProblem(mutation) ?? sizeProblem(mutation) ?? mutationProblem(mutation);
  if (found !== undefined) throw new ProblemError(found);
  return mutation;
}

function keysProblem(mutation: TransactionMutation): Problem | undefined {
  const isGet = (target: object) => "kind" in target && target.kind === "get";
  const twice = placeOf(
    mutation,
    (target, at, list) => !isGet(target) && list.findIndex((one) => one.key === target.key && !isGet(one)) < at,
  );
  if (twice !== undefined) {
    return problem("duplicate-key", `${twice}: expected one comparison of a key, and one change of it in each branch`);
  }
  const surplus = keysOf(mutation)[TRANSACTION_KEYS_MAX];
  if (surplus === undefined) return undefined;
  const place = placeOf(mutation, ({ key }) => key === surplus);
  return problem("too-many-operations", `${place}: expected at most ${TRANSACTION_KEYS_MAX} different keys`);
}

function sizeProblem(mutation: TransactionMutation): Problem | undefined {
  const valueBytes = operationsOf(mutation).reduce((sum, one) => sum + ("value" in one ? one.value.byteLength : 0), 0);
  if (valueBytes > TRANSACTION_VALUE_BYTES_MAX) {
    return problem(
      "body-too-large",
      `the values have ${valueBytes} bytes; expected at most ${TRANSACTION_VALUE_BYTES_MAX}`,
    );
  }
  const bytes = mutationBytes(mutation);
  if (bytes <= TRANSACTION_BYTES_MAX) return undefined;
  return problem(
    "body-too-large",
    `the transaction has about ${bytes} bytes; expected at most ${TRANSACTION_BYTES_MAX}`,
  );
}

/** Reads each element of a list. At the first invalid element, throws a `ProblemError` that has its position. */
function all<From, To>(name: string, list: readonly From[], read: (one: From) => Parsed<To>): readonly To[] {
  const tooMany = refused<To>("too-many-operations", `expected at most ${TRANSACTION_OPERATIONS_MAX} in one list`);
  return list.map((one, at) => {
    const result = at < TRANSACTION_OPERATIONS_MAX ? read(one) : tooMany;
    if (result.ok) return result.value;
    throw new ProblemError(problem(result.problem.slug, `${name}[${at}]: ${result.problem.detail}`));
  });
}
