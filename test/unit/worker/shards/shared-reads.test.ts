import { describe, expect, it } from "vitest";
import { adopterOf } from "../../../../common/keys/fill-holder.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { TopologyView } from "../../../../routing/topology/topology-view.ts";
import { CallCounts } from "../../../../worker/shards/call-counts.ts";
import { Fills } from "../../../../worker/shards/client/fills.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { OVERLAPPING_READERS_MAX } from "../../../../worker/shards/client/shared-calls.ts";
import { SharedReads } from "../../../../worker/shards/client/shared-reads.ts";
import { OVERDUE_AFTER_MS_MIN } from "../../../../worker/shards/following.ts";
import type { ClientRead, FillOptions } from "../../../../worker/shards/operations.ts";
import { TIMED_OUT, TOPOLOGY_UNSTABLE } from "../../../../worker/shards/shard-answers.ts";
import { ManualClock } from "../../../support/manual-clock.ts";
import { CLUSTER } from "../fake-world.ts";

const KEY = { slot: 1, key: "k" };
const VALUE = new Uint8Array(10);
const OK = { status: "ok", from: { role: "leader" } };
const found = (version: number, more = {}) => ({
  ...OK,
  entry: { version, contentType: "text/plain", value: VALUE, ...more },
});
const GRANTED = { ...OK, fill: { state: "granted", token: 1 } };

function setUp() {
  const clock = new ManualClock();
  const calls: { readonly request: unknown; readonly resolve: (result: never) => void }[] = [];
  const send = (request: unknown) => new Promise<never>((resolve) => calls.push({ request, resolve }));
  const world = {
    view: new TopologyView(buildTopology(CLUSTER)),
    skewMs: 0,
    keptAlive: 0,
    pauseMs: 0,
    isRelayed: false,
  };
  const counts = new CallCounts();
  const context = { timers: clock, now: () => clock.nowMs + world.skewMs, times, background: () => world.keptAlive++ };
  const groupOf = () => ({ pauseMs: () => world.pauseMs });
  const requests = { read: send, batch: send, isRelayed: () => world.isRelayed };
  const shared = new SharedReads(requests, world, { ...context, counts, groupOf });
  const fills = new Fills({ fill: send }, { ...context, counts, alwaysAnswers: false });
  let holders = 0;
  /** Answers the oldest calls. */
  const answer = async (result: object, count = calls.length) => {
    for (const { resolve } of calls.splice(0, count)) resolve(result as never);
    await clock.pass(0);
  };
  return {
    ...{ clock, calls, counts, world, answer },
    read: (more: Partial<ClientRead> = {}) => shared.read({ ...KEY, level: "strong", ...more }),
    fill: (more: Partial<FillOptions> = {}) =>
      fills.fill({ ...KEY, leaseMs: 9_000, waitMs: 500, isEarly: false, holder: `${holders++}`, ...more }),
    batch: (bytesMax = 100) => shared.batch(0, world.view, [{ kind: "get", ...KEY }], { level: "strong" }, bytesMax),
  };
}

const many = <T>(count: number, start: () => Promise<T>) => Promise.all(Array.from({ length: count }, () => start()));
/** Starts so many readers that the next one has to wait. */
const crowd = (start: () => Promise<unknown>) => void many(OVERLAPPING_READERS_MAX, start);

describe("strong reads of one key", () => {
  it("overlap while they are few", () => {
    const { read, calls } = setUp();
    crowd(read);
    expect(calls).toHaveLength(OVERLAPPING_READERS_MAX);
  });

  it("end as overloaded if the platform has refused the calls of others until their deadline", async () => {
    const { read, answer, clock } = setUp();
    const reads = many(10, read);
    await clock.pass(10);
    for (const _ of [1, 2]) await answer({ status: "overloaded", isByPlatform: true });
    expect(new Set((await clock.until(reads)).map(({ status }) => status))).toEqual(new Set(["overloaded"]));
  });

  it("share one call if they begin during the pause of a window", async () => {
    const { read, calls, answer, clock, world } = setUp();
    world.pauseMs = 1_000;
    const first = read();
    await clock.pass(900);
    const second = read();
    await clock.pass(100);
    expect(calls).toHaveLength(1);
    await answer(found(1));
    expect([await first, await second]).toEqual([found(1), found(1)]);
  });

  it("do not pause for a window if the shard is crowded, because they go to a relay", () => {
    const { read, calls, world } = setUp();
    world.pauseMs = 1_000;
    world.isRelayed = true;
    void read();
    expect(calls).toHaveLength(1);
  });

  it("add no call while an overloaded replica answers slowly", async () => {
    const { read, calls, answer, clock } = setUp();
    for (const _ of [1, 2, 3]) {
      for (let at = 0; at < 20; at++) await Promise.race([read(), clock.pass(100)]);
      expect(calls).toHaveLength(1);
      await answer(found(1));
    }
  });

  it("share the next call, never one that has left, even within one millisecond", async () => {
    const { read, calls, answer, clock } = setUp();
    crowd(read);
    const early = many(50, read);
    await answer(found(1));
    const late = read();
    expect(calls).toHaveLength(1);
    await answer(found(2));
    await answer(found(3));
    expect([await early, await late, clock.pending]).toEqual([Array(50).fill(found(2)), found(3), 0]);
  });

  it.each<Partial<ClientRead>>([
    { key: "j" },
    { urgency: 0 },
    { balance: "p2c" },
    { maxStaleMs: 1 },
    { level: "eventual" },
  ])("do not hold up a read with %j", (other) => {
    const { read, calls } = setUp();
    crowd(read);
    void read(other);
    expect(calls.at(-1)?.request).toMatchObject(other);
  });

  it("ask for the value unless all of them have it, and get it only if they want it", async () => {
    const { read, calls, answer } = setUp();
    crowd(read);
    const all = [{ omitValue: true }, { omitValueOfVersions: [1, 2] }, { omitValueOfVersions: [1] }].map(read);
    await answer(found(1));
    expect(calls.map(({ request }) => request)).toEqual([{ ...KEY, level: "strong", omitValueOfVersions: [1] }]);
    await answer(found(2));
    expect(await Promise.all(all)).toEqual([undefined, undefined, VALUE].map((value) => found(2, { value })));
  });

  it("extend a sliding lifetime once, and all count for the hit ratio", async () => {
    const { read, answer, counts } = setUp();
    crowd(read);
    const all = many(3, read);
    await answer(found(1));
    await answer(found(1, { isAccessDue: true }));
    expect(await all).toEqual([found(1, { isAccessDue: true }), found(1), found(1)]);
    expect(counts.unreported.rows).toMatchObject([{ reads: 2, hits: 2 }]);
  });

  it("share an overload, but not the sender's lack of subrequests", async () => {
    const { read, answer } = setUp();
    crowd(read);
    const all = many(10, read);
    for (const status of ["ok", "full", "overloaded", "overloaded"]) await answer({ status });
    expect((await all).map(({ status }) => status)).toEqual(["full", ...Array(9).fill("overloaded")]);
  });

  it("replace a call that hangs by one other", async () => {
    const { read, calls, answer, clock } = setUp();
    crowd(read);
    void read();
    const others = many(20, read);
    await answer(found(1));
    calls.length = 0;
    await clock.pass(1.5 * OVERDUE_AFTER_MS_MIN);
    expect(calls).toHaveLength(1);
    await answer(found(2));
    expect(await others).toEqual(Array(20).fill(found(2)));
    void read();
    expect(calls).toHaveLength(1);
  });

  it("join no call that has left, and keep their deadline, if the clock is set back", async () => {
    const { read, answer, clock, world } = setUp();
    crowd(read);
    const waiting = many(2, read);
    world.skewMs = -3_600_000;
    const [later, startedMs] = [many(5, read), clock.nowMs];
    await answer(found(1), OVERLAPPING_READERS_MAX);
    expect([await clock.until(waiting), clock.nowMs - startedMs]).toEqual([[TIMED_OUT, TIMED_OUT], times.deadlineMs]);
    await answer(found(2));
    expect(await later).not.toContainEqual(found(1));
  });

  it("still use the answer of an overdue call", async () => {
    const { read, answer, clock } = setUp();
    crowd(read);
    void many(2, read);
    const last = read();
    await answer(found(1));
    await clock.pass(1.5 * OVERDUE_AFTER_MS_MIN);
    await answer(found(2), 1);
    expect(await last).toEqual(found(2));
  });

  it("each end at their own deadline in an outage, with few calls", async () => {
    const { read, calls, clock } = setUp();
    crowd(read);
    const ends: unknown[] = [];
    for (let at = 0; at < 100; at++) {
      const startedMs = clock.nowMs;
      void read().then((result) => ends.push([result, clock.nowMs - startedMs]));
      await clock.pass(31);
    }
    expect(calls.length).toBeLessThan(10);
    await clock.pass(times.deadlineMs);
    expect(ends).toEqual(Array(100).fill([TIMED_OUT, times.deadlineMs]));
    expect(calls.length).toBeLessThan(20);
  });
});

describe("fills of one key", () => {
  it("give the lease only to the sender, which is not kept alive, and then share the wait for its value", async () => {
    const { fill, calls, answer, clock, world } = setUp();
    crowd(fill);
    const all = many(20, fill);
    await answer(found(1));
    await clock.pass(30);
    await answer(GRANTED);
    expect(calls).toMatchObject([{ request: { waitMs: 470 } }]);
    await answer(found(2));
    expect([await all, world.keptAlive]).toEqual([
      [GRANTED, found(2), ...Array(18).fill({ ...found(2), isShared: true })],
      0,
    ]);
  });

  it("go alone for an early refresh", () => {
    const { fill, calls } = setUp();
    crowd(fill);
    void [fill(), fill({ isEarly: true })];
    expect(calls.slice(OVERLAPPING_READERS_MAX)).toMatchObject([{ request: { isEarly: true } }]);
  });
});

describe("fills of a key that another caller loads", () => {
  const HELD = { ...OK, fill: { state: "held", untilMs: 9, holder: "loader" } };
  const FREE = { ...OK, fill: { state: "free", untilMs: 9 } };

  /** Starts two fills, and returns once the first has sent a call that the second shares. */
  async function sharingCall(follower: Partial<FillOptions> = {}) {
    const edge = setUp();
    crowd(edge.fill);
    // After such slow calls, the next one does not count as hanging during its wait.
    await edge.clock.pass(500);
    const results = Promise.all([edge.fill({ holder: "sender" }), edge.fill({ holder: "follower", ...follower })]);
    await edge.answer(found(1));
    expect(edge.calls).toMatchObject([{ request: { holder: "sender" } }]);
    return { ...edge, results };
  }

  it("share the answer that the lease is still held once their wait is over", async () => {
    const { results, calls, clock, answer } = await sharingCall();
    await clock.pass(500);
    await answer(HELD);
    expect([await results, calls]).toEqual([[HELD, { ...HELD, isShared: true }], []]);
  });

  it("ask again for the rest of their wait if the shared call ends before it", async () => {
    const { results, calls, clock, answer } = await sharingCall();
    await clock.pass(200);
    await answer(HELD);
    expect(calls).toMatchObject([{ request: { holder: "follower", waitMs: 300 } }]);
    await answer(found(2));
    expect(await results).toEqual([HELD, found(2)]);
  });

  it("do not ask again if a leader that lets no caller wait has answered their own call", async () => {
    const { fill, calls, answer } = setUp();
    const result = fill({ waitMs: 30_000 });
    await answer(HELD);
    expect([await result, calls]).toEqual([HELD, []]);
  });

  it("count the time that they have waited before", () => {
    const { fill, calls } = setUp();
    void fill({ waitedMs: 200 });
    expect(calls).toMatchObject([{ request: { waitMs: 300 } }]);
  });

  it("race: do not use a value that the leader may have read before they began, if they are strong", async () => {
    const { fill, results, answer } = await sharingCall();
    const later = fill();
    await answer(found(2));
    await answer(found(3));
    expect([await results, await later]).toMatchObject([[found(2), found(2)], found(3)]);
  });

  it("each ask for the lease once it has ended without a value", async () => {
    const { results, calls, clock, answer } = await sharingCall();
    await clock.pass(200);
    await answer(FREE);
    expect(calls).toMatchObject(Array(2).fill({ request: { leaseMs: 9_000, waitMs: 300 } }));
    await answer(GRANTED, 1);
    await answer(found(2));
    expect(await results).toEqual(expect.arrayContaining([GRANTED, found(2)]));
  });

  it("race: do not outlast their wait in a later round, behind a call that has the whole wait before it", async () => {
    const { fill, calls, clock, answer } = setUp();
    const miss = { now: () => clock.nowMs, leftSinceMs: clock.nowMs, share: () => undefined };
    const result = fill({ holder: "first", miss });
    await clock.pass(400);
    void fill({ holder: "later", miss: { now: miss.now } });
    await answer(FREE, 1);
    await clock.pass(99);
    expect(calls).toMatchObject([{ request: { holder: "later", waitMs: 500 } }]);
    await clock.pass(1);
    expect(calls.slice(1)).toMatchObject([{ request: { holder: "first", waitMs: 0 } }]);
    await answer(HELD);
    expect(await result).toMatchObject(HELD);
  });

  it("keep their wait, however many calls of others end before it", async () => {
    const { fill, calls, answer } = setUp();
    void many(60, fill);
    const waitsMs = new Set<number>();
    while (calls.length > 0) {
      for (const { request } of calls) waitsMs.add((request as FillOptions).waitMs);
      await answer(HELD);
    }
    expect([...waitsMs]).toEqual([500]);
  });

  it("stop waiting after twelve rounds in which the lease has ended without a value", async () => {
    const { fill, calls, answer } = setUp();
    void fill();
    for (let round = 1; round <= 12; round++) {
      expect(calls).toMatchObject([{ request: { waitMs: 500 } }]);
      await answer(FREE);
    }
    expect(calls).toMatchObject([{ request: { waitMs: 0 } }]);
  });

  it.each(["loader", adopterOf("loader")])(
    "race: do not take the answer of a shared call that has waited for their own lease, as %s",
    async (holder) => {
      const { results, calls, clock, answer } = await sharingCall({ holder });
      await clock.pass(500);
      await answer(HELD);
      await clock.pass(1);
      expect(calls).toMatchObject([{ request: { leaseMs: 9_000, holder } }]);
      await answer(GRANTED);
      expect(await results).toEqual([HELD, GRANTED]);
    },
  );

  it("share an overload", async () => {
    const { results, answer } = await sharingCall();
    await answer({ status: "overloaded" });
    expect(await results).toEqual(Array(2).fill({ status: "overloaded" }));
  });
});

describe("batches of the same keys", () => {
  const whole = { status: "ok", items: [{ kind: "entry", entry: { contentType: "text/plain", value: VALUE } }] };
  const cut = { status: "ok", items: [{ kind: "left_out", size: VALUE.length }] };

  it.each([
    [[100, 50, 5], whole, cut],
    [[5, 6, 100], cut, whole],
  ])("with the limits %j share only a reply that suits their own", async (limits, first, second) => {
    const { batch, answer } = setUp();
    crowd(batch);
    const all = Promise.all(limits.map(batch));
    for (const reply of [whole, first, second]) await answer(reply);
    expect(await all).toEqual([first, first, second]);
  });

  it("are planned again if the topology has changed while they waited", async () => {
    const { batch, answer, world } = setUp();
    crowd(batch);
    const outdated = batch();
    world.view = {} as TopologyView;
    const current = batch();
    for (const reply of [whole, whole]) await answer(reply);
    expect([await outdated, await current]).toEqual([TOPOLOGY_UNSTABLE, whole]);
  });
});
