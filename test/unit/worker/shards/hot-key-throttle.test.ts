// When an edge holds back the calls for a hot key, on the scripted cluster.

import { expect, it } from "vitest";
import {
  FLOOD_MS,
  HOLD_MS_MAX,
  HOT_MEMORY_MS,
  HotKeyThrottle,
  IN_FLIGHT_MS_MAX,
  PAUSE_STEP_MS,
} from "../../../../worker/shards/call/hot-key-throttle.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import { overloaded } from "../../../simulation/call-errors.ts";
import { target } from "../../../simulation/transactions/requests.ts";
import { ManualClock } from "../../../support/manual-clock.ts";
import { createWorld, from, readOk } from "../fake-world.ts";

const BURST = 10;
const SLOW_MS = 700;

/** Reads the key `hot` once. The leader answers after `ms`. */
async function afterReply(ms: number, hotHeldMs: number | undefined) {
  const world = createWorld();
  const { clock, port } = world;
  const keptAlive: unknown[] = [];
  const health = { ping: async () => {}, background: (work: unknown) => keptAlive.push(work) };
  const client = createShardClient({ ...world, health, random: () => 0.5, options: { silenceMsMin: 2 * SLOW_MS } });
  const read = (key: string) => client.read({ ...target(key), level: "strong" });
  const reply = { ...readOk(from(0)), hotHeldMs };
  port.onRead = () => new Promise((resolve) => clock.after(ms, () => resolve(reply)));
  await clock.until(read("hot"));
  const sentOfBurst = async (key: string) => {
    port.calls.length = 0;
    for (let count = 0; count < BURST; count++) void read(key);
    await clock.pass(1);
    return port.calls.length;
  };
  return { ...world, read, sentOfBurst, keptAlive };
}

it.for([
  { why: "a hot key has met a queue", ms: SLOW_MS, heldMs: 0, sent: 1 },
  { why: "a hot key is served promptly", ms: 10, heldMs: 0, sent: BURST },
  { why: "a hot key has waited inside the replica", ms: SLOW_MS, heldMs: SLOW_MS, sent: BURST },
  { why: "an ordinary key has met a queue", ms: SLOW_MS, heldMs: undefined, sent: BURST },
])("sends $sent calls at once after $why", async ({ ms, heldMs, sent }) => {
  const { sentOfBurst } = await afterReply(ms, heldMs);
  expect(await sentOfBurst("hot")).toBe(sent);
  expect(await sentOfBurst("other")).toBe(BURST);
});

it("forgets a key that is no longer called hot", async () => {
  const { clock, sentOfBurst } = await afterReply(SLOW_MS, 0);
  await clock.pass(HOT_MEMORY_MS);
  expect(await sentOfBurst("hot")).toBe(BURST);
});

it("refuses no other key after the platform has shed a hot key's call", async () => {
  const { clock, port, read } = await afterReply(10, 0);
  port.onRead = (_, { key }) => (key === "hot" ? overloaded() : readOk(from(0)));
  expect(await clock.until(read("hot"))).toMatchObject({ status: "overloaded" });
  expect(await clock.until(read("other"))).toMatchObject({ status: "ok" });
});

it("keeps a throttled call alive, so that it frees its place even if its client disconnects", async () => {
  const { keptAlive, sentOfBurst } = await afterReply(SLOW_MS, 0);
  await sentOfBurst("hot");
  expect(keptAlive).toHaveLength(BURST);
});

it("repeats no call of a key that floods its shard", async () => {
  const { clock, port, read } = await afterReply(2 * FLOOD_MS, 0);
  port.calls.length = 0;
  port.onRead = () => Promise.reject(new Error("Network connection lost."));
  await clock.until(read("hot"));
  expect(port.calls.length).toBeLessThanOrEqual(3);
});

async function windowOfOne() {
  const clock = new ManualClock();
  const throttle = new HotKeyThrottle({ timers: clock, now: clock.now, random: () => 0.5 });
  const startedMs = clock.nowMs;
  await clock.pass(SLOW_MS);
  for (let reply = 0; reply < BURST; reply++) throttle.onReply("flow", startedMs, SLOW_MS);
  return { clock, throttle, enter: () => clock.until(throttle.windowOf("flow")?.enter()) };
}

it("pauses only after a second round of slow replies, and refuses at once during a long pause", async () => {
  const { clock, throttle, enter } = await windowOfOne();
  const { nowMs } = clock;
  (await enter())?.();
  for (let pauseMs = 0; pauseMs < HOLD_MS_MAX; pauseMs += PAUSE_STEP_MS) throttle.onReply("flow", nowMs, FLOOD_MS - 1);
  expect(await enter()).toBeUndefined();
  throttle.onReply("flow", nowMs, undefined);
  expect(await enter()).toBeDefined();
  expect(clock.nowMs).toBe(nowMs);
});

it("refuses no call after one long stall, but after the second round of a flood, even if a call is shed", async () => {
  const { clock, throttle, enter } = await windowOfOne();
  const startedMs = clock.nowMs;
  await clock.pass(FLOOD_MS);
  for (let reply = 0; reply < BURST; reply++) throttle.onReply("flow", startedMs, FLOOD_MS);
  const leave = await enter();
  expect(leave).toBeDefined();
  leave?.();
  throttle.onReply("flow", clock.nowMs, FLOOD_MS);
  expect(await enter()).toBeUndefined();
  throttle.windowOf("flow")?.onShed(clock.nowMs);
  expect(await enter()).toBeUndefined();
});

it("gives away the place of a call whose request has ended without notice", async () => {
  const { clock, enter } = await windowOfOne();
  const { nowMs } = clock;
  await enter();
  await clock.pass(IN_FLIGHT_MS_MAX - 100);
  expect(await enter()).toBeDefined();
  expect(clock.nowMs).toBe(nowMs + IN_FLIGHT_MS_MAX);
  expect(clock.pending).toBe(0);
});
