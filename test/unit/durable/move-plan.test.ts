import { describe, expect, it } from "vitest";
import { moveTasks } from "../../../durable/shard/moves/move-plan.ts";
import { type SlotRecord, SlotTable, slotBitmap } from "../../../durable/store/state/slots.ts";
import { withLists } from "../../../routing/topology/slot-moves.ts";
import { buildTopology, type SlotMove, type Topology } from "../../../routing/topology/topology.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";

const FIRST = buildTopology({ cluster: "test", replicas: 1, regions: ["weur"], shards: 2 });
const OWN = [...FIRST.slots.keys()].filter((slot) => FIRST.slots[slot] === 0);
const [A = 0, B = 0] = OWN;

function move(slot: number, epoch = 1): SlotMove {
  return { slot, from: 0, to: 1, epoch };
}

function record(slot: number, state: SlotRecord["state"], epoch = 1): SlotRecord {
  const nothing = { since: 0, attempt: 1, base: 0, chunks: 0, rows: 0, digest: 0, revision: 0 };
  return { kind: "slot", name: String(slot), slot, state, move: epoch, peer: 1, ...nothing };
}

function tasks(topology: Topology, ...records: SlotRecord[]): readonly string[] {
  const bootstrap = { kind: "bootstrap" as const, name: "", slots: slotBitmap(OWN) };
  const table = new SlotTable(records.length === 0 ? [] : [bootstrap, ...records]);
  return moveTasks(0, new TopologyView(topology), table).map(({ kind, move: { slot } }) => `${kind} ${slot}`);
}

describe("the tasks of a source", () => {
  it("are none if the topology wants no moves, or only those of other shards", () => {
    expect(tasks(FIRST)).toEqual([]);
    const others = {
      slot: [...FIRST.slots.keys()].find((slot) => FIRST.slots[slot] === 1) ?? 0,
      from: 1,
      to: 0,
      epoch: 1,
    };
    expect(tasks(withLists(FIRST, [others], []))).toEqual([]);
  });

  it("are to give the wanted slots away, however far an earlier leader has come", () => {
    const wished = withLists(FIRST, [move(A), move(B)], []);
    expect(tasks(wished)).toEqual([`give ${A}`, `give ${B}`]);
    expect(tasks(wished, record(A, "copying"))).toEqual([`give ${A}`, `give ${B}`]);
  });

  it("thaw a slot that an earlier attempt has left frozen, so that its writers do not wait for other moves", () => {
    const wished = withLists(FIRST, [move(A), move(B)], []);
    expect(tasks(wished, record(A, "copying"), record(B, "frozen"))).toEqual([`thaw ${B}`, `give ${A}`]);
  });

  it("begin with decided moves, even those that were cancelled too late", () => {
    expect(tasks(withLists(FIRST, [move(A), move(B)], []), record(B, "moved"))).toEqual([`finish ${B}`, `give ${A}`]);
    expect(tasks(withLists(FIRST, [], [move(B)]), record(B, "moved"))).toEqual([`finish ${B}`]);
  });

  it("are to call off cancelled moves that are not decided, whether they have begun or not", () => {
    const cancelled = withLists(FIRST, [], [move(A), move(B)]);
    expect(tasks(cancelled)).toEqual([`cancel ${A}`, `cancel ${B}`]);
    expect(tasks(cancelled, record(A, "frozen"))).toEqual([`cancel ${A}`, `cancel ${B}`]);
  });

  it("are to unfreeze a slot whose move no topology lists any more", () => {
    const later = { ...FIRST, epoch: 3 };
    expect(tasks(later, record(A, "frozen"))).toEqual([`cancel ${A}`]);
    expect(tasks(later, record(A, "moved"))).toEqual([]);
  });

  it("are to finish a move that the known topology is too old to list", () => {
    expect(tasks(FIRST, record(A, "moved", 7))).toEqual([`finish ${A}`]);
    expect(tasks(FIRST, record(A, "copying", 7))).toEqual([]);
  });
});

describe.each(["importing", "sealed"] as const)("a target whose slot is %s", (state) => {
  const slot = FIRST.slots.indexOf(1);
  const arrival = { slot, from: 1, to: 0, epoch: 1 };

  it("drops it once the topology no longer lists the move", () => {
    expect(tasks({ ...FIRST, epoch: 3 }, record(slot, state))).toEqual([`drop ${slot}`]);
  });

  it.each([
    ["is older than the move", FIRST],
    ["lists the move as pending", withLists(FIRST, [arrival], [])],
    ["lists the move as cancelled, which may have come too late", withLists(FIRST, [], [arrival])],
    ["has recorded the move", { ...FIRST, epoch: 2, slots: FIRST.slots.with(slot, 0) }],
  ])("race: keeps it by a topology that %s", (_, topology) => {
    expect(tasks(topology, record(slot, state))).toEqual([]);
  });
});
