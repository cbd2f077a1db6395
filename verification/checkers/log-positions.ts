// Pure. Checks that log positions never go back. If an acknowledged write or a strong read returned index N before a
// write W was called, then:
//
// - W must have an index of at least N.
// - If W has changed its key, a strong read of that key after W must have an index above N.
//
// Also checks that no read is answered at a weaker level than requested.

import type { ClientOperation, ConsistencyName } from "./client-operation.ts";
import { type Violation, violation } from "./violation.ts";

const NAME = "log positions";
const LEVEL_NAME = "the level that was asked for";

/** For each requested level, the levels that satisfy it. */
const SUFFICIENT: Readonly<Record<ConsistencyName, readonly ConsistencyName[]>> = {
  strong: ["strong"],
  bounded: ["strong", "bounded"],
  eventual: ["strong", "bounded", "eventual"],
};

export function checkPositionsAndLevels(operations: readonly ClientOperation[]): readonly Violation[] {
  const byShard = Map.groupBy(
    operations.filter(({ shard }) => shard !== undefined),
    ({ shard }) => shard,
  );
  return [...operations.flatMap(checkLevel), ...[...byShard.values()].flatMap(checkRealTime)];
}

function checkLevel(operation: ClientOperation): readonly Violation[] {
  const { op, level, met, outcome } = operation;
  if (op !== "read" || outcome !== "ok" || met === undefined || SUFFICIENT[level].includes(met)) return [];
  return [violation(LEVEL_NAME, `a ${level} read was answered as ${met}`, [operation])];
}

/** Checks the log positions across clients. `operations`: all operations on one shard. */
function checkRealTime(operations: readonly ClientOperation[]): readonly Violation[] {
  const linear = operations.filter(isLinear);
  const byCall = [...linear].sort((one, other) => one.call_ns - other.call_ns);
  const byReturn = [...linear].sort((one, other) => (one.return_ns ?? 0) - (other.return_ns ?? 0));
  const found: Violation[] = [];
  let returned = 0;
  let highest: ClientOperation | undefined;
  /**
   * For each write, the operation with the highest index that returned before the write was called. Reads are compared
   * with that index, because the write's own reply may name a later index than its log entry has.
   */
  const before = new Map<ClientOperation, ClientOperation | undefined>();
  /** For each key, the operation with the highest index that returned before an acknowledged change was called. */
  const beforeChange = new Map<string, ClientOperation | undefined>();
  for (const operation of byCall) {
    for (
      let next = byReturn[returned];
      next !== undefined && (next.return_ns ?? 0) < operation.call_ns;
      next = byReturn[++returned]
    ) {
      highest = higher(highest, next);
      if (hasChanged(next)) beforeChange.set(next.key, higher(beforeChange.get(next.key), before.get(next)));
    }
    // Compares a read only with the changes of its own key. A quorum read is current only for that key, so its position
    // may be before entries for other keys.
    const isRead = operation.op === "read";
    const earlier = isRead ? beforeChange.get(operation.key) : highest;
    if (!isRead) before.set(operation, highest);
    if (earlier === undefined || (operation.index ?? 0) >= (earlier.index ?? 0) + Number(isRead)) continue;
    const what = isRead ? `a change of the key had followed ${earlier.index}` : `${earlier.index} had been answered`;
    found.push(violation(NAME, `index ${operation.index} after ${what}`, [earlier, operation]));
  }
  return found;
}

function higher(one: ClientOperation | undefined, other: ClientOperation | undefined): ClientOperation | undefined {
  return (other?.index ?? -1) > (one?.index ?? -1) ? other : one;
}

function hasChanged({ op, outcome, result }: ClientOperation): boolean {
  return op !== "read" && outcome === "ok" && (op !== "delete" || result === "deleted");
}

/** Whether the operation took effect at some moment between call and return, and its reply names a position. */
function isLinear({ op, level, index, outcome, return_ns }: ClientOperation): boolean {
  if (index === undefined || return_ns === undefined) return false;
  return op === "read" ? outcome === "ok" && level === "strong" : outcome !== "unknown";
}
