// Which process has which replica. Two replicas of a shard never share a machine, whatever their region.

import { describe, expect, test } from "vitest";
import type { Region } from "../../../routing/regions/region.ts";
import { machineOf, machinesIn } from "../../../tools/local/machines.ts";
import { bindingsOf, sitesOf } from "../../../tools/local/runtime/region-plans.ts";

const HOME: readonly Region[] = ["weur", "weur", "weur"];
const SPREAD: readonly Region[] = ["weur", "apac-ne", "enam"];

function workers(regions: readonly Region[], edges: readonly Region[], names: RegExp) {
  const bindings = bindingsOf(sitesOf("halo", regions, edges)).filter(({ binding }) => names.test(binding));
  return Object.fromEntries(bindings.map(({ binding, worker }) => [binding, worker]));
}

describe("the machines", () => {
  test("are one for each region, or one for each replica number of the only region", () => {
    expect(machinesIn(SPREAD)).toEqual(SPREAD);
    expect(machinesIn(HOME)).toEqual(["weur-0", "weur-1", "weur-2"]);
  });

  test("differ for the replicas of a shard", () => {
    const onHome = HOME.map((region, replica) => machineOf(machinesIn(HOME), { region, replica }));
    const onSpread = SPREAD.map((region, replica) => machineOf(machinesIn(SPREAD), { region, replica }));
    expect([onHome, onSpread]).toEqual([machinesIn(HOME), SPREAD]);
    expect(machineOf(machinesIn(HOME), { region: "weur", replica: 100 })).toBe("weur-0");
  });
});

describe("the bindings", () => {
  test("lead to the machine of a replica's number, and to the first one for numbers of read replicas", () => {
    expect(workers(HOME, ["weur"], /DIRECTORY|_WEUR/)).toEqual({
      HALO_DIRECTORY: "halo-edge",
      HALO_REPLICA_WEUR: "halo-region-weur-0",
      HALO_REPLICA_WEUR_0: "halo-region-weur-0",
      HALO_REPLICA_WEUR_1: "halo-region-weur-1",
      HALO_REPLICA_WEUR_2: "halo-region-weur-2",
      HALO_REPLICA_WEUR_3: "halo-region-weur-0",
      HALO_REPLICA_WEUR_4: "halo-region-weur-1",
    });
  });

  test("are one for each region of one machine, and lead to the edge of a region without any", () => {
    expect(workers(SPREAD, ["weur", "oc"], /DIRECTORY|_WEUR|_APAC_NE|_ENAM|_OC/)).toEqual({
      HALO_DIRECTORY: "halo-edge",
      HALO_REPLICA_WEUR: "halo-region-weur",
      HALO_REPLICA_APAC_NE: "halo-region-apac-ne",
      HALO_REPLICA_ENAM: "halo-region-enam",
      HALO_REPLICA_OC: "halo-edge-oc",
    });
  });

  test("lead to the machines for voters of a region without a process, and to the first edge for its standbys", () => {
    expect(workers(HOME, ["weur"], /_ENAM/)).toEqual({
      HALO_REPLICA_ENAM: "halo-edge",
      HALO_REPLICA_ENAM_0: "halo-region-weur-0",
      HALO_REPLICA_ENAM_1: "halo-region-weur-1",
      HALO_REPLICA_ENAM_2: "halo-region-weur-2",
      HALO_REPLICA_ENAM_3: "halo-region-weur-0",
      HALO_REPLICA_ENAM_4: "halo-region-weur-1",
    });
    const machines = [2, 100].map((replica) => machineOf(machinesIn(HOME), { region: "enam", replica }));
    expect(machines).toEqual(["weur-2", undefined]);
  });

  test("put the replicas of another home on different machines, even if its region has one machine or an edge", () => {
    expect(workers(SPREAD, ["weur", "oc"], /^HALO_OTHER_HOMES/)).toEqual({
      HALO_OTHER_HOMES_0: "halo-region-weur",
      HALO_OTHER_HOMES_1: "halo-region-apac-ne",
      HALO_OTHER_HOMES_2: "halo-region-enam",
      HALO_OTHER_HOMES_3: "halo-region-weur",
      HALO_OTHER_HOMES_4: "halo-region-apac-ne",
    });
  });
});
