// Checks the log positions in replies against the committed logs, which only the simulator can see. A reply comes from a
// shard that owned the slot at that index, and shows the key's state there (R2). An acknowledged write is in the log at or
// before that index. A strong read or a write never falls before a position that its client has seen, in any key or shard.
//
// Staleness is checked here more strictly than a client can check it: for keys with a TTL too, and from the moment at which
// an acknowledgement leaves its replica, even if the network then loses it.

import { READ_REPLICA_AGE_MS_MAX } from "../../../durable/shard/access/replica-reads.ts";
import { isReadReplica } from "../../../routing/topology/read-replicas.ts";
import { stalenessLimitMs } from "../../../verification/checkers/staleness.ts";
import { describe, type Operation, type ReadOperation, type WriteOperation } from "../history.ts";
import type { GroundTruth } from "./ground-truth.ts";
import { isBefore, KeyStates, type Place, type TimelineState } from "./key-states.ts";
import type { Report } from "./report.ts";

/** By shard: how far a client has seen. */
type Floors = ReadonlyMap<number, number>;

export interface PositionReports {
  readonly positions: Report;
  readonly monotonic: Report;
  readonly staleness: Report;
  readonly acknowledged: Report;
}

/** At the end of a run. `operations`: in the order in which they began. */
export function checkLogPositions(
  operations: readonly Operation[],
  truths: readonly GroundTruth[],
  reports: PositionReports,
): void {
  const timelines = new Map<string, KeyStates>();
  for (const ofClient of Map.groupBy(operations, ({ client }) => client).values()) {
    for (const [operation, floors] of withFloors(ofClient)) {
      const { key, outcome } = operation;
      if (outcome !== "ok") continue;
      const timeline = timelines.get(key) ?? new KeyStates(key, truths);
      timelines.set(key, timeline);
      if (operation.kind === "read") checkRead(operation, floors, timeline, reports, truths.length > 1);
      else checkWrite(operation, floors, timeline, reports);
    }
  }
}

/** Each with what the client knew when it began. */
function* withFloors(operations: readonly Operation[]): Generator<[Operation, Floors]> {
  const floors = new Map<number, number>();
  let open: Operation[] = [];
  for (const operation of operations) {
    const done = open.filter(({ returnedMs }) => returnedMs <= operation.invokedMs);
    open = [...open.filter((one) => !done.includes(one)), operation];
    for (const { from, outcome } of done) {
      if (outcome === "ok" && from !== undefined)
        floors.set(from.shard, Math.max(from.index, floors.get(from.shard) ?? 0));
    }
    yield [operation, new Map(floors)];
  }
}

function checkRead(
  operation: ReadOperation,
  floors: Floors,
  timeline: KeyStates,
  reports: PositionReports,
  hasMoves: boolean,
): void {
  const { from, invokedMs, level } = operation;
  if (from === undefined) return;
  const place = timeline.placeOf(from.shard, from.index);
  if (place === undefined) {
    reports.positions(`shard ${from.shard} does not own the slot at the index of its answer: ${describe(operation)}`);
    return;
  }
  const state = timeline.at(place);
  const isNothingFine = state !== undefined && timeline.mayHaveExpiredBefore(state, place);
  if (state === undefined || !(shows(operation, state) || (isNothingFine && operation.seen === undefined))) {
    reports.positions(`the logs say ${state?.value ?? "nothing"}: ${describe(operation)}`);
  }
  const possible = timeline.states.filter(
    (one) => shows(operation, one) || (operation.seen === undefined && timeline.mayHaveExpiredBefore(one, place)),
  );
  if (level === "strong") {
    for (const [shard, seen] of seenPlaces(floors, timeline)) {
      if (possible.some(({ to }) => to === undefined || isBefore(seen, to))) continue;
      reports.monotonic(`the client had seen shard ${shard} up to ${seen.index}: ${describe(operation)}`);
    }
  }
  const boundMs = boundOf(operation, hasMoves);
  if (boundMs === undefined) return;
  const limitMs = invokedMs - stalenessLimitMs(boundMs);
  if (possible.some(({ replacedMs }) => replacedMs === undefined || replacedMs >= limitMs)) return;
  reports.staleness(`staler than ${boundMs} ms: ${describe(operation)}`);
}

/** The staleness bound of a read. A read replica bounds its answers at every level, as long as its shard owns the slot. */
export function boundOf({ boundMs, from }: ReadOperation, hasMoves: boolean): number | undefined {
  return boundMs ?? (!hasMoves && isReadReplica(from?.replica ?? 0) ? READ_REPLICA_AGE_MS_MAX : undefined);
}

function checkWrite(operation: WriteOperation, floors: Floors, timeline: KeyStates, reports: PositionReports): void {
  const { value, result, from } = operation;
  if (result?.kind !== "stored" || value === undefined || from === undefined) return;
  const state = timeline.states.find((one) => one.value === value);
  if (state === undefined) {
    reports.acknowledged(`in no log of an owner: ${describe(operation)}`);
    return;
  }
  const place = timeline.seenBy(from.shard, from.index);
  if (place === undefined || isBefore(place, state.from)) {
    reports.positions(`the position is from before the write: ${describe(operation)}`);
  }
  for (const [shard, seen] of seenPlaces(floors, timeline)) {
    if (isBefore(seen, state.from)) continue;
    reports.monotonic(`the client had seen shard ${shard} up to ${seen.index} before: ${describe(operation)}`);
  }
}

function* seenPlaces(floors: Floors, timeline: KeyStates): Generator<[number, Place]> {
  for (const [shard, index] of floors) {
    const seen = timeline.seenBy(shard, index);
    if (seen !== undefined) yield [shard, seen];
  }
}

function shows({ seen, clockMs = 0 }: ReadOperation, { value, version, expiresMs }: TimelineState): boolean {
  if (seen !== undefined) return value === seen.value && version === seen.version;
  return value === undefined || (expiresMs !== undefined && clockMs >= expiresMs);
}
