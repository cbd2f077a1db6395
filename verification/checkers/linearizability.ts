// Pure. Checks that writes and strong reads of one key are linearizable (wing-gong-lowe.ts), using only what clients
// observed.
//
// An operation with an unknown outcome may take effect at any later time, so each one doubles the search. Two steps
// avoid most of this without changing the result. First, if a strong read returned a value, its write had taken effect
// by then, so the write gets an end time. Second, the search at first leaves out writes with an unknown outcome whose
// values no client saw. If an order exists without them, the history is linearizable.

import { type ClientOperation, describeOperation } from "./client-operation.ts";
import { type KeyTimeline, seenValue } from "./key-timeline.ts";
import { type RegisterOperation, registerModel } from "./register-model.ts";
import type { Violation } from "./violation.ts";
import { checkLinearizability, type LinearizabilityResult, type TimedOperation } from "./wing-gong-lowe.ts";

const NAME = "linearizability";
/** Version of a value that a failed `cas` found but that the history does not contain. No value has this version. */
const UNKNOWN_VERSION = -1;

type Judged = RegisterOperation & { readonly line: ClientOperation };

/** Guesses where an operation took effect, such as its log index. A wrong guess never changes the verdict. */
export type OrderHint = (operation: ClientOperation) => number | undefined;

/**
 * Checks the history of one key. Returns undefined if it is linearizable, "undecided" if the search took too many
 * steps.
 */
export function checkKeyLinearizability(
  timeline: KeyTimeline,
  stepsMax: number,
  likelyAt?: OrderHint,
): Violation | "undecided" | undefined {
  const firstSeenNs = firstSeenStrongly(timeline.operations);
  const items = timeline.operations
    .flatMap((line) => judgedOf(line, firstSeenNs))
    .map((item) => ({ ...item, likelyAt: likelyAt?.(item.op.line) }));
  const model = registerModel<Judged>(valuesOfVersions(timeline.operations));
  // With hints, the search places unknown outcomes at once, which is faster than trying without them.
  const certain = likelyAt === undefined ? items.filter(({ returnedMs }) => Number.isFinite(returnedMs)) : items;
  let result: LinearizabilityResult<Judged> = checkLinearizability(certain, model, stepsMax);
  if (result.kind !== "linearizable" && certain.length < items.length) {
    result = checkLinearizability(items, model, stepsMax);
  }
  if (result.kind === "linearizable") return undefined;
  if (result.kind === "undecided") return "undecided";
  return {
    checker: NAME,
    message: `the history of ${timeline.key} is not linearizable; one of these must come next and none can`,
    evidence: result.blocked.map(({ line }) => describeOperation(line)),
  };
}

/** When a strong operation first returned each value. Weaker reads do not count, because they are not linearizable. */
function firstSeenStrongly(operations: readonly ClientOperation[]): ReadonlyMap<string, number> {
  const firstNs = new Map<string, number>();
  for (const operation of operations) {
    const { met, level, return_ns = Number.POSITIVE_INFINITY } = operation;
    const seen = seenValue(operation);
    if (typeof seen !== "string" || (met ?? level) !== "strong") continue;
    firstNs.set(seen, Math.min(return_ns, firstNs.get(seen) ?? return_ns));
  }
  return firstNs;
}

function judgedOf(line: ClientOperation, firstSeenNs: ReadonlyMap<string, number>): readonly TimedOperation<Judged>[] {
  const operation = registerOperation(line);
  if (operation === undefined) return [];
  const { value, outcome, call_ns, return_ns = Number.POSITIVE_INFINITY } = line;
  const seenNs = value !== undefined && outcome !== "fail" ? firstSeenNs.get(value) : undefined;
  // The end must not come before the call. `seenNs` is earlier than the call if a client read the value before it was
  // written. written-values.ts reports that.
  const endNs = Math.max(call_ns, Math.min(return_ns, seenNs ?? return_ns));
  const effect = operation.kind === "delete" && outcome === "unknown" && !Number.isFinite(endNs) ? "delete" : undefined;
  return [{ op: { ...operation, line }, invokedMs: call_ns, returnedMs: endNs, effect }];
}

/** Converts a line of the history for the search. Returns undefined if it changed nothing and observed nothing. */
function registerOperation(line: ClientOperation): RegisterOperation | undefined {
  const { op, value, expected, outcome, result, version, met, level } = line;
  if (op === "read") {
    const isStrong = outcome === "ok" && (met ?? level) === "strong";
    return isStrong ? { kind: "read", seen: seenOf(result) } : undefined;
  }
  const kind = op === "write" ? "put" : op === "cas" && expected === null ? "create" : op;
  const attempt = { kind, value, expected: seenOf(expected) } as const;
  if (outcome === "unknown") return attempt;
  if (outcome === "fail") {
    // A `cas` that failed because of the current value has observed that value. Other failures say nothing about the
    // key.
    if (op !== "cas" || (result !== "mismatch" && result !== "absent")) return undefined;
    const found = result === "absent" ? undefined : (version ?? UNKNOWN_VERSION);
    return { ...attempt, result: { kind: "precondition_failed", version: found } };
  }
  if (op === "delete") {
    return result === "deleted" || result === "absent"
      ? { ...attempt, result: { kind: "deleted", existed: result === "deleted" } }
      : attempt;
  }
  if (op === "cas") return { ...attempt, result: { kind: "stored", created: expected === null } };
  return result === "created" || result === "replaced"
    ? { ...attempt, result: { kind: "stored", created: result === "created" } }
    : attempt;
}

function seenOf(state: string | null | undefined): { readonly value: string } | undefined {
  return state === null || state === undefined ? undefined : { value: state };
}

function valuesOfVersions(operations: readonly ClientOperation[]): ReadonlyMap<number, string> {
  const values = new Map<number, string>();
  for (const { op, outcome, value, result, version } of operations) {
    if (outcome !== "ok" || version === undefined) continue;
    const stored = op === "read" ? result : value;
    if (typeof stored === "string") values.set(version, stored);
  }
  return values;
}
