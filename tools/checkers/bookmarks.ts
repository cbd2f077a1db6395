// Pure. Checks that log positions never go back. Across clients: if an acknowledged write or strong read returned
// before a write was called, that write has at least the same log index. Within a session: the reply to a read
// is at least as new as the bookmark that the client sent, and bookmarks only grow. Also checks that no read is
// answered at a weaker level than requested.

import type { ClientOperation, ConsistencyName } from "./client-operation.ts";
import { type Violation, violation } from "./violation.ts";

const NAME = "monotonic bookmarks";
const LEVEL_NAME = "the level that was asked for";

/** For each requested level, the levels that satisfy it. */
const SUFFICIENT: Readonly<Record<ConsistencyName, readonly ConsistencyName[]>> = {
  strong: ["strong"],
  session: ["strong", "session"],
  bounded: ["strong", "bounded"],
  eventual: ["strong", "session", "bounded", "eventual"],
};

export function checkBookmarks(operations: readonly ClientOperation[]): readonly Violation[] {
  const byShard = Map.groupBy(
    operations.filter(({ shard }) => shard !== undefined),
    ({ shard }) => shard,
  );
  return [...operations.flatMap(checkOne), ...[...byShard.values()].flatMap(checkRealTime)];
}

function checkOne(operation: ClientOperation): readonly Violation[] {
  const { op, level, met, outcome, index, after_index = 0, bookmark_index } = operation;
  const found: Violation[] = [];
  if (op === "read" && outcome === "ok" && met !== undefined && !SUFFICIENT[level].includes(met)) {
    found.push(violation(LEVEL_NAME, `a ${level} read was answered as ${met}`, [operation]));
  }
  // A session read that is answered as `strong` may be a quorum read, whose position says nothing about other keys.
  if (op === "read" && level === "session" && met !== "strong" && index !== undefined && index < after_index) {
    found.push(violation(NAME, `a session read after ${after_index} was answered from ${index}`, [operation]));
  }
  if (bookmark_index !== undefined && bookmark_index < after_index) {
    found.push(violation(NAME, `the bookmark went back from ${after_index} to ${bookmark_index}`, [operation]));
  }
  return found;
}

/** Checks the log positions across clients. `operations`: all operations on one shard. */
function checkRealTime(operations: readonly ClientOperation[]): readonly Violation[] {
  const linear = operations.filter(isLinear);
  const byCall = [...linear].sort((one, other) => one.call_ns - other.call_ns);
  const byReturn = [...linear].sort((one, other) => (one.return_ns ?? 0) - (other.return_ns ?? 0));
  const found: Violation[] = [];
  let returned = 0;
  let highest: ClientOperation | undefined;
  for (const operation of byCall) {
    for (
      let next = byReturn[returned];
      next !== undefined && (next.return_ns ?? 0) < operation.call_ns;
      next = byReturn[++returned]
    ) {
      if (highest === undefined || (next.index ?? 0) > (highest.index ?? 0)) highest = next;
    }
    if (highest === undefined || (operation.index ?? 0) >= (highest.index ?? 0)) continue;
    // A quorum read, or a read replica with a lease, is current for the key that it reads. Its position may be before
    // entries about other keys. The linearizability checker judges its value.
    if (operation.op === "read") continue;
    found.push(
      violation(NAME, `index ${operation.index} after ${highest.index} had been answered`, [highest, operation]),
    );
  }
  return found;
}

/** Whether the operation took effect at some moment between call and return, and its reply names a position. */
function isLinear({ op, level, index, outcome, return_ns }: ClientOperation): boolean {
  if (index === undefined || return_ns === undefined) return false;
  return op === "read" ? outcome === "ok" && level === "strong" : outcome !== "unknown";
}
