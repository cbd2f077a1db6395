// A placement search over scripted objects: what it chooses, and its limits.

import { expect, test } from "vitest";
import type { ProbeRequest, ProbeTarget } from "../../../durable/wire/probe.ts";
import { chooseNewVoters, SEARCH_MS_MAX } from "../../../durable/wire/stubs/placement-search.ts";
import { publishChange } from "../../../durable/wire/stubs/topology-changes.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { SHARDS_MAX } from "../../../routing/topology/cluster-config.ts";
import { replicaName } from "../../../routing/topology/replica-name.ts";
import { buildTopology, type Topology } from "../../../routing/topology/topology.ts";
import { SeededRandom } from "../../support/random.ts";

const CODES = ["AMS", "CDG", "LHR", "LIS", "MAD", "MRS"];
const dataCentreOf = (name: string) => new SeededRandom(name).pick(CODES);

function oneShard(replicas: number, regions: readonly Region[] = ["weur"]): Topology {
  return buildTopology({ cluster: "test", shards: 1, replicas, regions });
}

/** `probeMs`: how far each probe advances the clock. */
function scripted(probeMs = 0) {
  const probed: string[] = [];
  const probe = async ({ name }: ProbeTarget, _: ProbeRequest) => {
    probed.push(name);
    return { startedMs: 0, endedMs: 10, colo: dataCentreOf(name) };
  };
  return { probed, probe, now: () => probed.length * probeMs };
}

test("the largest resize makes fewer calls than the free plan allows an invocation", async () => {
  const ports = scripted();
  await chooseNewVoters(ports, oneShard(5), SHARDS_MAX);
  expect(ports.probed.length).toBeLessThan(500);
});

test("a placement search whose time runs out has still chosen voters for every shard", async () => {
  const ports = scripted(SEARCH_MS_MAX / 60);
  expect(await chooseNewVoters(ports, oneShard(3), 16)).toHaveLength(45);
  expect(new Set(ports.probed).size).toBe(1 + 60);
});

test.each([
  ["a single voter", oneShard(1)],
  ["voters in different regions", oneShard(3, ["weur", "eeur", "enam"])],
])("no object is called for %s", async (_, topology) => {
  const ports = scripted();
  expect([await chooseNewVoters(ports, topology, 4), ports.probed]).toEqual([[], []]);
});

test("a resize publishes the chosen voters, unless it is urgent or refused", async () => {
  const resize = async (shards: number, isUrgent: boolean) => {
    const placementSearch = scripted();
    const ports = {
      read: async () => oneShard(3),
      publish: async (topology: Topology) => ({ status: "ok", topology }) as const,
      tell: async () => true,
      status: async () => undefined,
      placementSearch,
    };
    const reply = await publishChange(ports, { kind: "resize", shards }, 0, { isUrgent });
    const added = reply.status === "ok" ? reply.topology.shards.slice(1) : [];
    const names = added.map(({ shard, replicas }) =>
      replicas.map((one) => replicaName({ cluster: "test", shard, ...one })),
    );
    return {
      probes: placementSearch.probed.length,
      spread: names.map((voters) => new Set(voters.map(dataCentreOf)).size),
    };
  };
  expect((await resize(9, false)).spread).toEqual(Array(8).fill(3));
  expect([(await resize(9, true)).probes, (await resize(SHARDS_MAX + 1, false)).probes]).toEqual([0, 0]);
});
