// When an edge asks a relay, and what it does if the relay fails or is silent.

import { describe, expect, it } from "vitest";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import { AVOID_MS, CHOICE_MS, HANG_MS, SLOW_MS } from "../../../../worker/shards/client/relay-choice.ts";
import { CONGESTED_MS } from "../../../../worker/shards/client/relayed-requests.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { CROWDED_MS } from "../../../../worker/shards/crowded-shards.ts";
import { isUnderstood, RELAYS, type RelayReply } from "../../../../worker/shards/relay-protocol.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import { connectionLost, from } from "../fake-world.ts";
import { FREE, found, GRANTED, heldBy, KEY, MOVED, NEWER, TOPOLOGY } from "./relay-world.ts";
import { createEdge, relayed } from "./relayed-edge.ts";

const SYSTEM_KEY = systemKey("lock", "", "k");
const OVERLOADED = { status: "overloaded", retryAfterMs: 1 } as const;
const OF_OTHER_SHARD = { slot: TOPOLOGY.slots.indexOf(1), key: "other" };

describe("an edge", () => {
  it("calls the shard for a key that is not crowded, and for an early refresh", () => {
    const { read, fill, direct, asked } = createEdge();
    for (const start of [read, fill]) void start({ key: "cold" });
    void fill({ isEarly: true });
    expect(asked).toEqual([]);
    expect(direct.map(({ request }) => request.isolate)).toEqual(["edge", "edge", "edge"]);
  });

  it("relays the probe of a circuit if a replica has marked it, but not because it is late", async () => {
    const { read, direct, asked, clock, crowded, now } = createEdge();
    void read({ key: SYSTEM_KEY });
    await clock.pass(CONGESTED_MS);
    void read({ key: SYSTEM_KEY });
    expect([direct.map(({ request }) => request.isolate), asked]).toEqual([["edge", "edge"], []]);
    crowded.note([SYSTEM_KEY], now());
    void read({ key: SYSTEM_KEY });
    expect([direct.length, asked.length]).toEqual([2, 1]);
  });

  it("remembers the last mark for CROWDED_MS, and not for longer if the clock is set back", async () => {
    const { read, reply, clock, crowded, now } = createEdge();
    for (const isCrowded of [true, undefined] as const) {
      await clock.pass(CROWDED_MS - 1);
      void read();
      await reply({ result: found(1), isCrowded });
    }
    const marks = [0, 1, -2 * CROWDED_MS].map((ms) => crowded.has("strong", KEY.key, now() + ms));
    expect(marks).toEqual([true, false, false]);
  });

  it("sends one relay requests that it understands, each with the counts since the last", () => {
    const { read, fill, asked, counts, world } = createEdge();
    counts.unreported.note("other", true);
    void read({ level: "bounded", boundMs: 5, nearCache: { since: 1 }, isLocalOnly: undefined });
    world.random = 0.9;
    void fill({ level: "eventual", waitedMs: 1, owner: "token" });
    expect(asked.map(({ relay, request }) => [relay, isUnderstood(request)])).toEqual(Array(2).fill([0, true]));
    expect(asked.map(({ request }) => request)).toMatchObject([
      { read: { boundMs: 5, nearCache: { since: 1 } }, deadlineMs: times.deadlineMs, hitCounts: [{ hits: 1 }] },
      { fill: { holder: "me", owner: "token" }, deadlineMs: times.deadlineMs + 3_000, hitCounts: undefined },
    ]);
  });

  it.each([
    { result: found(1), next: 0 },
    { result: OVERLOADED, next: 0 },
    { result: TIMED_OUT, next: 1 },
  ])(
    "takes $result.status from a relay for the answer, leaves no timer, and then uses relay $next",
    async ({ result, next }) => {
      const { read, reply, direct, asked, clock } = createEdge();
      const reading = read();
      await reply({ result });
      expect([await reading, direct, clock.pending]).toEqual([relayed(result), [], 0]);
      void read();
      expect(asked.map(({ relay }) => relay)).toEqual([0, next]);
    },
  );

  it("leaves a relay whose answer that the shard is unavailable comes after the deadline", async () => {
    const { read, reply, asked, clock } = createEdge({ ...times, deadlineMs: 300 });
    void read();
    await clock.pass(400);
    await reply({ result: TIMED_OUT });
    void read();
    expect(asked.map(({ relay }) => relay)).toEqual([0, 1]);
  });

  it("chooses its relay again after CHOICE_MS", async () => {
    const { read, reply, asked, world, crowded, now } = createEdge();
    for (const skewMs of [0, CHOICE_MS - 1, CHOICE_MS]) {
      world.skewMs = skewMs;
      crowded.note([KEY.key], now());
      void read();
      await reply({ result: found(1) });
      world.random = 0.99;
    }
    expect(asked.map(({ relay }) => relay)).toEqual([0, 0, RELAYS - 1]);
  });

  it("learns a topology and a move from a relay, and accepts the answer of the new owner", async () => {
    const { read, reply, topology } = createEdge();
    const [reading, result] = [read(), { ...found(1), from: { ...from(0), shard: MOVED.shard } }];
    await reply({ result, topology: NEWER, moved: MOVED });
    expect([topology.view.epoch, topology.view.ownerOf(KEY.slot).shard]).toEqual([NEWER.epoch, MOVED.shard]);
    expect(await reading).toEqual(relayed(result));
  });

  it("race: drops the answer of a slot's former owner, of whose move the relay does not know", async () => {
    const { read, reply, topology, direct } = createEdge();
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
      const { fill, reply, direct, asked } = createEdge();
      void fill({ waitMs });
      await reply({ result: FREE });
      expect(direct).toEqual([]);
      await reply({ result: FREE });
      expect([asked.length, direct.length]).toEqual([asks, calls]);
    },
  );
});

describe("a relay that fails", () => {
  it.each<[string, RelayReply | Error]>([
    ["throws", connectionLost()],
    ["declines", {}],
  ])("race: and %s sends a fill direct with the same holder", async (_, failure) => {
    const { fill, read, clock, direct, asked, reply } = createEdge();
    const filling = fill({ waitMs: 200 });
    await clock.pass(100);
    await reply(failure);
    const request = { holder: "me", leaseMs: 9_000, waitMs: 100 };
    expect(direct).toMatchObject([{ request, deadlineMs: times.deadlineMs }]);
    direct[0]?.end(GRANTED);
    expect(await filling).toBe(GRANTED);
    void read();
    expect(asked.map(({ relay }) => relay)).toEqual([0, 1]);
  });

  it("is replaced only once for all its requests, and by any of the others", async () => {
    const chosen: number[] = [];
    for (let at = 0; at < RELAYS - 1; at++) {
      const { read, reply, asked, world } = createEdge();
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

describe("a silent relay", () => {
  it.each([0, -3_600_000])("sends nobody direct until the deadline, with the clock moved by %d ms", async (skewMs) => {
    const { read, clock, direct, asked, world } = createEdge();
    const [startedMs, reading] = [clock.nowMs, read()];
    world.skewMs = skewMs;
    expect(await clock.until(reading)).toBe(TIMED_OUT);
    expect([clock.nowMs - startedMs, direct, asked.length]).toEqual([times.deadlineMs, [], 2]);
  });

  it.each([0, 1])("is joined by a second one after the wait, and the answer of relay %d counts", async (at) => {
    const { fill, clock, asked, reply } = createEdge();
    const filling = fill();
    await clock.pass(3_500 - 1);
    expect(asked).toHaveLength(1);
    await clock.pass(1);
    const request = { fill: { holder: "me", waitMs: 0 }, deadlineMs: times.deadlineMs - 500 };
    expect(asked[1]).toMatchObject({ relay: 1, request });
    await reply({ result: GRANTED }, at);
    expect(await filling).toEqual(relayed(GRANTED));
  });

  it("race: has its lease released if the second relay has answered first", async () => {
    const { fill, clock, reply, offered } = createEdge();
    void fill({ waitMs: 0 });
    await clock.pass(SLOW_MS);
    await reply({ result: heldBy("other") }, 1);
    await reply({ result: GRANTED }, 0);
    expect(offered).toEqual([[1, relayed(heldBy("other"))]]);
  });

  it.each([0, 1])("race: and a second one end with the lease, although relay %d was refused first", async (at) => {
    const { fill, clock, reply } = createEdge();
    const filling = fill({ waitMs: 0 });
    await clock.pass(SLOW_MS);
    await reply({ result: OVERLOADED }, at);
    await reply({ result: GRANTED }, 1 - at);
    expect(await filling).toEqual(relayed(GRANTED));
  });

  it("race: does not keep a read from the shard if the second relay is dead", async () => {
    const { read, clock, direct, reply } = createEdge();
    void read();
    await clock.pass(SLOW_MS + 100);
    await reply(connectionLost(), 1);
    expect(direct).toMatchObject([{ deadlineMs: times.deadlineMs - SLOW_MS - 100 }]);
  });

  it("race: is left although each request ends before its timers run", () => {
    const { read, asked, world } = createEdge();
    for (world.skewMs of [0, SLOW_MS - 1, SLOW_MS]) void read();
    expect(asked.map(({ relay }) => relay)).toEqual([0, 0, 1]);
  });

  it("is not silent while it may hold a fill", () => {
    const { read, fill, asked, world } = createEdge();
    void fill({ waitMs: 3_000 });
    world.skewMs = 3_500 - 1;
    void read();
    expect(asked.map(({ relay }) => relay)).toEqual([0, 0]);
  });
});

describe("the relays of a shard", () => {
  /** Reads twice a second, without timers. Returns the times of the reads that have gone direct. */
  async function readFor(edge: ReturnType<typeof createEdge>, ms: number, after = async (_atMs: number) => {}) {
    const directMs: number[] = [];
    for (let atMs = 0; atMs < ms; atMs += 500, edge.world.skewMs += 500) {
      edge.crowded.note([KEY.key], edge.now());
      void edge.read();
      if (edge.direct.splice(0).length > 0) directMs.push(atMs);
      await after(atMs);
    }
    return directMs;
  }

  it("are avoided for AVOID_MS once they have all been silent for HANG_MS, and then get another HANG_MS", async () => {
    const directMs = await readFor(createEdge(), 2 * HANG_MS + AVOID_MS);
    expect([directMs[0], directMs.length]).toEqual([HANG_MS + 1_000, AVOID_MS / 500]);
  });

  it.each<RelayReply>([{ result: found(1) }, { result: OVERLOADED }, { result: TIMED_OUT }])(
    "are not avoided while one late reply with $result.status comes within each HANG_MS",
    async (reply) => {
      const edge = createEdge();
      const answerOne = async (atMs: number) => (atMs % 9_000 === 8_500 ? edge.reply(reply, -8) : undefined);
      expect(await readFor(edge, 4 * HANG_MS, answerOne)).toEqual([]);
    },
  );

  it("race: are not avoided for two short silences with a pause between them", async () => {
    const edge = createEdge();
    const before = await readFor(edge, 2_000);
    edge.world.skewMs += CROWDED_MS;
    expect([before, await readFor(edge, 2_000)]).toEqual([[], []]);
  });

  it("are also avoided by an isolate whose requests are further apart than HANG_MS", async () => {
    const edge = createEdge();
    const directMs = [];
    for (const _ of [1, 2, 3]) {
      directMs.push(await readFor(edge, 500));
      edge.world.skewMs += HANG_MS + 1_000;
    }
    expect(directMs).toEqual([[], [], [0]]);
  });

  it("are its own, and so is their silence", async () => {
    const edge = createEdge();
    expect(await readFor(edge, 2 * HANG_MS)).not.toEqual([]);
    edge.crowded.note([OF_OTHER_SHARD.key], edge.now());
    void edge.read(OF_OTHER_SHARD);
    expect([edge.asked[0], edge.asked.at(-1)]).toMatchObject([{ shard: 0 }, { shard: 1, relay: 0 }]);
  });
});

describe("a direct call", () => {
  const COLD = { ...KEY, key: "cold" };
  type Edge = ReturnType<typeof createEdge>;
  const batch = ({ requests, topology }: Edge, isolate: string | undefined) =>
    requests.batch(0, topology.view, [{ kind: "get", ...COLD }], { level: "eventual", isolate }, 100);
  const CALLS = [
    { kind: "read", level: "bounded", waitMs: 0, send: (edge: Edge) => edge.read({ ...COLD, level: "bounded" }) },
    { kind: "fill", level: "strong", waitMs: 3_000, send: (edge: Edge) => edge.fill({ ...COLD, waitMs: 3_000 }) },
    { kind: "small batch", level: "eventual", waitMs: 0, send: (edge: Edge) => batch(edge, "edge") },
  ];
  const relayedLevels = ({ requests }: Edge) =>
    (["strong", "bounded", "eventual"] as const).filter((level) => requests.isRelayed(level, COLD));

  it.each(CALLS)("that is a late $kind marks its key for $level, for CROWDED_MS", async ({ level, waitMs, send }) => {
    const edge = createEdge();
    void send(edge);
    const seen = [];
    for (const ms of [waitMs + CONGESTED_MS - 1, 1, CROWDED_MS]) {
      await edge.clock.pass(ms);
      seen.push(relayedLevels(edge));
    }
    expect(seen).toEqual([[], [level], []]);
  });

  it.each(CALLS)("that is a prompt $kind marks its key only if it is overloaded", async ({ level, send }) => {
    const seen = [];
    for (const result of [found(1), TIMED_OUT, OVERLOADED]) {
      const edge = createEdge();
      const sending = send(edge);
      edge.direct[0]?.end(result);
      await sending;
      seen.push([relayedLevels(edge), edge.clock.pending]);
    }
    expect(seen).toEqual([
      [[], 0],
      [[], 0],
      [[level], 0],
    ]);
  });

  it.each(CALLS)("race: that is a late $kind withdraws its mark if the shard had no queue", async (call) => {
    const seen = [];
    const unqueued = [found(1), { ...TIMED_OUT, isLost: true }, { status: "invalid" }];
    const queued = [{ ...found(1), busyHeldMs: 0 }, { ...found(1), hotHeldMs: 0 }, TIMED_OUT, OVERLOADED];
    for (const result of [...unqueued, ...queued]) {
      const edge = createEdge();
      const sending = call.send(edge);
      await edge.clock.pass(call.waitMs + CONGESTED_MS);
      edge.direct[0]?.end(result);
      await sending;
      seen.push(relayedLevels(edge).length);
    }
    expect(seen).toEqual([0, 0, 0, 1, 1, 1, 1]);
  });

  it("marks nothing if it is a batch whose keys cannot go to relays", () => {
    const edge = createEdge();
    void batch(edge, undefined);
    expect(edge.clock.started).toBe(0);
  });

  it("race: leaves a mark that an overloaded shard renews through the relay, and that a silent relay does not", async () => {
    const seen = [];
    for (const result of [OVERLOADED, undefined]) {
      const edge = createEdge();
      edge.crowded.noteCongestion("strong", COLD.key, edge.now());
      await edge.clock.pass(CROWDED_MS - 1);
      const reading = edge.read(COLD);
      if (result !== undefined) await edge.reply({ result });
      await edge.clock.until(reading);
      await edge.clock.pass(1);
      seen.push(relayedLevels(edge));
    }
    expect(seen).toEqual([["strong"], []]);
  });
});
