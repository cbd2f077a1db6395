// What operators see of the regions: the home and the read replicas, on real objects.

import { evictDurableObject, reset } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { readReplicaIn } from "../../../routing/topology/read-replicas.ts";
import { type RegionsView, regionsSchema } from "../../../worker/admin/admin-schemas.ts";
import { readFrom, shardOf, stubOf, topologyView, until } from "../replica/cluster.ts";
import { call, ignore, jsonOf } from "./edge.ts";

afterEach(async () => {
  await reset();
});

const KEY = "k";

async function regions(): Promise<RegionsView> {
  return regionsSchema.parse(await jsonOf(await call("GET", "/admin/v1/regions")));
}

test("a read replica is listed, active and hibernated, and looking for it creates none", async () => {
  await ignore(await call("PUT", `/v1/kv/${KEY}`, { body: "v" }));
  const { shard } = shardOf(KEY);
  const { name } = readReplicaIn("apac", { cluster: topologyView().topology.cluster, shard });
  await readFrom(name, { v: PROTOCOL_VERSION, to: name, epoch: 0, slot: slotOf(KEY), key: KEY, level: "eventual" });
  const listed = await until(regions, ({ readReplicas }) => readReplicas.length > 0);
  expect(listed).toMatchObject({ home: "weur", unanswered: [] });
  expect(listed.readReplicas).toMatchObject([{ region: "apac", shards: 1, lag: 0 }]);
  await evictDurableObject(stubOf(name));
  expect((await regions()).readReplicas).toMatchObject([{ region: "apac", shards: 1, lag: null }]);
});
