// An edge and a shard whose replicas share one thread, as on a starved machine. Late answers must not cause so many
// further calls that the answers stay late.

import { expect, it, vi } from "vitest";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import { FINISHING_URGENCY, type ShardHeader } from "../../../../durable/wire/protocol.ts";
import { BACKLOG_MAX } from "../../../../worker/shards/call/call-rules.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS } from "../../../../worker/shards/client/shard-client.ts";
import { BYPASSING_MAX } from "../../../../worker/shards/group/shard-group.ts";
import { OVERDUE_MS, STALLED_SIZE } from "../../../../worker/shards/limit/window.ts";
import { target } from "../../../simulation/transactions/requests.ts";
import { createWorld, from, readOk } from "../fake-world.ts";

const { silenceMsMin } = SHARD_CLIENT_DEFAULTS;
const EVERY_MS = 10;
const PER_SECOND = 1_000 / EVERY_MS;

/** Each call takes `callMs` of the thread. Replica 0 leads, and never answers for keys that begin with `held`. */
function setUp(callMs: number) {
  const world = createWorld();
  const { clock, port } = world;
  const client = createShardClient(world);
  const latencies: number[] = [];
  let busyUntilMs = 0;
  const occupy = (ms: number) => {
    busyUntilMs = Math.max(busyUntilMs, clock.nowMs) + ms;
  };
  port.onRead = ({ replica }, { key }) => {
    if (key.startsWith("held") && replica === 0) return "silence";
    occupy(callMs);
    const reply = replica === 0 ? readOk(from(0)) : ({ status: "not_leader", leader: 0, term: 1 } as const);
    return new Promise((resolve) => clock.after(busyUntilMs - clock.nowMs, () => resolve(reply)));
  };
  let reads = 0;
  /** Each read has a key of its own, because reads of one key would share calls, and cause no overload. */
  const read = (prefix = "k") => client.read({ ...target(`${prefix}${reads++}`), level: "strong" });
  return {
    ...world,
    client,
    occupy,
    read,
    /** Sends strong reads. Returns the latencies of those that have succeeded meanwhile, earlier ones included. */
    async serve(seconds: number) {
      for (let sent = 0; sent < seconds * PER_SECOND; sent++) {
        const startedMs = clock.nowMs;
        void read().then(({ status }) => status === "ok" && latencies.push(clock.nowMs - startedMs));
        await clock.pass(EVERY_MS);
      }
      return latencies.splice(0);
    },
  };
}

it("recovers from a pause of the thread, with few extra calls", async () => {
  const { port, occupy, serve } = setUp(0.75 * EVERY_MS);
  await serve(1);
  occupy(2_000);
  await serve(12);
  const latencies = await serve(1);
  expect(latencies).toHaveLength(PER_SECOND);
  expect(Math.max(...latencies)).toBeLessThan(EVERY_MS);
  expect(port.asked("read").length).toBeLessThan(1.1 * 14 * PER_SECOND);
});

it("serves most of what the thread can do, at twice that load", async () => {
  const { serve } = setUp(2 * EVERY_MS);
  await serve(10);
  expect((await serve(4)).length).toBeGreaterThan(0.8 * 4 * (PER_SECOND / 2));
});

it("suspects no leader that is working through its queue", async () => {
  const { clock, port, read, serve } = setUp(EVERY_MS);
  await serve(0.1);
  for (let count = 0; count < (3 * silenceMsMin) / EVERY_MS; count++) void read();
  await clock.pass(3 * silenceMsMin);
  expect(port.checks).toEqual([]);
});

it("lets only one hedge and a few new calls look for a silent leader", async () => {
  const { clock, port, occupy, read } = setUp(1);
  const atFollowers = () => port.asked("read").filter((replica) => replica !== 0);
  occupy(OVERDUE_MS);
  for (let count = 0; count < 10 * STALLED_SIZE; count++) void read();
  await clock.pass(OVERDUE_MS / 2);
  expect(atFollowers()).toHaveLength(1);
  for (let count = 0; count < 10 * STALLED_SIZE; count++) void read();
  await clock.pass(OVERDUE_MS / 2 - 1);
  expect(atFollowers()).toHaveLength(2 * STALLED_SIZE);
});

it("holds no call back because others wait for a lock", async () => {
  const { port, read, serve } = setUp(1);
  void read("held");
  await serve((1.1 * OVERDUE_MS) / 1_000);
  port.calls.length = 0;
  for (let count = 0; count < 10 * STALLED_SIZE; count++) void read();
  expect(port.asked("read")).toHaveLength(10 * STALLED_SIZE);
});

it.for([
  { end: "late answers", pauseMs: 1.5 * OVERDUE_MS },
  { end: "failures", pauseMs: 6 * OVERDUE_MS },
])("holds no call back after a backlog has ended with $end", async ({ pauseMs }) => {
  const { clock, port, occupy, read } = setUp(1);
  const burst = () => Promise.all(Array.from({ length: 10 * STALLED_SIZE }, () => read()));
  occupy(pauseMs);
  void burst();
  await clock.pass(pauseMs + OVERDUE_MS);
  port.calls.length = 0;
  void burst();
  expect(port.asked("read")).toHaveLength(10 * STALLED_SIZE);
});

/** The leader's window is full of overdue calls. */
async function stalled() {
  const world = setUp(1);
  await world.serve(0.1);
  for (let count = 0; count < 2 * STALLED_SIZE; count++) void world.read("held");
  await world.clock.pass(1.5 * OVERDUE_MS);
  return world;
}

it("refuses a request at once if too many wait for the window", async () => {
  const { clock, read } = await stalled();
  const ended: string[] = [];
  for (let count = 0; count < BACKLOG_MAX; count++) void read("held").then(({ status }) => ended.push(status));
  await clock.pass(1);
  expect(ended).toEqual(Array(2 * STALLED_SIZE).fill("overloaded"));
});

it("limits the stores and the releases that bypass the window, and lets neither keep out the other or a part", async () => {
  const { client, port } = await stalled();
  port.onWrite = () => "silence";
  port.onPart = vi.fn(() => "silence" as const);
  const { slot, key } = target("k");
  const tokens = Array.from({ length: 2 * BYPASSING_MAX }, (_, at) => at + 1);
  for (const fillToken of tokens)
    void client.write({ kind: "put", slot, key, value: new Uint8Array(), contentType: "text/plain", fillToken });
  expect(port.asked("write")).toHaveLength(BYPASSING_MAX);
  for (const token of tokens) void client.write({ kind: "release_fill", slot, key, token });
  expect(port.asked("write")).toHaveLength(2 * BYPASSING_MAX);
  void client.part(slot, key, "upload", 1);
  expect(port.onPart).toHaveBeenCalledOnce();
});

it("sends a shedding leader only the requests that finish accepted work", async () => {
  const world = createWorld();
  const client = createShardClient(world);
  const urgencies: unknown[] = [];
  const refuse = (_: unknown, { urgency }: ShardHeader) => {
    urgencies.push(urgency);
    return { status: "overloaded", retryAfterMs: 60_000, shedFrom: 0 } as const;
  };
  world.port.onRead = () => readOk(from(0));
  world.port.onWrite = refuse;
  world.port.onPart = refuse;
  const sentFor = async (call: Promise<unknown>) => {
    await world.clock.until(call);
    return urgencies.splice(0);
  };
  const value = target("k");
  const lock = { ...value, key: systemKey("lock", "", "k") };
  await sentFor(client.read({ ...value, level: "strong" }));
  expect(await sentFor(client.write({ kind: "delete", ...value }, { urgency: 0 }))).toEqual([0]);
  expect(await sentFor(client.write({ kind: "delete", ...value }, { urgency: 0 }))).toEqual([]);
  expect(await sentFor(client.write({ kind: "delete", ...lock }))).toEqual([FINISHING_URGENCY]);
  expect(await sentFor(client.write({ kind: "release_fill", ...value, token: 1 }))).toEqual([FINISHING_URGENCY]);
  expect(await sentFor(client.part(value.slot, value.key, "upload", 1))).toEqual([FINISHING_URGENCY]);
});
