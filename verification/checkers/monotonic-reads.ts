// Pure. Checks that a strong read never returns a state older than one that its client has written, or has read at any
// level. Linearizability does not cover this, because it ignores the weaker reads.
//
// There are two tests. One compares the times at which the writes were called, which clients measured themselves. The
// other compares versions, which grow with every change of a shard and so also order writes that overlapped.

import type { ClientOperation } from "./client-operation.ts";
import { type KeyTimeline, seenValue } from "./key-timeline.ts";
import { type Violation, violation } from "./violation.ts";

const NAME = "monotonic reads";

/** The newest state of a key that a client has seen, and the operation that returned it. */
interface Floor {
  callNs: number;
  version: number;
  by: ClientOperation;
}

export function checkMonotonicReads(timeline: KeyTimeline): readonly Violation[] {
  const succeeded = timeline.operations.filter(({ outcome }) => outcome === "ok");
  const byClient = Map.groupBy(succeeded, ({ client }) => String(client));
  return [...byClient.values()].flatMap((operations) => checkClient(operations, timeline));
}

/**
 * Checks the operations of one client. Each must reflect the operations that had returned before it was called.
 * Concurrent operations are not compared.
 */
function checkClient(operations: readonly ClientOperation[], timeline: KeyTimeline): readonly Violation[] {
  let floor: Floor | undefined;
  let running: readonly ClientOperation[] = [];
  const inOrder = operations.toSorted((one, other) => one.call_ns - other.call_ns);
  return inOrder.flatMap((operation) => {
    const hasReturned = ({ return_ns = 0 }: ClientOperation) => return_ns <= operation.call_ns;
    for (const earlier of running.filter(hasReturned)) floor = raised(floor, earlier, timeline);
    running = [...running.filter((earlier) => !hasReturned(earlier)), operation];
    const problem = floor && problemOf(operation, floor, timeline);
    if (floor === undefined || problem === undefined) return [];
    return [violation(NAME, `${timeline.key}: client ${operation.client} ${problem}`, [floor.by, operation])];
  });
}

function problemOf(operation: ClientOperation, floor: Floor, timeline: KeyTimeline): string | undefined {
  const { op, level, result, version } = operation;
  if (op !== "read" || level !== "strong") return undefined;
  if (!timeline.isPossibleAfter(operation, floor.callNs)) {
    return `read ${result ?? "nothing"}, which is older than what it had seen before`;
  }
  if (version !== undefined && version < floor.version) {
    return `went back from version ${floor.version} to ${version}`;
  }
  return undefined;
}

function raised(floor: Floor | undefined, operation: ClientOperation, timeline: KeyTimeline): Floor {
  const before = floor ?? { callNs: Number.NEGATIVE_INFINITY, version: 0, by: operation };
  const seen = operation.op === "read" ? seenValue(operation) : undefined;
  const callNs =
    operation.op !== "read"
      ? operation.call_ns
      : typeof seen === "string"
        ? (timeline.calledNs(seen) ?? before.callNs)
        : before.callNs;
  const version = operation.version ?? 0;
  if (callNs <= before.callNs && version <= before.version) return before;
  return { callNs: Math.max(callNs, before.callNs), version: Math.max(version, before.version), by: operation };
}
