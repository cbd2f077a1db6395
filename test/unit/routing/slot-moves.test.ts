// The stages of a move in the topology document, and the removal of a shard that they leave without slots.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Region } from "../../../routing/regions/region.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { withCancelled, withCompleted, withSettled } from "../../../routing/topology/slot-moves.ts";
import { buildTopology, type SlotMove, type Topology } from "../../../routing/topology/topology.ts";
import { changedTopology, successorProblem, type TopologyChange } from "../../../routing/topology/topology-change.ts";
import { parseTopology } from "../../../routing/topology/topology-parser.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";
import { scaled } from "../../support/effort.ts";

const REGIONS: readonly Region[] = ["weur", "enam", "apac"];
const SEED = buildTopology({ cluster: "test", replicas: 3, regions: REGIONS, shards: 4 });
const ADD: TopologyChange = { kind: "resize", shards: 5 };
const DROP: TopologyChange = { kind: "resize", shards: 4 };

function changed(topology: Topology, change: TopologyChange): Topology {
  const result = changedTopology(topology, change);
  if (!result.ok) throw new Error(result.problem);
  return result.topology;
}

function recorded(result: ReturnType<typeof withCompleted>): Topology {
  if (!result.ok) throw new Error(result.problem);
  return result.topology;
}

function completedAll(topology: Topology): Topology {
  return recorded(withCompleted(topology, topology.moves ?? []));
}

function cancelledIn(topology: Topology, moves = topology.moves ?? []): Topology {
  return recorded(withCancelled(topology, moves));
}

function numbersOf({ shards }: Topology): readonly number[] {
  return shards.map(({ shard }) => shard);
}

const GROWN = changed(SEED, ADD);
const [FIRST, SECOND] = GROWN.moves ?? [];
if (FIRST === undefined || SECOND === undefined) throw new Error("a shard that is added gets slots");

describe("a shard that is dropped", () => {
  const draining = changed(completedAll(GROWN), DROP);
  const [last, ...others] = draining.moves ?? [];
  if (last === undefined) throw new Error("a shard that is dropped gives slots away");

  test("is removed by the report of its last slot, and its number is never used again", () => {
    const nearly = recorded(withCompleted(draining, others));
    expect(numbersOf(nearly)).toEqual([0, 1, 2, 3, 4]);
    const done = completedAll(nearly);
    expect([numbersOf(done), done.epoch]).toEqual([[0, 1, 2, 3], nearly.epoch + 1]);
    expect(done.retired).toMatchObject([{ shard: 4, epoch: done.epoch }]);
    expect(numbersOf(changed(done, ADD))).toEqual([0, 1, 2, 3, 5]);
  });

  test("stays if one of its moves is cancelled, and the next resize can drop it", () => {
    const settled = recorded(withSettled(completedAll(cancelledIn(draining, [last])), [last]));
    expect(numbersOf(settled)).toEqual([0, 1, 2, 3, 4]);
    expect(numbersOf(completedAll(changed(settled, DROP)))).toEqual([0, 1, 2, 3]);
  });
});

test("replicas may be changed while slots move, without affecting the moves", () => {
  const next = changed(GROWN, { kind: "replace_replica", shard: 4, replica: 1, region: "oc" });
  expect(next.moves).toEqual(GROWN.moves);
  expect(next.shards[4]).toMatchObject({ createdIn: 1, since: 2 });
  expect(successorProblem(GROWN, next)).toBeUndefined();
});

describe("a completed move", () => {
  const done = recorded(withCompleted(GROWN, [FIRST]));

  test("gives the slot to its target, records its epoch, and leaves the list", () => {
    expect(done.epoch).toBe(2);
    expect(done.slots[FIRST.slot]).toBe(4);
    expect(done.slots.filter((owner, slot) => owner !== SEED.slots[slot])).toEqual([4]);
    expect(done.movedAt).toEqual([{ epoch: 1, slots: [FIRST.slot] }]);
    expect(done.moves).toEqual(GROWN.moves?.slice(1));
    const view = new TopologyView(done);
    expect([view.movedAt(FIRST.slot), view.movedAt(SECOND.slot)]).toEqual([1, 0]);
  });

  test("may be reported again without changing the document", () => {
    expect(recorded(withCompleted(done, [FIRST]))).toBe(done);
    const back = completedAll(changed(completedAll(GROWN), DROP));
    expect(recorded(withCompleted(back, [FIRST]))).toBe(back);
  });

  test("is recorded even if it was cancelled too late", () => {
    const cancelled = cancelledIn(GROWN);
    const late = recorded(withCompleted(cancelled, [FIRST]));
    expect(late.slots[FIRST.slot]).toBe(4);
    expect(late.cancelled).toEqual(GROWN.moves?.slice(1));
    const settled = recorded(withSettled(cancelled, [FIRST]));
    expect(recorded(withCompleted(settled, [FIRST])).slots[FIRST.slot]).toBe(4);
  });

  test.each<[string, Partial<SlotMove>]>([
    ["of a slot that its source does not own", { from: (FIRST.from + 1) % 4 }],
    ["to a shard that does not exist", { to: 9 }],
    ["of an epoch that has not been", { epoch: 5 }],
  ])("%s is refused, with the others that were reported", (_, fields) => {
    const result = withCompleted(GROWN, [SECOND, { ...FIRST, ...fields }]);
    expect(result).toEqual({ ok: false, problem: expect.stringContaining(`slot ${FIRST.slot}`) });
  });
});

describe("a cancelled move", () => {
  const cancelled = cancelledIn(GROWN, [FIRST]);

  test("waits until its source confirms it, while other moves continue", () => {
    expect(cancelled.moves).toEqual(GROWN.moves?.slice(1));
    expect(cancelled.cancelled).toEqual([FIRST]);
    expect(new TopologyView(cancelled).cancelledFrom(FIRST.from)).toEqual([FIRST]);
    expect(cancelled.slots).toEqual(SEED.slots);
  });

  test("leaves the list once its source has confirmed it, and the slot keeps its owner", () => {
    const settled = recorded(withSettled(cancelled, [FIRST]));
    expect(settled.cancelled).toBeUndefined();
    expect(settled.slots).toEqual(SEED.slots);
    expect(settled.epoch).toBe(cancelled.epoch + 1);
    expect(recorded(withSettled(settled, [FIRST]))).toBe(settled);
  });

  test("cannot be confirmed while it is pending", () => {
    expect(withSettled(cancelled, [FIRST, SECOND]).ok).toBe(false);
  });

  test("may be reported again, also after it has been completed", () => {
    expect(cancelledIn(cancelled, [FIRST])).toBe(cancelled);
    const done = completedAll(GROWN);
    expect(cancelledIn(done, [FIRST])).toBe(done);
  });

  test("keeps its new target, and blocks a resize, until the source confirms that the slot has not moved", () => {
    const waiting = recorded(withSettled(cancelledIn(GROWN), GROWN.moves?.slice(1) ?? []));
    expect(numbersOf(waiting)).toContain(4);
    expect(changedTopology(waiting, DROP)).toMatchObject({ code: "moves_pending" });
    expect(numbersOf(recorded(withSettled(waiting, [FIRST])))).toEqual([0, 1, 2, 3]);
  });
});

describe("over any series of changes and reports", () => {
  type Step = (topology: Topology) => { readonly next: Topology; readonly isReport: boolean };
  const shardAt = ({ shards }: Topology, at: number) => shards[at % shards.length]?.shard ?? 0;
  const changing =
    (changeOf: (topology: Topology) => TopologyChange): Step =>
    (topology) => {
      const result = changedTopology(topology, changeOf(topology));
      if (!result.ok) return { next: topology, isReport: false };
      expect(successorProblem(topology, result.topology)).toBeUndefined();
      return { next: result.topology, isReport: false };
    };
  const reporting =
    (report: (topology: Topology) => Topology): Step =>
    (topology) => ({ next: report(topology), isReport: true });

  const resize = (shards: number) => changing(() => ({ kind: "resize", shards }));
  const cancel = (count: number) => reporting((topology) => cancelledIn(topology, topology.moves?.slice(0, count)));
  const complete = (count: number) =>
    reporting((topology) => recorded(withCompleted(topology, (topology.moves ?? []).slice(0, count))));
  /** Some cancelled moves were completed anyway; the others are confirmed as cancelled. */
  const settle = (made: number) =>
    reporting((topology) => {
      const cancelled = topology.cancelled ?? [];
      const isMade = ({ slot }: SlotMove) => slot % 3 === made;
      return recorded(withSettled(recorded(withCompleted(topology, cancelled.filter(isMade))), cancelled));
    });

  const someStep: fc.Arbitrary<Step> = fc.oneof(
    fc.integer({ min: 1, max: 8 }).map(resize),
    fc.nat(600).map(cancel),
    fc.nat().map((at) =>
      changing((topology) => {
        const shard = shardAt(topology, at);
        return { kind: "replace_replica", shard, replica: 0, region: "oc" };
      }),
    ),
    fc.nat(SLOT_COUNT).map(complete),
    fc.nat(2).map(settle),
  );
  /** Few random series have these steps in this order, so it runs with every seed. */
  const everyStage = [resize(5), complete(10), cancel(SLOT_COUNT), settle(0), resize(4), complete(SLOT_COUNT)];

  test("every document can be parsed, only reports change owners, and a slot's epoch never falls", () => {
    const reached = new Set<string>();
    fc.assert(
      fc.property(fc.array(someStep, { maxLength: 14 }), (steps) => {
        let topology = SEED;
        for (const step of steps) {
          const { next, isReport } = step(topology);
          expect(parseTopology(JSON.parse(JSON.stringify(next)))).toEqual({ ok: true, topology: next });
          const [before, after] = [new TopologyView(topology), new TopologyView(next)];
          for (let slot = 0; slot < SLOT_COUNT; slot++) {
            const hasMoved = next.slots[slot] !== topology.slots[slot];
            if (hasMoved) {
              expect(isReport).toBe(true);
              reached.add(topology.cancelled?.some((move) => move.slot === slot) ? "cancelled move" : "pending move");
            }
            if (hasMoved !== after.movedAt(slot) > before.movedAt(slot))
              expect.fail(`slot ${slot} of epoch ${next.epoch}`);
          }
          const needed = [...next.slots, ...[...(next.moves ?? []), ...(next.cancelled ?? [])].map(({ to }) => to)];
          expect(new Set(numbersOf(next))).toEqual(new Set(needed));
          expect(next.epoch - topology.epoch).toBeLessThanOrEqual(2);
          if (next.shards.length < topology.shards.length) reached.add("removed shard");
          topology = next;
        }
      }),
      { numRuns: scaled(40, 15), examples: [[everyStage]] },
    );
    expect(reached).toEqual(new Set(["pending move", "cancelled move", "removed shard"]));
  });
});

describe("a successor must not", () => {
  const drained = changed(completedAll(GROWN), DROP);

  test.each<[string, Topology, (next: Topology) => Topology, RegExp]>([
    ["hand a slot over on paper", SEED, (next) => ({ ...next, slots: next.slots.with(9, 4) }), /^slots\.9: /],
    ["rewrite when a slot moved", drained, (next) => ({ ...next, movedAt: [] }), /^movedAt: /],
    ["plan a move in the past", SEED, (next) => withMoves(next, [{ ...FIRST, epoch: 0 }]), /^moves: .* epoch 1/],
    [
      "plan moves on top of others",
      GROWN,
      (next) => withMoves(next, [{ ...FIRST, epoch: 2 }]),
      /^moves: earlier moves are still pending/,
    ],
    ["drop a pending move without a trace", GROWN, (next) => withMoves(next, []), /^cancelled: /],
    [
      "cancel a move that was not pending",
      SEED,
      (next) => ({ ...withMoves(next, []), cancelled: [FIRST] }),
      /^cancelled: /,
    ],
    ["use a number again", SEED, (next) => withLast(next, { shard: -1 }), /^shards\.4\.shard: expected 4 or more/],
    [
      "hide since when a shard is there",
      SEED,
      (next) => withLast(next, { createdIn: 0 }),
      /^shards\.4\.createdIn: expected 1/,
    ],
    ["let a new shard look old", SEED, (next) => withLast(next, { since: 0 }), /^shards\.4\.since: expected 1/],
    [
      "give a new shard a past",
      SEED,
      (next) => withLast(next, { former: next.shards[0]?.replicas }),
      /^shards\.4\.former: /,
    ],
    [
      "let old objects found a new shard",
      SEED,
      (next) => withLast(next, { replicas: next.shards[0]?.replicas }),
      /^shards\.4\.replicas\.0\.generation: expected 2/,
    ],
    [
      "change when a shard was added",
      completedAll(GROWN),
      (next) => withLast(next, { createdIn: 2 }),
      /^shards\.4\.createdIn: expected 1/,
    ],
    ["free a number", completedAll(GROWN), (next) => withoutLast(next), /^nextShard: expected 5/],
  ])("%s", (_, current, spoil, problem) => {
    const change: TopologyChange =
      current.shards.length === 4 ? ADD : { kind: "replace_replica", shard: 0, replica: 0, region: "oc" };
    const next = changed(current, change);
    expect(successorProblem(current, next)).toBeUndefined();
    expect(successorProblem(current, spoil(next))).toMatch(problem);
  });

  function withMoves(topology: Topology, moves: readonly SlotMove[]): Topology {
    return { ...topology, moves };
  }

  function withLast(topology: Topology, fields: object): Topology {
    return { ...topology, shards: topology.shards.map((shard, at) => (at === 4 ? { ...shard, ...fields } : shard)) };
  }

  function withoutLast({ nextShard: _, ...topology }: Topology): Topology {
    return { ...topology, shards: topology.shards.slice(0, 4) };
  }
});
