// Hands the history of the simulated clients to the checkers in verification/checkers/, which also judge chaos runs:
// linearizability, monotonic reads, staleness bounds and lost writes.

import type { ClientOperation } from "../../../verification/checkers/client-operation.ts";
import { judge } from "../../../verification/checkers/judge.ts";
import { STEPS_MAX_DEFAULT } from "../../../verification/checkers/wing-gong-lowe.ts";
import { isExpiringKey, type Operation, type ReadOperation, type WriteOperation } from "../history.ts";
import { boundOf } from "./log-positions.ts";
import { GAVE_UP, type Report } from "./report.ts";

const NS_PER_MS = 1e6;

export interface CommittedLogs {
  /** The log index at which a value was stored. Undefined: it was never committed. */
  indexOf(value: string): number | undefined;
  /** Whether slots moved. */
  readonly hasMoves: boolean;
}

/** Keys with a TTL are left out, because the shared checkers do not model expiry. */
export function checkClientHistory(
  operations: readonly Operation[],
  logs: CommittedLogs,
  reportOf: (checker: string) => Report,
): void {
  const history = operations
    .filter(({ key }) => !isExpiringKey(key))
    .map((operation) => (operation.kind === "read" ? readOf(operation, logs) : writeOf(operation, logs)));
  // A read comes after the entry whose index it returns.
  const likelyAt = ({ op, value, index }: ClientOperation) =>
    value !== undefined ? logs.indexOf(value) : op === "read" && index !== undefined ? index + 0.5 : index;
  const { violations, undecided } = judge(history, STEPS_MAX_DEFAULT, likelyAt);
  for (const { checker, message, evidence } of violations) reportOf(checker)([message, ...evidence].join("\n"));
  for (const key of undecided) reportOf(GAVE_UP)(`the history of ${key} is too long to be judged`);
}

/** Omits the shard: log-positions.ts compares positions across clients with the committed logs themselves. */
function headerOf({ client, key, invokedMs, returnedMs, from }: Operation) {
  const return_ns = Number.isFinite(returnedMs) ? returnedMs * NS_PER_MS : undefined;
  return { client, key, call_ns: invokedMs * NS_PER_MS, return_ns, index: from?.index };
}

function readOf(operation: ReadOperation, { hasMoves }: CommittedLogs): ClientOperation {
  const { level, met, outcome, seen } = operation;
  return {
    ...headerOf(operation),
    op: "read",
    level,
    met,
    outcome,
    result: seen?.value ?? null,
    version: seen?.version,
    bound_ms: boundOf(operation, hasMoves),
  };
}

function writeOf(operation: WriteOperation, logs: CommittedLogs): ClientOperation {
  const { kind, value, expected, outcome, result } = operation;
  const write = {
    ...headerOf(operation),
    op: kind === "put" ? "write" : kind === "create" ? "cas" : kind,
    level: "strong",
    value,
    expected: kind === "create" ? null : expected?.value,
  } as const;
  switch (result?.kind) {
    case "stored":
      return { ...write, outcome: "ok", result: result.created ? "created" : "replaced", version: result.version };
    case "deleted":
      return { ...write, outcome: "ok", result: result.existed ? "deleted" : "absent" };
    case "precondition_failed": {
      const { version } = result;
      return { ...write, outcome: "fail", result: version === undefined ? "absent" : "mismatch", version };
    }
    case undefined: {
      // Each unknown outcome doubles the search, and a value that no log contains was certainly not stored.
      const isUncommitted = value !== undefined && logs.indexOf(value) === undefined;
      return { ...write, outcome: isUncommitted ? "fail" : outcome };
    }
  }
}
