// When an edge holds back the calls for a hot key, on the scripted cluster. The window of a hot key limits calls,
// of which concurrent reads make only a few. So most of these tests use the direct client, below the shared reads.

import { expect, it } from "vitest";
import { HOT_BACKLOG_MAX } from "../../../../worker/shards/call/call-rules.ts";
import {
  createDirectClient,
  createShardClient,
  type ShardClientDeps,
} from "../../../../worker/shards/client/shard-client.ts";
import { MEMORY_MS } from "../../../../worker/shards/limit/window.ts";
import type { ShardClient } from "../../../../worker/shards/operations.ts";
import { overloaded } from "../../../simulation/call-errors.ts";
import { target } from "../../../simulation/transactions/requests.ts";
import { createWorld, from, readOk } from "../fake-world.ts";

const BURST = 10;
const SLOW_MS = 700;

const directClient = (deps: ShardClientDeps): Pick<ShardClient, "read"> => createDirectClient(deps).requests;

/** Reads the key `hot` once. The leader answers after `ms`, and has answered an earlier read after `routeMs`. */
async function afterReply(ms: number, hotHeldMs: number | undefined, routeMs = 10, createClient = directClient) {
  const world = createWorld();
  const { clock, port } = world;
  const keptAlive: unknown[] = [];
  const health = { ping: async () => {}, background: (work: unknown) => keptAlive.push(work) };
  const client = createClient({ ...world, health, random: () => 0.5, options: { silenceMsMin: 2 * SLOW_MS } });
  const read = (key: string) => client.read({ ...target(key), level: "strong" });
  port.onRead = () => new Promise((resolve) => clock.after(routeMs, () => resolve(readOk(from(0)))));
  await clock.until(read("earlier"));
  const reply = { ...readOk(from(0)), hotHeldMs };
  port.onRead = () => new Promise((resolve) => clock.after(ms, () => resolve(reply)));
  await clock.until(read("hot"));
  const sentOfBurst = async (key: string) => {
    port.calls.length = 0;
    for (let count = 0; count < BURST; count++) void read(key);
    await clock.pass(1);
    return port.calls.length;
  };
  return { ...world, client, read, sentOfBurst, keptAlive };
}

it.for([
  { why: "a hot key has met a queue", ms: SLOW_MS, heldMs: 0, sent: 1 },
  { why: "a hot key is served promptly", ms: 10, heldMs: 0, sent: BURST },
  { why: "a hot key has waited inside the replica", ms: SLOW_MS, heldMs: SLOW_MS, sent: BURST },
  { why: "an ordinary key has met a queue", ms: SLOW_MS, heldMs: undefined, sent: BURST },
  { why: "a hot key has taken a route that was always slow", routeMs: 490, ms: 490, heldMs: 0, sent: BURST },
  { why: "a hot key has met a queue behind a slow route", routeMs: 490, ms: SLOW_MS, heldMs: 0, sent: 1 },
  { why: "the route of a hot key has become slow", ms: 490, heldMs: 0, sent: 1 },
  { why: "every call has taken longer than any route", routeMs: 710, ms: 710, heldMs: 0, sent: 1 },
])("sends $sent calls at once after $why", async ({ ms, heldMs, routeMs, sent }) => {
  const { sentOfBurst } = await afterReply(ms, heldMs, routeMs);
  expect(await sentOfBurst("hot")).toBe(sent);
  expect(await sentOfBurst("other")).toBe(BURST);
});

it("refuses none of a hot key's concurrent reads, which share the calls that its window lets through", async () => {
  const { clock, port, read } = await afterReply(SLOW_MS, 0, 10, createShardClient);
  port.calls.length = 0;
  const reads = Promise.all(Array.from({ length: 2 * HOT_BACKLOG_MAX }, () => read("hot")));
  await clock.pass(1);
  expect(port.calls).toHaveLength(1);
  expect(new Set((await clock.until(reads)).map(({ status }) => status))).toEqual(new Set(["ok"]));
});

it("race: leaves a follower that hangs after the queue of a hot key as quickly as ever", async () => {
  const { client, clock, port } = await afterReply(3_000, 0, 10, createShardClient);
  port.onRead = ({ replica }) => (replica === 1 ? "silence" : readOk(from(replica, replica ? "follower" : "leader")));
  const startedMs = clock.nowMs;
  for (const key of ["a", "b", "c"]) await clock.until(client.read({ ...target(key), level: "eventual" }));
  expect(port.asked("read")).toContain(1);
  expect(clock.nowMs - startedMs).toBeLessThan(200);
});

it("forgets a key that is no longer called hot", async () => {
  const { clock, sentOfBurst } = await afterReply(SLOW_MS, 0);
  await clock.pass(MEMORY_MS);
  expect(await sentOfBurst("hot")).toBe(BURST);
});

it("refuses no other key after the platform has shed a hot key's call", async () => {
  const { clock, port, read } = await afterReply(10, 0, 10, createShardClient);
  port.onRead = (_, { key }) => (key === "hot" ? overloaded() : readOk(from(0)));
  expect(await clock.until(read("hot"))).toMatchObject({ status: "overloaded" });
  expect(await clock.until(read("other"))).toMatchObject({ status: "ok" });
});

it("keeps a throttled call alive, so that it frees its place even if its client disconnects", async () => {
  const { keptAlive, sentOfBurst } = await afterReply(SLOW_MS, 0);
  await sentOfBurst("hot");
  expect(keptAlive).toHaveLength(BURST);
});

it("refuses a hot key's request at once if too many are waiting", async () => {
  const { read } = await afterReply(SLOW_MS, 0);
  for (let count = 0; count < HOT_BACKLOG_MAX; count++) void read("hot");
  expect(await read("hot")).toMatchObject({ status: "overloaded" });
});

it("refuses the requests for which the window has no room in time, and lets none time out", async () => {
  const { clock, read } = await afterReply(SLOW_MS, 0);
  const results = await clock.until(Promise.all(Array.from({ length: BURST }, () => read("hot"))));
  expect(new Set(results.map(({ status }) => status))).toEqual(new Set(["ok", "overloaded"]));
  expect(clock.pending).toBe(0);
});
