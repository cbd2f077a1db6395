// What the checker of far worlds accepts and refuses.

import { describe, expect, it } from "vitest";
import type { Instance } from "../instance.ts";
import type { World } from "../world.ts";
import { DistanceChecker } from "./distance.ts";

/** Long after an election. */
const LATER_MS = 10_000;

function instance(label: string, isAlive: boolean): Instance {
  return { label, isAlive, host: { options: { shard: 0 } }, core: { status: { term: 2 } } } as unknown as Instance;
}

/** What is reported in a world of this kind. `run` may set the time. */
function reportsOf(
  run: (checker: DistanceChecker, loop: { nowMs: number }) => void,
  { isFar = true, isStormy = true, faults = {} } = {},
): readonly string[] {
  const reports: string[] = [];
  const loop = { nowMs: 0 };
  const world = { config: { isFar, faults, network: {} }, isStormy, loop } as unknown as World;
  run(new DistanceChecker(world, (message) => reports.push(message)), loop);
  return reports;
}

describe("an election", () => {
  const elected =
    (isAlive: boolean, isAsleep: boolean, isAsked = false) =>
    (checker: DistanceChecker) => {
      const leader = instance("a", isAlive);
      checker.leads(leader, false);
      if (isAsleep) checker.asleep(leader);
      checker.leads(instance("b", true), isAsked);
    };

  it("is accepted after a leader that has died, and where the leader has asked for it", () => {
    expect(reportsOf(elected(false, false))).toEqual([]);
    expect(reportsOf(elected(true, false, true))).toEqual([]);
  });

  it("is refused while the leader lives, but for worlds in which it may be cut off", () => {
    expect(reportsOf(elected(true, false))).toHaveLength(1);
    expect(reportsOf(elected(true, false), { isFar: false })).toEqual([]);
    expect(reportsOf(elected(true, false), { isStormy: false })).toEqual([]);
  });

  it("is refused in a sleeping group, until a client needs a leader", () => {
    expect(reportsOf(elected(false, true))).toHaveLength(1);
    const wanted = (checker: DistanceChecker) => {
      const leader = instance("a", false);
      checker.leads(leader, false);
      checker.asleep(leader);
      checker.wanted(0);
      checker.leads(instance("b", true), false);
    };
    expect(reportsOf(wanted)).toEqual([]);
  });
});

describe("an edge that takes a leader for dead", () => {
  const accusing = (times: number, isLeader = true) =>
    reportsOf((checker, loop) => {
      const current = instance("a", true);
      checker.leads(current, false);
      for (let time = 1; time <= times; time++) {
        loop.nowMs = LATER_MS * time;
        checker.asked(0, current.core.status.term - Number(!isLeader), "edge");
      }
    });

  it("may be wrong twice, and not again", () => {
    expect(accusing(2)).toEqual([]);
    expect(accusing(3)).toHaveLength(1);
  });

  it("is right about one that leads no more", () => {
    expect(accusing(9, false)).toEqual([]);
  });
});

describe("requests that are repeated", () => {
  const repeated = (hedge: number, faults = {}) =>
    reportsOf((checker) => checker.stormEnds({ first: 1_000, hedge, retry: 1 }), { faults });

  it("are accepted if they are few, or if replicas die", () => {
    expect(repeated(50)).toEqual([]);
    expect(repeated(500, { crash: 1_000 })).toEqual([]);
  });

  it("are refused if they are many", () => {
    expect(repeated(100)).toHaveLength(1);
  });
});
