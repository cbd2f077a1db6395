// Incarnations: whatever a lost home has given or stored is older than anything of the new one.

import { expect, test } from "vitest";
import { startingTopology } from "../../../routing/topology/bootstrap-topology.ts";
import { firstEpochOf, INCARNATION_STRIDE, INCARNATIONS_MAX } from "../../../routing/topology/incarnation.ts";
import { recoveredTopology } from "../../../routing/topology/recovery.ts";
import { standbyRegionOf } from "../../../routing/topology/standby.ts";
import { buildTopology } from "../../../routing/topology/topology.ts";
import { changedTopology, successorProblem } from "../../../routing/topology/topology-change.ts";
import { parseTopology } from "../../../routing/topology/topology-parser.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";

const config = { cluster: "test", replicas: 3, regions: ["weur"], shards: 2 } as const;
const first = buildTopology(config);
const second = buildTopology({ ...config, regions: ["enam"], incarnation: 2 });
const namesIn = (topology: typeof first) =>
  new TopologyView(topology).shards.flatMap(({ replicas }) => replicas.map(({ name }) => name));

test("no object of an incarnation has the name of one of the last", () => {
  expect(namesIn(second).filter((name) => namesIn(first).includes(name))).toEqual([]);
});

test("an object of a lost home starts with the topology of the new incarnation, and one of the new home with its own", () => {
  const later = { ...second, epoch: second.epoch + 1 };
  expect(startingTopology({ ...first, epoch: 900 }, second)).toBe(second);
  expect(startingTopology(later, second)).toBe(later);
  expect(startingTopology({ ...later, cluster: "another" }, second)).toBe(second);
});

test("shards that were added to the lost home keep their slots in the new one", () => {
  const changed = changedTopology(first, { kind: "resize", shards: 3 });
  if (!changed.ok) throw new Error(changed.problem);
  const recovered = recoveredTopology(changed.topology, second, new Map());
  expect(parseTopology(recovered)).toMatchObject({ ok: true });
  expect(recovered.epoch).toBeGreaterThan(second.epoch);
  expect(recovered.slots).toEqual(changed.topology.slots);
  expect(new Set(recovered.shards.flatMap(({ replicas }) => replicas.map(({ region }) => region)))).toEqual(
    new Set(["enam"]),
  );
});

test("the last incarnation still has valid epochs, and positions of at most 15 digits", () => {
  expect(parseTopology(buildTopology({ ...config, incarnation: INCARNATIONS_MAX }))).toMatchObject({ ok: true });
  expect(firstEpochOf(INCARNATIONS_MAX)).toBeLessThan(999_999_999);
  expect(INCARNATIONS_MAX * INCARNATION_STRIDE).toBeLessThan(10 ** 15);
});

test("topology changes never reach the epochs of the next incarnation, and a recovery makes all epochs available again", () => {
  const late = { ...first, epoch: firstEpochOf(2) - 2 };
  expect(successorProblem(late, { ...late, epoch: late.epoch + 1 })).toContain("no epochs left");
  expect(recoveredTopology(late, second, new Map()).epoch).toBe(second.epoch + 2);
});

const at = (...regions: ("weur" | "eeur" | "enam" | "apac")[]) => regions.map((region) => ({ region }));

test.each([
  ["is in the region nearest to the home", "auto", at("weur", "weur", "weur"), "eeur"],
  ["is in the region of the setting", "oc", at("weur", "weur", "weur"), "oc"],
  ["is in the nearest region, if the home has moved to that of the setting", "enam", at("enam"), "wnam"],
  ["stays if one voter is placed next door", "auto", at("eeur", "weur", "weur"), "eeur"],
  ["does not exist if the setting says so", "off", at("weur"), undefined],
  ["does not exist if the replicas already live in several regions", "auto", at("weur", "enam", "apac"), undefined],
] as const)("the standby %s", (_, setting, replicas, region) => {
  expect(standbyRegionOf(setting, replicas)).toBe(region);
});
