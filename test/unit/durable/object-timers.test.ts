// On Cloudflare, an object's clock never passes its earliest pending timer. After a pause, nothing may be judged by the time
// from before the pause.

import { describe, expect, test } from "vitest";
import { withTimeout } from "../../../common/time/in-time.ts";
import { ObjectTimers } from "../../../common/time/object-timers.ts";
import type { ReplicaTimers } from "../../../common/time/port.ts";
import { HeldClock } from "../../../tools/platform/held-clock.ts";
import { ManualClock, settle } from "../../support/manual-clock.ts";
import { type Host, restarted, ShardGroup, textIn } from "./shard-group.ts";

const PAUSE_MS = 800;

/** An object with Cloudflare's clock. While it is paused, its timers do not fire, but the test can make calls. */
class PausableObject {
  readonly platform: HeldClock;
  readonly timers: ObjectTimers;
  readonly #machine: ReplicaTimers;
  #overdue: (() => void)[] | undefined;
  #isInTimer = false;

  constructor(machine: ReplicaTimers) {
    this.#machine = machine;
    this.platform = new HeldClock({
      now: () => machine.now(),
      after: (ms, run) => machine.after(ms, () => this.#fire(run)),
      event: () => this.#isInTimer,
    });
    this.timers = new ObjectTimers(this.platform);
  }

  pause(): void {
    this.#overdue = [];
  }

  /** Lets the overdue timers fire. */
  resume(): void {
    const overdue = this.#overdue ?? [];
    this.#overdue = undefined;
    for (const run of overdue) this.#machine.after(0, () => this.#fire(run));
  }

  #fire(run: () => void): void {
    if (this.#overdue !== undefined) return void this.#overdue.push(run);
    this.#isInTimer = true;
    run();
    this.#isInTimer = false;
  }
}

describe("the timers of an object", () => {
  function scene() {
    const clock = new ManualClock();
    const object = new PausableObject(clock);
    return { clock, object, timers: object.timers, startMs: clock.nowMs };
  }

  test("give a call the real time, although several overdue timers hold the platform's clock back", async () => {
    const { clock, object, timers, startMs } = scene();
    for (const ms of [30, 10, 20, 5_000]) timers.after(ms, () => {});
    object.pause();
    await clock.pass(PAUSE_MS);
    expect(object.platform.now()).toBe(startMs + 10);
    expect(timers.now()).toBe(startMs + PAUSE_MS);
  });

  test("run each overdue timer once, in order, after the code that has read the clock", async () => {
    const { clock, object, timers } = scene();
    const fired: number[] = [];
    for (const ms of [30, 10, 20, 5_000]) timers.after(ms, () => fired.push(ms));
    object.pause();
    await clock.pass(PAUSE_MS);
    timers.now();
    expect(fired).toEqual([]);
    await settle();
    expect(fired).toEqual([10, 20, 30]);
    object.resume();
    await clock.pass(5_000);
    expect([fired, object.platform.pending]).toEqual([[10, 20, 30, 5_000], 0]);
  });

  test("do not run an overdue timer that the call cancels", async () => {
    const { clock, object, timers } = scene();
    const fired: string[] = [];
    const cancel = timers.after(10, () => fired.push("timeout"));
    object.pause();
    await clock.pass(PAUSE_MS);
    timers.now();
    cancel();
    await settle();
    expect(fired).toEqual([]);
  });

  test("count a timeout that is set after a pause from the real time", async () => {
    const { clock, object, timers, startMs } = scene();
    timers.after(10, () => {});
    object.pause();
    await clock.pass(PAUSE_MS);
    const fired = new Promise((resolve) => timers.after(100, () => resolve(clock.nowMs)));
    object.resume();
    expect(await clock.until(fired)).toBe(startMs + PAUSE_MS + 100);
  });

  test("never show a timer's callback a time before the arrival of a call that waits for it", async () => {
    const { clock, object, timers, startMs } = scene();
    const seen = new Promise((resolve) => timers.after(10, () => resolve(timers.now())));
    object.pause();
    await clock.pass(PAUSE_MS);
    timers.noteArrival();
    object.resume();
    expect(await clock.until(seen)).toBe(startMs + PAUSE_MS);
  });

  test.each([
    [0, 1],
    [0.4, 1],
    [2.1, 3],
  ])("round a delay of %d ms up to %d, so that the clock moves on", async (ms, waitedMs) => {
    const { clock, timers, startMs } = scene();
    const seen = new Promise((resolve) => timers.after(ms, () => resolve(timers.now())));
    timers.now();
    expect(await clock.until(seen)).toBe(startMs + waitedMs);
  });

  test("abort a request that takes too long, and leave no timer behind one that does not", async () => {
    const { clock, object, timers, startMs } = scene();
    expect(await withTimeout(100, timers, async (signal) => signal.aborted)).toBe(false);
    expect(object.platform.pending).toBe(0);
    const aborted = (signal: AbortSignal) =>
      new Promise((resolve) => signal.addEventListener("abort", () => resolve(clock.nowMs)));
    expect(await clock.until(withTimeout(100, timers, aborted))).toBe(startMs + 100);
  });
});

describe("a replica that is called after a pause, before its overdue timers fire", () => {
  /** Restarts the host with Cloudflare's clock. Returns a function that pauses it, with a timer pending. */
  function onCloudflare(host: Host): () => PausableObject {
    const objects: PausableObject[] = [];
    host.wrapTimers = (machine) => {
      const object = new PausableObject(machine);
      objects.push(object);
      return object.timers;
    };
    restarted(host);
    const [object] = objects;
    if (object === undefined) throw new Error("the host has not started");
    return () => {
      object.timers.after(1, () => {});
      object.pause();
      host.group.network.fault(host.member, "silent");
      return object;
    };
  }

  async function scene(paused: number) {
    const group = new ShardGroup();
    const pause = onCloudflare(group.host(paused));
    const leader = await group.lead(0);
    await group.clock.until(leader.put("key", "first"));
    return { group, clock: group.clock, leader, pause };
  }

  /** Reconnects the host, makes the call, and only then lets the timers fire. */
  function callFirst<T>(host: Host, object: PausableObject, call: () => T | Promise<T>): Promise<T> {
    host.group.network.fault(host.member, undefined);
    const reply = call();
    object.resume();
    return host.group.clock.until(reply);
  }

  test("does not trust its lease as leader", async () => {
    const { group, clock, leader, pause } = await scene(0);
    expect(leader.read("key")).toMatchObject({ status: "ok" });
    const object = pause();
    const successor = await group.newLeader([group.host(1), group.host(2)]);
    expect(await clock.until(successor.put("key", "second"))).toMatchObject({ status: "ok" });
    expect(await callFirst(leader, object, () => leader.read("key"))).toMatchObject({ status: "not_leader" });
  });

  test("does not answer a bounded read with data from before the pause", async () => {
    const { group, clock, leader, pause } = await scene(1);
    const follower = group.host(1);
    const read = () => follower.read("key", "bounded", { boundMs: PAUSE_MS / 2 });
    expect(read()).toMatchObject({ status: "ok" });
    const object = pause();
    await clock.until(leader.put("key", "second"));
    await clock.pass(PAUSE_MS);
    expect(await callFirst(follower, object, read)).toMatchObject({ status: "not_leader" });
  });

  test.each([
    [0, "strong"],
    [1, "eventual"],
  ] as const)("does not show a value that has expired meanwhile (replica %d, %s)", async (number, level) => {
    const { group, clock, leader, pause } = await scene(number);
    const host = group.host(number);
    await clock.until(leader.put("key", "brief", { ttlMs: PAUSE_MS / 2 }));
    await clock.pass(10);
    const object = pause();
    await clock.pass(PAUSE_MS);
    expect(textIn(await callFirst(host, object, () => host.read("key", level)))).toBeUndefined();
  });

  test("gives a new value its whole lifetime", async () => {
    const { clock, leader, pause } = await scene(0);
    const object = pause();
    await clock.pass(PAUSE_MS);
    const expiresMs = clock.nowMs + 1_000;
    const reply = await callFirst(leader, object, () => leader.put("key", "brief", { ttlMs: 1_000 }));
    expect(reply).toMatchObject({ status: "ok", outcome: { expiresMs } });
  });

  test("does not take its data for fresh as read replica", async () => {
    const { group, clock, leader } = await scene(0);
    const reader = group.startReadReplica("oc");
    const pause = onCloudflare(reader);
    const read = () => reader.read("key", "bounded", { boundMs: PAUSE_MS / 2 });
    expect(textIn(await clock.until(read()))).toBe("first");
    expect(read()).toMatchObject({ status: "ok" });
    const object = pause();
    expect(await clock.until(leader.put("key", "second"))).toMatchObject({ status: "ok" });
    await clock.pass(PAUSE_MS);
    expect(textIn(await callFirst(reader, object, read))).toBe("second");
  });

  test("keeps the promise that it gives as follower for its whole length", async () => {
    const { group, clock, leader, pause } = await scene(1);
    const [follower, other] = [group.host(1), group.host(2)];
    const object = pause();
    await clock.pass(PAUSE_MS);
    group.network.fault(follower.member, undefined);
    group.network.fault(other.member, "silent");
    // The leader's lease now depends on this follower alone.
    expect(await clock.until(leader.put("key", "second"))).toMatchObject({ status: "ok" });
    object.resume();
    await clock.pass(0);
    const { term, lastIndex } = follower.replica.ping();
    const vote = { kind: "vote", v: 1, from: other.member, to: follower.member, transfer: false } as const;
    const replies = follower.replica.receive({ ...vote, term: term + 1, lastIndex, lastTerm: term });
    expect(replies).toMatchObject([{ kind: "vote_reply", granted: false }]);
  });
});
