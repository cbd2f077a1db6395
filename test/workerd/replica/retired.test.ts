// A replaced replica deletes its data with the runtime's `deleteAll`, and keeps the records that it writes in that turn.

import { evictAllDurableObjects, reset, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterAll, expect, test } from "vitest";
import type { ReplicaObject } from "../../../durable/object/replica-object.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { createDirectoryClient } from "../../../durable/wire/stubs/directory-client.ts";
import { wakeSources } from "../../../durable/wire/stubs/topology-admin.ts";
import { slotOf } from "../../../routing/slots.ts";
import { changedTopology } from "../../../routing/topology/topology-change.ts";
import { healthCheck } from "../../../worker/health-check/health-check.ts";
import { healthCheckPorts } from "../../../worker/health-check/ports.ts";
import { read } from "../api/edge.ts";
import { put, readFrom, shardOf, stubOf, until } from "./cluster.ts";

const bindings = env as unknown as { readonly HALO_CLUSTER: string };
const directory = createDirectoryClient(env, bindings.HALO_CLUSTER);
/** What an object keeps that was wiped. */
const KEPT = ["format", "retired", "topology"];

afterAll(async () => {
  await reset();
});

/** Everything that the object stores. */
function stored(name: string): Promise<{ keys: readonly string[]; tables: readonly unknown[] }> {
  return runInDurableObject(stubOf(name), (_: ReplicaObject, state: DurableObjectState) => ({
    keys: [...state.storage.kv.list()].map(([key]) => key),
    tables: state.storage.sql
      .exec("SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE '\\_cf%' ESCAPE '\\'")
      .toArray()
      .map(({ name }) => name),
  }));
}

async function failureOf(call: Promise<unknown>): Promise<string> {
  return call.then((answer) => `answered ${JSON.stringify(answer)}`, String);
}

test("a replaced voter is wiped, and never starts again", async () => {
  const key = "retired/key";
  const { shard: number, replicas } = shardOf(key);
  const name = replicas[2]?.name ?? "";
  await put(key, "kept");
  const before = await directory.read();
  const changed = changedTopology(before, { kind: "replace_replica", shard: number, replica: 2, region: "weur" });
  if (!changed.ok) throw new Error(changed.problem);
  await directory.publish(changed.topology, before.epoch);

  await wakeSources(env, changed.topology, [number]);
  await until(
    () => healthCheck(healthCheckPorts(bindings, bindings.HALO_CLUSTER)).then(() => directory.read()),
    ({ shards }) => shards.every(({ former }) => former === undefined),
  );
  await evictAllDurableObjects();
  expect(await failureOf(stubOf(name).ping(name))).toMatch(/was removed/);
  const request = { v: PROTOCOL_VERSION, to: name, epoch: 0, slot: slotOf(key), key, level: "eventual" } as const;
  expect(await readFrom(name, request)).toMatchObject({ status: "wrong_owner" });
  expect(await stored(name)).toEqual({ keys: KEPT, tables: [] });
  expect(await read(key)).toBe("kept");
});
