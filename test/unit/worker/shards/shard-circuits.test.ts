// The edge refuses callers with a fallback only while a probe shows that their shard is down.

import { expect, test } from "vitest";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { PROBE_MS, ShardCircuits, SLOW_MS } from "../../../../worker/shards/client/shard-circuits.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import { CrowdedShards } from "../../../../worker/shards/crowded-shards.ts";
import { target } from "../../../simulation/transactions/requests.ts";
import { CLUSTER, createWorld, from, readOk, type ScriptedPort, stored } from "../fake-world.ts";

const OK = readOk(from(0));

/** Makes a slow read of shard 0. The reads of all other keys get the result of `onRead`. */
async function afterSlowRead(onRead: ScriptedPort["onRead"]) {
  const world = createWorld(buildTopology({ ...CLUSTER, shards: 2 }));
  const plain = createShardClient(world);
  const client = new ShardCircuits(plain, world).guard(plain, 1_750);
  const targets = [..."abcdefghijklmnop"].map((key) => target(key));
  const keyIn = (shard: number, at = 0) =>
    targets.filter(({ slot }) => world.topology.view.ownerOf(slot).shard === shard)[at] ?? expect.unreachable();
  const slow = keyIn(0, 1);
  world.port.onRead = (address, request) => (request.key === slow.key ? "silence" : onRead(address, request));
  void client.read({ ...slow, level: "strong" });
  await world.clock.pass(SLOW_MS + PROBE_MS);
  const status = async (level: "strong" | "eventual" = "strong") => {
    world.port.onRead = () => OK;
    return (await client.read({ ...keyIn(0), level })).status;
  };
  return { ...world, client, keyIn, status };
}

test("a slow key does not open the circuit", async () => {
  const { status } = await afterSlowRead(() => OK);
  expect(await status()).toBe("ok");
});

test("a probe without subrequests does not open the circuit", async () => {
  const { status } = await afterSlowRead(() => new Error("Too many subrequests."));
  expect(await status()).toBe("ok");
});

test("a silent shard is refused only at the level that has failed", async () => {
  const { status } = await afterSlowRead(() => "silence");
  expect([await status(), await status("eventual")]).toEqual(["unavailable", "ok"]);
});

test("race: a shard that has returned after the last probe serves the next call", async () => {
  const { clock, status } = await afterSlowRead(() => "silence");
  await clock.pass(7_000);
  expect(await status()).toBe("ok");
});

test("a batch still serves the keys of other shards", async () => {
  const { client, keyIn, port } = await afterSlowRead(() => "silence");
  const by = from(0, "leader", 1, 1, 1);
  port.onBatch = () => ({ status: "ok", items: [{ kind: "entry" }], level: "strong", clockMs: 0, from: by });
  const gets = [0, 1].map((shard) => ({ kind: "get", ...keyIn(shard) }) as const);
  const { items } = await client.batch(gets, { level: "strong" });
  expect(items).toMatchObject([{ status: "unavailable" }, { kind: "entry" }]);
});

test("race: a batch and a probe that wait for relays open only the circuit of the crowded shard", async () => {
  const relays = { ask: () => new Promise<never>(() => {}), isolate: () => "edge" };
  const world = { ...createWorld(buildTopology({ ...CLUSTER, shards: 2 })), crowded: new CrowdedShards(), relays };
  const targets = [..."abcdefghijklmnop"].map((key) => target(key));
  const keys = [0, 1].map(
    (shard) => targets.find(({ slot }) => world.topology.view.ownerOf(slot).shard === shard) ?? expect.unreachable(),
  );
  const by = from(0, "leader", 1, 1, 1);
  world.crowded.note(0, world.now());
  world.port.onRead = () => readOk(by);
  world.port.onBatch = () => ({ status: "ok", level: "strong", from: by, clockMs: 0, items: [{ kind: "entry" }] });
  const plain = createShardClient(world);
  const client = new ShardCircuits(plain, world).guard(plain, 1_750);
  void client.batch(
    keys.map((key) => ({ kind: "get", ...key })),
    { level: "strong" },
  );
  await world.clock.pass(SLOW_MS + PROBE_MS);
  const results = await Promise.all(keys.map((key) => client.read({ ...key, level: "strong" })));
  expect(results.map(({ status }) => status)).toEqual(["unavailable", "ok"]);
});

/** Opens the strong circuit of the only shard, whose reads get no answer. `send` makes a write, and returns its refusal. */
async function withSilentReads(isCrowded: boolean, kind: "write" | "batch") {
  const relays = { ask: () => new Promise<never>(() => {}), isolate: () => "edge" };
  const world = { ...createWorld(), crowded: new CrowdedShards(), relays };
  if (isCrowded) world.crowded.note(0, world.now());
  const plain = createShardClient(world);
  const client = new ShardCircuits(plain, world).guard(plain, 1_750);
  void client.read({ ...target("a"), level: "strong" });
  await world.clock.pass(SLOW_MS + PROBE_MS);
  const write = { kind: "delete", ...target("b") } as const;
  const send = async () =>
    kind === "write" ? client.write(write) : (await client.batch([write], { level: "strong" })).items[0];
  return { ...world, send };
}

const DOWN = { status: "unavailable", reason: "the shard has stopped answering" };

test.for(["write", "batch"] as const)("silent relays do not keep a %s from its shard", async (kind) => {
  const { port, send } = await withSilentReads(true, kind);
  const outcome = { kind: "stored", version: 1, created: true } as const;
  port.onWrite = () => stored(from(0));
  port.onBatch = () => ({
    status: "ok",
    level: "strong",
    from: from(0),
    clockMs: 0,
    items: [{ kind: "outcome", outcome }],
  });
  expect(await send()).toMatchObject({ outcome });
});

test.for(["write", "batch"] as const)(
  "a %s is refused if the probe was direct, or a write is slow too",
  async (kind) => {
    expect(await (await withSilentReads(false, kind)).send()).toMatchObject(DOWN);
    const { clock, port, send } = await withSilentReads(true, kind);
    port.onBatch = () => "silence";
    void send();
    await clock.pass(SLOW_MS + 1);
    expect(await send()).toMatchObject(DOWN);
  },
);

test("the probe of one slow read does not mark its shard", async () => {
  const { crowded, now } = await withSilentReads(false, "write");
  expect(crowded.has(0, now())).toBe(false);
});
