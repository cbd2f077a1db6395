// Pure. Checks the session guarantees (Terry et al. 1994) of clients that send their bookmark with each request. A
// session read or strong read must return the client's own writes. It must never return a state older than one that the
// client has seen, at any level.
//
// There are two tests. One compares the times at which the writes were called, which clients measured themselves. The
// other compares versions, which grow with every change of a shard and so also order writes that overlapped.

import type { ClientOperation } from "./client-operation.ts";
import { type KeyTimeline, seenValue } from "./key-timeline.ts";
import { type Violation, violation } from "./violation.ts";

const NAME = "session guarantees";

/** The newest state of a key that a client has seen, and the operation that returned it. */
interface Floor {
  callNs: number;
  version: number;
  by: ClientOperation;
}

export function checkSessions(timeline: KeyTimeline): readonly Violation[] {
  const floors = new Map<string, Floor>();
  const inOrder = [...timeline.operations].sort((one, other) => one.call_ns - other.call_ns);
  return inOrder.flatMap((operation) => {
    const client = String(operation.client);
    const floor = floors.get(client);
    const found = floor === undefined ? undefined : problemOf(operation, floor, timeline);
    floors.set(client, raised(floor, operation, timeline));
    return found === undefined || floor === undefined
      ? []
      : [violation(NAME, `${timeline.key}: client ${client} ${found}`, [floor.by, operation])];
  });
}

function problemOf(operation: ClientOperation, floor: Floor, timeline: KeyTimeline): string | undefined {
  const { op, level, outcome, result, version } = operation;
  if (op !== "read" || outcome !== "ok" || (level !== "session" && level !== "strong")) return undefined;
  const seen = result ?? null;
  if (!timeline.isPossibleAfter(seen, floor.callNs)) {
    return `read ${seen ?? "nothing"}, which is older than what it had seen before`;
  }
  if (version !== undefined && version < floor.version) {
    return `went back from version ${floor.version} to ${version}`;
  }
  return undefined;
}

function raised(floor: Floor | undefined, operation: ClientOperation, timeline: KeyTimeline): Floor {
  const before = floor ?? { callNs: Number.NEGATIVE_INFINITY, version: 0, by: operation };
  if (operation.outcome !== "ok") return before;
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
