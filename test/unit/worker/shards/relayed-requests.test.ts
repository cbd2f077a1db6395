// When an edge asks a relay, and what it does if the relay fails or is slow.

import { describe, expect, it } from "vitest";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import { CallCounts } from "../../../../worker/shards/call-counts.ts";
import {
  CHOICE_MS,
  PROBE_MS,
  RelayedRequests,
  SILENCE_MS,
  SLOW_MS,
} from "../../../../worker/shards/client/relayed-requests.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import type { ShardRequests } from "../../../../worker/shards/client/shard-requests.ts";
import { CROWDED_MS, CrowdedKeys } from "../../../../worker/shards/crowded-keys.ts";
import type { ClientRead, FillOptions } from "../../../../worker/shards/operations.ts";
import { isUnderstood, RELAYS, type RelayReply, type RelayRequest } from "../../../../worker/shards/relay-protocol.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import { connectionLost, createWorld, from } from "../fake-world.ts";
import {
  FREE,
  found,
  GRANTED,
  heldBy,
  KEY,
  MOVED,
  NEWER,
  type ShardCall,
  scriptedRequests,
  TOPOLOGY,
} from "./relay-world.ts";

const SYSTEM_KEY = systemKey("lock", "", "k");
const never = () => new Promise<never>(() => {});

/** An edge for which `KEY` is crowded. */
function setUp() {
  const { clock, topology } = createWorld(TOPOLOGY);
  const direct: ShardCall[] = [];
  const asked: { relay: number; request: RelayRequest; end(reply: RelayReply | Error): void }[] = [];
  const world = { skewMs: 0, random: 0, has: async (_relay: number, _id: string) => true };
  const [counts, crowded, now] = [new CallCounts(), new CrowdedKeys(), () => clock.nowMs + world.skewMs];
  const maybeInstall = (document: unknown) => topology.maybeInstall(document);
  const withDeadline = (deadlineMs: number) => scriptedRequests(direct, deadlineMs);
  /** The leases that the edge has offered for release, each with the result of its fill. */
  const offered: unknown[] = [];
  const releaseIfUnused = async (_: unknown, token: number, result: unknown) => offered.push([token, await result]);
  const requests = new RelayedRequests({
    direct: { ...scriptedRequests(direct), withDeadline, releaseIfUnused } as unknown as ShardRequests,
    relays: {
      ask: (relay, request) =>
        new Promise((resolve, reject) => {
          asked.push({ relay, request, end: (reply) => (reply instanceof Error ? reject(reply) : resolve(reply)) });
        }),
      has: (relay, id) => world.has(relay, id),
      isolate: () => "edge",
    },
    topology,
    context: { timers: clock, now, random: () => world.random, times, counts, crowded, maybeInstall },
  });
  crowded.note(KEY.key, now());
  return {
    ...{ clock, topology, direct, asked, offered, world, counts, crowded, now },
    read: (more: Partial<ClientRead> = {}) => requests.read({ ...KEY, level: "strong", ...more }),
    fill: (more: Partial<FillOptions> = {}) =>
      requests.fill({ ...KEY, leaseMs: 9_000, waitMs: 3_000, isEarly: false, holder: "me", ...more }, false),
    /** Answers a request to a relay. Default: the last. */
    reply: async (reply: RelayReply | Error, at = -1) => {
      asked.at(at)?.end(reply);
      await clock.pass(0);
    },
  };
}

describe("an edge", () => {
  it("calls the shard for a key that is not crowded, a system key and an early refresh", () => {
    const { read, fill, direct, asked, crowded, now, clock } = setUp();
    crowded.note(SYSTEM_KEY, now());
    for (const start of [read, fill]) void start({ key: "cold" });
    void read({ key: SYSTEM_KEY });
    void fill({ isEarly: true });
    expect([asked, clock.started]).toEqual([[], 0]);
    expect(direct.map(({ request }) => request.isolate)).toEqual(["edge", "edge", undefined, "edge"]);
  });

  it("remembers the last mark for CROWDED_MS, and not for longer if the clock is set back", async () => {
    const { read, reply, clock, crowded, now } = setUp();
    for (const isCrowded of [true, undefined] as const) {
      await clock.pass(CROWDED_MS - 1);
      void read();
      await reply({ result: found(1), isCrowded });
    }
    const marks = [0, 1, -2 * CROWDED_MS].map((ms) => crowded.has(KEY.key, now() + ms));
    expect(marks).toEqual([true, false, false]);
  });

  it("sends one relay requests that it understands, each with its own id and the counts since the last", () => {
    const { read, fill, asked, counts, world } = setUp();
    counts.unreported.note("other", true);
    void read({ level: "bounded", boundMs: 5, nearCache: { since: 1 }, isLocalOnly: undefined });
    world.random = 0.9;
    void fill({ level: "eventual", waitedMs: 1, owner: "token" });
    expect(asked.map(({ relay, request }) => [relay, isUnderstood(request)])).toEqual(Array(2).fill([0, true]));
    expect(asked.map(({ request }) => request)).toMatchObject([
      { read: { boundMs: 5, nearCache: { since: 1 } }, deadlineMs: times.deadlineMs, hitCounts: [{ hits: 1 }] },
      { fill: { holder: "me", owner: "token" }, deadlineMs: times.deadlineMs + 3_000, hitCounts: undefined },
    ]);
    expect(asked[0]?.request.id).not.toBe(asked[1]?.request.id);
  });

  it.each([found(1), TIMED_OUT, { status: "overloaded", retryAfterMs: 1 } as const])(
    "takes $status from a relay for the answer, keeps that relay, and leaves no timer",
    async (result) => {
      const { read, reply, direct, asked, clock } = setUp();
      const reading = read();
      await reply({ result });
      expect([await reading, direct, clock.pending]).toEqual([result, [], 0]);
      void read();
      expect(asked.map(({ relay }) => relay)).toEqual([0, 0]);
    },
  );

  it("chooses its relay again after CHOICE_MS", async () => {
    const { read, reply, asked, world, crowded, now } = setUp();
    for (const skewMs of [0, CHOICE_MS - 1, CHOICE_MS]) {
      world.skewMs = skewMs;
      crowded.note(KEY.key, now());
      void read();
      await reply({ result: found(1) });
      world.random = 0.99;
    }
    expect(asked.map(({ relay }) => relay)).toEqual([0, 0, RELAYS - 1]);
  });

  it("learns a topology and a move from a relay, and accepts the answer of the new owner", async () => {
    const { read, reply, topology } = setUp();
    const [reading, result] = [read(), { ...found(1), from: { ...from(0), shard: MOVED.shard } }];
    await reply({ result, topology: NEWER, moved: MOVED });
    expect([topology.view.epoch, topology.view.ownerOf(KEY.slot).shard]).toEqual([NEWER.epoch, MOVED.shard]);
    expect(await reading).toBe(result);
  });

  it("race: drops the answer of a slot's former owner, of whose move the relay does not know", async () => {
    const { read, reply, topology, direct } = setUp();
    const reading = read({ level: "eventual" });
    topology.maybeMove([MOVED]);
    await reply({ result: found(1) });
    direct[0]?.end(found(2));
    expect(await reading).toEqual(found(2));
  });

  it.each([
    [0, 2, 1],
    [1, 1, 0],
  ])(
    "whose fill waits %d ms, and is told that the lease is free, asks %d times, and makes %d direct calls",
    async (waitMs, asks, calls) => {
      const { fill, reply, direct, asked } = setUp();
      void fill({ waitMs });
      await reply({ result: FREE });
      expect(direct).toEqual([]);
      await reply({ result: FREE });
      expect([asked.length, direct.length]).toEqual([asks, calls]);
    },
  );
});

describe("a relay that fails", () => {
  const FAILURES: [string, RelayReply | Error | undefined, () => Promise<boolean>, number][] = [
    ["throws", connectionLost(), never, 100],
    ["declines", {}, never, 100],
    ["lacks the request", undefined, async () => false, SILENCE_MS + PROBE_MS],
    ["fails the probe", undefined, () => Promise.reject(connectionLost()), SILENCE_MS],
    ["is frozen", undefined, never, SILENCE_MS + PROBE_MS],
  ];

  it.each(FAILURES)("race: and %s sends a fill direct with the same holder", async (_, failure, has, afterMs) => {
    const { fill, read, clock, direct, asked, world, reply } = setUp();
    const filling = fill({ waitMs: 200 });
    world.has = async (relay, id) => (relay === 0 && id === asked[0]?.request.id ? has() : false);
    await clock.pass(afterMs - 1);
    expect(direct).toEqual([]);
    await clock.pass(1);
    if (failure !== undefined) await reply(failure);
    const [waitMs, deadlineMs] = [Math.max(0, 200 - afterMs), times.deadlineMs - Math.max(0, afterMs - 200)];
    expect(direct).toMatchObject([{ request: { holder: "me", leaseMs: 9_000, waitMs }, deadlineMs }]);
    direct[0]?.end(GRANTED);
    expect(await filling).toBe(GRANTED);
    void read();
    expect(asked.map(({ relay }) => relay)).toEqual([0, 1]);
  });

  it("by freezing delays a read no longer if the second relay is frozen too", async () => {
    const { read, clock, direct, asked, world } = setUp();
    world.has = never;
    void read();
    await clock.pass(SILENCE_MS + PROBE_MS);
    expect([asked.length, direct.length]).toEqual([2, 1]);
  });

  it("by freezing during a long wait is noticed before that wait ends", async () => {
    const { fill, clock, direct, world } = setUp();
    void fill({ waitMs: 4_000 });
    await clock.pass(1_500);
    world.has = never;
    await clock.when(() => direct.length > 0);
    expect(direct[0]?.request.waitMs).toBe(2_000 - PROBE_MS);
  });

  it("is replaced only once for all its requests, and by any of the others", async () => {
    const chosen: number[] = [];
    for (let at = 0; at < RELAYS - 1; at++) {
      const { read, reply, asked, world } = setUp();
      for (const _ of [1, 2]) void read();
      world.random = (at + 0.5) / (RELAYS - 1);
      await reply({}, 0);
      world.random = 0;
      await reply({}, 1);
      void read();
      chosen.push(asked[2]?.relay ?? 0);
    }
    expect(chosen).toEqual(Array.from({ length: RELAYS - 1 }, (_, at) => at + 1));
  });
});

describe("a slow relay that still has the request", () => {
  it.each([0, -3_600_000])("sends nobody direct until the deadline, with the clock moved by %d ms", async (skewMs) => {
    const { read, clock, direct, asked, world } = setUp();
    const [startedMs, reading] = [clock.nowMs, read()];
    world.skewMs = skewMs;
    expect(await clock.until(reading)).toBe(TIMED_OUT);
    expect([clock.nowMs - startedMs, direct, asked.length]).toEqual([times.deadlineMs, [], 2]);
  });

  it.each([0, 1])("is joined by a second one after the wait, and the answer of relay %d counts", async (at) => {
    const { fill, clock, asked, reply } = setUp();
    const filling = fill();
    await clock.pass(3_000 + SLOW_MS - 1);
    expect(asked).toHaveLength(1);
    await clock.pass(1);
    const request = { fill: { holder: "me", waitMs: 0 }, deadlineMs: times.deadlineMs - SLOW_MS };
    expect(asked[1]).toMatchObject({ relay: 1, request });
    await reply({ result: GRANTED }, at);
    expect(await filling).toBe(GRANTED);
  });

  it("race: has its lease released if the second relay has answered first", async () => {
    const { fill, clock, reply, offered } = setUp();
    void fill({ waitMs: 0 });
    await clock.pass(SLOW_MS);
    await reply({ result: heldBy("other") }, 1);
    await reply({ result: GRANTED }, 0);
    expect(offered).toEqual([[1, heldBy("other")]]);
  });

  it.each([0, 1])("race: and a second one end with the lease, although relay %d was refused first", async (at) => {
    const { fill, clock, reply } = setUp();
    const filling = fill({ waitMs: 0 });
    await clock.pass(SLOW_MS);
    await reply({ result: { status: "overloaded", retryAfterMs: 1 } }, at);
    await reply({ result: GRANTED }, 1 - at);
    expect(await filling).toBe(GRANTED);
  });

  it("keeps a read from the shard although the second relay fails", async () => {
    const { read, clock, direct, reply } = setUp();
    void read();
    await clock.pass(SLOW_MS);
    await reply(connectionLost(), 1);
    await clock.pass(1_000);
    expect(direct).toEqual([]);
    await reply({}, 0);
    expect(direct).toMatchObject([{ deadlineMs: times.deadlineMs - SLOW_MS - 1_000 }]);
  });

  it("race: has just answered when the probe arrives, and its reply counts although it comes second", async () => {
    const { read, clock, direct, reply, world } = setUp();
    world.has = async () => false;
    const reading = read();
    await clock.pass(SILENCE_MS + 100);
    await reply({ result: found(1) });
    expect([await reading, direct]).toEqual([found(1), []]);
  });

  it("race: answers while the probe is under way, and that answer counts", async () => {
    const { read, clock, direct, reply, world } = setUp();
    world.has = never;
    const reading = read();
    await clock.pass(SILENCE_MS + 1);
    await reply({ result: found(1) });
    expect([await reading, direct]).toEqual([found(1), []]);
  });
});
