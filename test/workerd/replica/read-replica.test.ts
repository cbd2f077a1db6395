// A read replica as a real object: its first call creates it, and it deletes itself once nobody reads there.

import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { UNREAD_MS } from "../../../durable/object/idle-expiry.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { readReplicaIn } from "../../../routing/topology/read-replicas.ts";
import { put, readFrom, resetCluster, shardOf, stubOf, topologyView, until } from "./cluster.ts";

const KEY = "read/far-away";
const { shard } = shardOf(KEY);
const { name } = readReplicaIn("oc", { cluster: topologyView().topology.cluster, shard });

afterEach(resetCluster);

function read() {
  const request = { v: PROTOCOL_VERSION, to: name, epoch: 0, slot: slotOf(KEY), key: KEY, level: "eventual" } as const;
  // It refuses a read if its leader answers late, and an edge would then retry.
  return until(
    () => readFrom(name, request),
    ({ status }) => status === "ok",
  );
}

const entryOf = (value: string) => ({ value: new TextEncoder().encode(value) });

test("a read replica that no client has read for a day deletes its data, and begins anew with the next read", async () => {
  await put(KEY, "value");
  await read();
  const dueInMs = await until(
    () => runInDurableObject(stubOf(name), async (_, { storage }) => ((await storage.getAlarm()) ?? 0) - Date.now()),
    (ms) => ms > 0,
  );
  expect(dueInMs).toBeGreaterThan(UNREAD_MS);
  await runDurableObjectAlarm(stubOf(name)).catch(() => undefined);
  const keys = await until(
    () => runInDurableObject(stubOf(name), (_, { storage }) => [...storage.kv.list()].length).catch(() => -1),
    (count) => count >= 0,
  );
  expect(keys).toBe(0);
  expect(await read()).toMatchObject({ status: "ok", entry: entryOf("value") });
});
