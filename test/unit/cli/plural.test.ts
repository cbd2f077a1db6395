// Messages about one thing have a noun in the singular.

import { expect, test } from "vitest";
import { detailsOf } from "../../../cli/commands/status.ts";
import { checkCluster } from "../../../cli/doctor/cluster.ts";
import { plural } from "../../../common/plural.ts";
import type { ClusterView } from "../../../worker/admin/admin-schemas.ts";
import { clusterView, replicaView, shardView } from "./view.ts";

test("a number has its noun, in the plural unless it is 1", () => {
  expect([0, 1, 2_000].map((number) => plural(number, "shard"))).toEqual(["0 shards", "1 shard", "2,000 shards"]);
  expect([1, 2].map((number) => plural(number, "entry", "entries"))).toEqual(["1 entry", "2 entries"]);
});

/** What the commands say about one shard with one replica, one key and one slot to move. */
function textsOf(replica: Parameters<typeof replicaView>[0]): readonly string[] {
  const shards = [shardView({ keys: 1, replicas: [replicaView({ lag: 1_001, ...replica })] })];
  const moves: ClusterView["moves"] = { pending: [{ from: 0, to: 1, epoch: 5, slots: 1 }], cancelled: [] };
  const view = clusterView({ shards, moves });
  const cluster = { cluster: "halo", replicas: 3, regions: ["weur"], shards: 2 } as const;
  const placement = {
    HALO_HOME: [{ home: "weur", region: "weur" }],
    HALO_PLACEMENT: "home",
  } as const;
  const local = { cluster, placement, hasHealthCheck: true };
  const findings = { view, askedMs: 0, answeredMs: 0, healthCheck: { atMs: 0 }, local, localVersion: "0.1.0" };
  return [...detailsOf(view).flat(), ...checkCluster(findings).map(({ text }) => text)];
}

test("the commands say 1 shard, not 1 shards", () => {
  const texts = [...textsOf({}), ...textsOf({ role: "follower" }), ...textsOf({ role: "follower", quiesced: true })];
  expect(texts.filter((text) => /\b1 [a-z]+s\b|\bshards \d+( |$)/.test(text))).toEqual([]);
  expect(texts.join("\n")).toContain("1 shard");
});
