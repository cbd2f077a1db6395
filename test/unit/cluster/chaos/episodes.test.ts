// The schedule of a chaos run depends only on the seed, is varied, and never has two faults on one machine at a time.

import { describe, expect, test } from "vitest";
import { isEdge, type Machine } from "../../../../tools/local/machines.ts";
import { FAULT_KINDS, type FaultKind, planEpisodes, routesOf } from "../../../chaos/episodes.ts";

const MACHINES = ["weur-0", "weur-1", "weur-2"] as const;
const EDGES = ["edge", "edge-enam"] as const;
const TEN_MINUTES_MS = 600_000;

describe("a schedule", () => {
  test("depends only on the seed", () => {
    expect(planEpisodes(7, TEN_MINUTES_MS, MACHINES)).toEqual(planEpisodes(7, TEN_MINUTES_MS, MACHINES));
    expect(planEpisodes(7, TEN_MINUTES_MS, MACHINES)).not.toEqual(planEpisodes(8, TEN_MINUTES_MS, MACHINES));
  });

  test("begins in the same way for short and long runs", () => {
    const short = planEpisodes(7, TEN_MINUTES_MS / 10, MACHINES);
    expect(planEpisodes(7, TEN_MINUTES_MS, MACHINES).slice(0, short.length)).toEqual(short);
  });

  test("has every kind of fault once before it repeats any", () => {
    for (let seed = 0; seed < 50; seed += 1) {
      const kinds = planEpisodes(seed, TEN_MINUTES_MS, MACHINES).flatMap(({ faults }) =>
        faults.map(({ kind }) => kind),
      );
      expect(new Set(kinds.slice(0, FAULT_KINDS.length))).toEqual(new Set(FAULT_KINDS));
    }
  });

  test("has at most one fault on a machine, and no second fault beside one that hits all", () => {
    for (let seed = 0; seed < 50; seed += 1) {
      for (const { faults } of planEpisodes(seed, TEN_MINUTES_MS, MACHINES)) {
        expect(new Set(faults.map(({ machine }) => machine)).size).toBe(faults.length);
        if (faults.some(({ kind }) => kind === "kill_all")) expect(faults).toHaveLength(1);
      }
    }
  });
});

describe("the routes of a fault", () => {
  const routes = (kind: FaultKind, other?: Machine) =>
    routesOf({ machine: "weur-0", afterMs: 0, forMs: 1, kind, other }, MACHINES, EDGES);

  test("are all routes of an isolated machine, in both directions", () => {
    expect(routes("isolate")).toEqual([
      ["weur-0", "weur-1"],
      ["weur-0", "weur-2"],
      ["weur-0", "edge"],
      ["weur-0", "edge-enam"],
      ["weur-1", "weur-0"],
      ["weur-2", "weur-0"],
      ["edge", "weur-0"],
      ["edge-enam", "weur-0"],
    ]);
  });

  test("lead away from a mute machine, and towards a deaf one", () => {
    expect(routes("mute").every(([from]) => from === "weur-0")).toBe(true);
    expect(routes("deafen").every(([, to]) => to === "weur-0")).toBe(true);
  });

  test("leave out the edges if a machine is cut off from its peers", () => {
    expect(routes("cut_from_peers").flat().filter(isEdge)).toEqual([]);
  });

  test("are the two routes between a cut pair", () => {
    expect(routes("cut_pair", "weur-2")).toEqual([
      ["weur-0", "weur-2"],
      ["weur-2", "weur-0"],
    ]);
  });
});
