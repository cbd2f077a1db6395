// When an edge asks a relay, and what it does if the relay fails or is silent.

import { describe, expect, it } from "vitest";
import { UNCOUNTED } from "../../../../common/keys/count-label.ts";
import { systemKey } from "../../../../common/keys/keyspace.ts";
import { LATE_MS } from "../../../../worker/shards/call/call-rules.ts";
import {
  AVOID_MS,
  CHOICE_MS,
  GATHER_MS,
  HANG_MS,
  HEDGE_INTERVAL_MS,
  RelayChoice,
  SLOW_MS,
} from "../../../../worker/shards/client/relay-choice.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { CROWDED_MS, CrowdedShards } from "../../../../worker/shards/crowded-shards.ts";
import { isUnderstood, RELAYS, type RelayReply } from "../../../../worker/shards/relay-protocol.ts";
import { TIMED_OUT, TOPOLOGY_UNSTABLE } from "../../../../worker/shards/shard-answers.ts";
import { connectionLost, createWorld, from, shedByPlatform } from "../fake-world.ts";
import {
  batchOf,
  FREE,
  forEachKey,
  found,
  GRANTED,
  heldBy,
  itemOf,
  KEY,
  MISSING,
  MOVED,
  NEWER,
  OVERLOADED,
  TOPOLOGY,
} from "./relay-world.ts";
import { createEdge, GATHER_TOTAL_MS, type RelayAsked, relayed, replyTo, scriptedRelays } from "./relayed-edge.ts";

const SYSTEM_KEY = systemKey("lock", "", "k");
const OF_OTHER_SHARD = { slot: TOPOLOGY.slots.indexOf(1), key: "other" };

describe("an edge", () => {
  it("calls a shard that is not crowded, and any shard for an early refresh", async () => {
    const { read, fill, direct, relaysAsked } = createEdge();
    for (const start of [read, fill]) void start(OF_OTHER_SHARD);
    void fill({ isEarly: true });
    expect(await relaysAsked()).toEqual([]);
    expect(direct.map(({ request }) => request.isolate)).toEqual(["edge", "edge", "edge"]);
  });

  it.each([
    [{ level: "bounded", boundMs: 1_000 }, true],
    [{ level: "eventual" }, true],
    [{ level: "bounded", boundMs: 10 }, false],
    [{ level: "strong" }, false],
  ] as const)(
    "relays a hot key of a shard without a mark only if near caches serve it: %o",
    async (level, isRelayed) => {
      const { read, fill, direct, world, relaysAsked } = createEdge();
      world.hotFlow = `${level.level} ${OF_OTHER_SHARD.key}`;
      const [uncached, nearCache] = [{ ...OF_OTHER_SHARD, ...level }, { since: 0 }];
      void read({ ...uncached, nearCache });
      void fill(uncached);
      void read({ ...uncached, nearCache, key: "cold" });
      void read(uncached);
      expect([(await relaysAsked()).length, direct.length]).toEqual(isRelayed ? [2, 2] : [0, 4]);
    },
  );

  it.each([
    [true, true],
    [true, false],
    [false, true],
  ])("marks a key only if it is hot (%s), and popular at the relay (%s)", async (isHot, isPopular) => {
    const { read, asked, relaysAsked, crowded, now, world } = createEdge();
    const flow = `eventual ${KEY.key}`;
    if (isHot) world.hotFlow = flow;
    const reading = read({ level: "eventual" });
    await relaysAsked();
    const result = { ...forEachKey(found(1), 1), ...(isPopular && { isPopular }) } as RelayReply["result"];
    asked[0]?.end({ replies: [{ result }] });
    await reading;
    expect(crowded.hasFlow(flow, now())).toBe(isHot && isPopular);
  });

  it.each([
    ["answer", found(1), found(1)],
    ["failure", TIMED_OUT, OVERLOADED],
  ])("lets a relay's refusal wait for the %s of the direct call that has handed over", async (_, ended, expected) => {
    const { read, direct, reply, crowded, now } = createEdge();
    const reading = read(OF_OTHER_SHARD);
    crowded.note(1, now());
    expect(Object(direct[0]?.request).isHandedOver()).toBe(true);
    await reply({ result: OVERLOADED });
    direct[0]?.end(ended);
    expect(await reading).toEqual(expected);
  });

  it("relays the probe of a circuit if a replica has marked its shard, but not because of failures", async () => {
    const { read, direct, requests, relaysAsked, crowded, now } = createEdge();
    const probe = () => read({ ...OF_OTHER_SHARD, key: SYSTEM_KEY });
    const failed = probe();
    direct[0]?.end(TIMED_OUT);
    expect([await failed, requests.isRelayed(1, "strong")]).toEqual([TIMED_OUT, false]);
    crowded.noteFailure(1, "strong", now());
    void probe();
    expect([direct.map(({ request }) => request.isolate), await relaysAsked()]).toEqual([["edge", "edge"], []]);
    crowded.note(1, now());
    void probe();
    expect([await relaysAsked(), direct.length]).toEqual([[0], 2]);
  });

  it("remembers the last mark for CROWDED_MS, and not for longer if the clock is set back", async () => {
    const { read, reply, clock, crowded, now } = createEdge();
    for (const isCrowded of [true, undefined] as const) {
      await clock.pass(CROWDED_MS - GATHER_MS - 1);
      void read();
      const result = { ...found(1), isCrowded };
      await reply({ result });
    }
    expect([0, 1, -2 * CROWDED_MS].map((ms) => crowded.has(0, now() + ms))).toEqual([true, false, false]);
  });

  it("sends one relay calls that it understands, each with the counts since the last", async () => {
    const { read, fill, asked, counts, world, relaysAsked } = createEdge();
    counts.unreported.note("other", true);
    void read({ level: "bounded", boundMs: 5, nearCache: { since: 1 }, isLocalOnly: undefined });
    await relaysAsked();
    world.random = 0.9;
    void fill({ level: "eventual", waitedMs: 1, owner: "token" });
    expect(await relaysAsked()).toEqual([0, 0]);
    expect(asked.map(({ call }) => isUnderstood(call))).toEqual([true, true]);
    expect(asked.map(({ call }) => call.hitCounts)).toMatchObject([[{ hits: 1 }], undefined]);
    expect(asked.map(({ request }) => request)).toMatchObject([
      { read: { shard: 0, keys: [KEY], boundMs: 5, nearCache: { since: 1 } }, deadlineMs: times.deadlineMs },
      { fill: { holder: "me", owner: "token" }, deadlineMs: times.deadlineMs + 3_000 },
    ]);
  });

  it("sends the reads of all shards in one call, and collects a pending one with a further call", async () => {
    const { read, reply, asked, direct, crowded, now, relaysAsked } = createEdge();
    crowded.note(1, now());
    const [fast, slow] = [read(), read(OF_OTHER_SHARD)];
    await relaysAsked();
    asked[0]?.end({ replies: [{ result: batchOf(itemOf(found(1))) }, { isPending: true }] });
    expect(await fast).toEqual(relayed(found(1)));
    await reply({ result: found(2) });
    expect([await slow, direct]).toEqual([relayed(found(2)), []]);
    expect(asked[1]).toMatchObject({
      relay: 0,
      call: { requests: [{ ...asked[0]?.call.requests[1], isRepeated: true }] },
    });
  });

  it("lets each further read prolong the wait for others, up to a limit", async () => {
    const { read, clock, asked } = createEdge();
    for (let ms = 0; ms < 2 * GATHER_TOTAL_MS; ms++, await clock.pass(1)) void read();
    expect(asked.map(({ call }) => call.requests.length)).toEqual([GATHER_TOTAL_MS, GATHER_TOTAL_MS]);
  });

  it("race: numbers its requests differently from another client of its isolate", async () => {
    const serials = [0.25, 0.5].map(async (random) => {
      const { read, asked, world, relaysAsked } = createEdge();
      world.random = random;
      void read();
      await relaysAsked();
      return asked[0]?.request.serial;
    });
    expect(new Set(await Promise.all(serials)).size).toBe(2);
  });

  it("chooses among as many relays as one of them has found necessary, and says so", async () => {
    const { read, reply, asked, world, relaysAsked } = createEdge();
    void read();
    await reply({ result: found(1), width: 3 * RELAYS });
    world.random = 0.99;
    void read();
    expect(await relaysAsked()).toEqual([0, 3 * RELAYS - 1]);
    expect(asked.map(({ call }) => call.width)).toEqual([RELAYS, 3 * RELAYS]);
  });

  it.each([
    { result: found(1), next: 0 },
    { result: OVERLOADED, next: 0 },
    { result: TIMED_OUT, next: 1 },
  ])(
    "takes $result.status from a relay for the answer, leaves no timer, and then uses relay $next",
    async ({ result, next }) => {
      const { read, reply, direct, relaysAsked, clock } = createEdge();
      const reading = read();
      await reply({ result });
      expect([await reading, direct, clock.pending]).toEqual([relayed(result), [], 0]);
      void read();
      expect(await relaysAsked()).toEqual([0, next]);
    },
  );

  it("leaves a relay whose answer that the shard is unavailable comes after the deadline", async () => {
    const { read, reply, relaysAsked, clock } = createEdge({ ...times, deadlineMs: 300 });
    void read();
    await clock.pass(400);
    await reply({ result: TIMED_OUT });
    void read();
    expect(await relaysAsked()).toEqual([0, 1]);
  });

  it("chooses its relay again after CHOICE_MS", async () => {
    const { read, reply, asked, world, crowded, now } = createEdge();
    const startedMs = now();
    for (const passedMs of [0, CHOICE_MS - 1, CHOICE_MS]) {
      world.skewMs += startedMs + passedMs - now();
      crowded.note(0, now());
      void read();
      await reply({ result: found(1) });
      world.random = 0.99;
    }
    expect(asked.map(({ relay }) => relay)).toEqual([0, 0, RELAYS - 1]);
  });

  it("learns a topology and a move from a relay, and follows the key to its new owner", async () => {
    const { read, reply, asked, topology, crowded, now } = createEdge();
    crowded.note(MOVED.shard, now());
    const [reading, result] = [read(), { ...found(1), from: { ...from(0), shard: MOVED.shard } }];
    await reply({ topology: NEWER, moved: [MOVED] });
    expect([topology.view.epoch, topology.view.ownerOf(KEY.slot).shard]).toEqual([NEWER.epoch, MOVED.shard]);
    await reply({ result });
    expect(await reading).toEqual(relayed(result));
    // The change of the owners was no fault of the relay.
    expect(asked[1]).toMatchObject({ relay: 0, request: { epoch: NEWER.epoch, read: { shard: MOVED.shard } } });
  });

  it("race: names the new owner of a slot, of whose move the relay may not know", async () => {
    const { read, asked, topology, crowded, now, relaysAsked } = createEdge();
    crowded.note(MOVED.shard, now());
    topology.maybeMove([MOVED]);
    void read({ level: "eventual" });
    await relaysAsked();
    expect(asked).toMatchObject([{ request: { read: { shard: MOVED.shard } } }]);
  });

  it("race: drops a former owner's answer to a fill, which names no shard", async () => {
    const { fill, reply, topology, direct } = createEdge();
    const filling = fill();
    topology.maybeMove([MOVED]);
    await reply({ result: found(1) });
    direct[0]?.end(found(2));
    expect(await filling).toEqual(found(2));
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
      if (asked.length > 1) await reply({ result: FREE });
      expect([asked.length, direct.length]).toEqual([asks, calls]);
    },
  );
});

describe("a fill that expects a value", () => {
  it("is a strong read first, and counts once if that finds a fresh value", async () => {
    const { fill, reply, asked, counts } = createEdge();
    const filling = fill({ urgency: 5 }, false);
    await reply({ result: found(1) });
    expect(await filling).toEqual(relayed(found(1)));
    expect(asked).toMatchObject([{ request: { read: { level: "strong", urgency: 5, countLabel: UNCOUNTED } } }]);
    expect(counts.unreported.rows).toMatchObject([{ reads: 1, hits: 1 }]);
  });

  it.each([
    ["no value", MISSING],
    ["a stale value", found(1, { stale: "revalidate" })],
  ])("asks for the lease if that read finds %s", async (_, result) => {
    const { fill, reply, asked, counts } = createEdge();
    const filling = fill({}, false);
    await reply({ result });
    await reply({ result: GRANTED });
    expect(asked[1]).toMatchObject({ request: { fill: { holder: "me" } }, call: { hitCounts: undefined } });
    expect([await filling, counts.unreported.rows]).toEqual([relayed(GRANTED), []]);
  });

  it("ends with the refusal of that read", async () => {
    const { fill, reply, asked, direct } = createEdge();
    const filling = fill({}, false);
    await reply({ result: OVERLOADED });
    expect([await filling, asked.length, direct]).toEqual([OVERLOADED, 1, []]);
  });
});

describe("a relay that fails", () => {
  it("race: by declining a whole call, as another release does, sends each of its reads direct", async () => {
    const { read, clock, direct, asked, relaysAsked } = createEdge();
    for (const key of ["a", "b"]) void read({ key });
    await relaysAsked();
    asked[0]?.end({});
    await clock.pass(0);
    const deadlineMs = times.deadlineMs - GATHER_TOTAL_MS;
    expect(direct).toMatchObject(["a", "b"].map((key) => ({ request: { key }, deadlineMs })));
  });

  it("because the platform sheds its calls is left, and no read goes to the shard", async () => {
    const { read, reply, direct, relaysAsked } = createEdge();
    const reading = read();
    await reply(shedByPlatform());
    void read();
    expect([await reading, await relaysAsked(), direct]).toEqual([OVERLOADED, [0, 1], []]);
  });

  it.each<[string, RelayReply | Error]>([
    ["throws", connectionLost()],
    ["declines", {}],
  ])("race: and %s sends a fill direct with the same holder", async (_, failure) => {
    const { fill, read, clock, direct, relaysAsked, reply } = createEdge();
    const filling = fill({ waitMs: 200 });
    await clock.pass(100);
    await reply(failure);
    const request = { holder: "me", leaseMs: 9_000, waitMs: 100 };
    expect(direct).toMatchObject([{ request, deadlineMs: times.deadlineMs }]);
    direct[0]?.end(GRANTED);
    expect(await filling).toBe(GRANTED);
    void read();
    expect(await relaysAsked()).toEqual([0, 1]);
  });

  it("is replaced only once for all its requests, and by any of the others", async () => {
    const chosen: number[] = [];
    for (let at = 0; at < RELAYS - 1; at++) {
      const { fill, reply, asked, world } = createEdge();
      for (const _ of [1, 2]) void fill();
      world.random = (at + 0.5) / (RELAYS - 1);
      await reply({}, 0);
      world.random = 0;
      await reply({}, 1);
      void fill();
      await reply({ result: GRANTED }, 2);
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
    const request = { fill: { holder: "me", waitMs: 0 }, isRepeated: true, deadlineMs: times.deadlineMs - 500 };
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

  it("race: is left although each request ends before its timers run", async () => {
    const { fill, world, relaysAsked } = createEdge();
    for (world.skewMs of [0, SLOW_MS - 1, SLOW_MS]) void fill({ waitMs: 0 });
    expect(await relaysAsked()).toEqual([0, 0, 1]);
  });

  it("is not silent while it may hold a fill", async () => {
    const { read, fill, world, relaysAsked } = createEdge();
    void fill({ waitMs: 3_000 });
    world.skewMs = 3_500 - 1;
    void read();
    expect(await relaysAsked()).toEqual([0, 0]);
  });

  it("does not make every read ask a second relay, because the shard may be the slow one", async () => {
    const { read, clock, asked } = createEdge();
    for (const key of ["first", "second"]) {
      void read({ key });
      await clock.pass(100);
    }
    const repeated = () =>
      asked.filter(({ request }) => request.isRepeated).map(({ request }) => request.read?.keys[0]?.key);
    await clock.pass(HEDGE_INTERVAL_MS);
    expect(repeated()).toEqual(["first"]);
    await clock.pass(SLOW_MS);
    expect(repeated()).toEqual(["first", "second"]);
  });
});

describe("the right to ask a second relay", () => {
  it.each([
    ["the reads of the same call", GATHER_TOTAL_MS, 1_000, true],
    ["a later read", GATHER_TOTAL_MS + 1, 1_000 + HEDGE_INTERVAL_MS - 1, false],
    ["a later read after HEDGE_INTERVAL_MS", GATHER_TOTAL_MS + 1, 1_000 + HEDGE_INTERVAL_MS, true],
    ["a read after the clock was set back", -3_601_000, -3_600_000, true],
  ])("that one read has claimed is open to %s, sent at %d and late at %d: %s", (_, sentMs, nowMs, expected) => {
    const choice = new RelayChoice(() => 0);
    expect([choice.claimHedge(0, 0, 1_000), choice.claimHedge(0, sentMs, nowMs)]).toEqual([true, expected]);
  });

  it.each([
    ["another relay has answered a later request in time", 1, 101, 10, true],
    ["another relay has answered it slowly", 1, 101, SLOW_MS, false],
    ["another relay has answered an earlier request", 1, 99, 10, false],
    ["the same relay has answered a later request", 0, 101, 10, false],
  ])("if %s (relay %d, sent at %d, in %d ms), is open at once: %s", (_, relay, sentMs, tookMs, expected) => {
    const choice = new RelayChoice(() => 0);
    choice.claimHedge(0, 0, 1_000);
    choice.noteAnswer(relay, sentMs, sentMs + tookMs);
    expect(choice.claimHedge(0, 100, 1_100)).toBe(expected);
  });
});

describe("the relays of a region", () => {
  /** Fills twice a second, without timers. Returns the times of the fills that have gone direct. */
  async function fillFor(edge: ReturnType<typeof createEdge>, ms: number, after = async (_atMs: number) => {}) {
    const directMs: number[] = [];
    for (let atMs = 0; atMs < ms; atMs += 500, edge.world.skewMs += 500) {
      edge.crowded.note(0, edge.now());
      void edge.fill({ waitMs: 0 });
      if (edge.direct.splice(0).length > 0) directMs.push(atMs);
      await after(atMs);
    }
    return directMs;
  }

  it("are avoided for AVOID_MS once they have all been silent for HANG_MS, and then get another HANG_MS", async () => {
    const directMs = await fillFor(createEdge(), 2 * HANG_MS + AVOID_MS);
    expect([directMs[0], directMs.length]).toEqual([HANG_MS + 1_000, AVOID_MS / 500]);
  });

  it.each<RelayReply>([{ result: found(1) }, { result: OVERLOADED }, { result: TIMED_OUT }])(
    "are not avoided while one late reply with $result.status comes within each HANG_MS",
    async (reply) => {
      const edge = createEdge();
      const answerOne = async (atMs: number) => (atMs % 9_000 === 8_500 ? edge.reply(reply, -8) : undefined);
      expect(await fillFor(edge, 4 * HANG_MS, answerOne)).toEqual([]);
    },
  );

  it("race: are not avoided for two short silences with a pause between them", async () => {
    const edge = createEdge();
    const before = await fillFor(edge, 2_000);
    edge.world.skewMs += CROWDED_MS;
    expect([before, await fillFor(edge, 2_000)]).toEqual([[], []]);
  });

  it("are also avoided by an isolate whose requests are further apart than HANG_MS", async () => {
    const edge = createEdge();
    const directMs = [];
    for (const _ of [1, 2, 3]) {
      directMs.push(await fillFor(edge, 500));
      edge.world.skewMs += HANG_MS + 1_000;
    }
    expect(directMs).toEqual([[], [], [0]]);
  });

  it("serve all shards, so their silence sends the reads of each one direct", async () => {
    const edge = createEdge();
    expect(await fillFor(edge, 2 * HANG_MS)).not.toEqual([]);
    edge.crowded.note(1, edge.now());
    void edge.read(OF_OTHER_SHARD);
    expect(edge.direct).toMatchObject([{ request: OF_OTHER_SHARD }]);
  });
});

type Edge = ReturnType<typeof createEdge>;
const CALLS = [
  { kind: "read", level: "bounded", send: (edge: Edge) => edge.read({ ...OF_OTHER_SHARD, level: "bounded" }) },
  {
    kind: "batch",
    level: "eventual",
    send: ({ requests, topology }: Edge) =>
      requests.batch(1, topology.view, [{ kind: "get", ...OF_OTHER_SHARD }], { level: "eventual" }, 100),
  },
  { kind: "fill", level: "strong", send: (edge: Edge) => edge.fill(OF_OTHER_SHARD) },
];

describe.each(CALLS)("a direct $kind", ({ level, send }) => {
  const relayedLevels = ({ requests }: Edge) =>
    (["strong", "bounded", "eventual"] as const).filter((one) => requests.isRelayed(1, one));

  it.each<[string, object, boolean]>([
    ["an answer", found(1), false],
    ["invalid", { status: "invalid" }, false],
    ["lost storage", { ...TIMED_OUT, isLost: true }, false],
    ["an unstable topology", TOPOLOGY_UNSTABLE, false],
    ["no answer", TIMED_OUT, true],
    ["overloaded", OVERLOADED, true],
  ])("that ends with %s (%j) sends its level to relays for CROWDED_MS: %s", async (_, result, expected) => {
    const edge = createEdge();
    const sending = send(edge);
    await edge.clock.pass(times.deadlineMs);
    expect([relayedLevels(edge), edge.clock.started]).toEqual([[], 0]);
    edge.direct[0]?.end(result);
    await sending;
    expect(edge.crowded.has(1, edge.now())).toBe(false);
    await edge.clock.pass(CROWDED_MS - 1);
    expect(relayedLevels(edge)).toEqual(expected ? [level] : []);
    await edge.clock.pass(1);
    expect(relayedLevels(edge)).toEqual([]);
  });
});

it("race: an overloaded shard renews its mark through the relay, and an answer without a mark does not", async () => {
  const seen = [];
  for (const result of [OVERLOADED, found(1)]) {
    const edge = createEdge();
    await edge.clock.pass(CROWDED_MS - GATHER_MS - 1);
    void edge.read();
    await edge.reply({ result });
    await edge.clock.pass(1);
    seen.push(edge.requests.isRelayed(0));
  }
  expect(seen).toEqual([true, false]);
});

describe.each(["read", "batch"] as const)("a direct %s whose shard is marked while it waits", (kind) => {
  /** Uses a whole client, because the attempts of its call matter. */
  async function setUp(mark: "replica" | "failure" | "none" = "replica") {
    const [world, crowded] = [createWorld(TOPOLOGY), new CrowdedShards()];
    const asked: RelayAsked[] = [];
    const attempts: ((result: object) => void)[] = [];
    const attempt = () =>
      new Promise<never>((resolve) =>
        attempts.push((result) => resolve((kind === "batch" ? forEachKey(result) : result) as never)),
      );
    Object.assign(world.port, { onRead: attempt, onBatch: attempt });
    const client = createShardClient({ ...world, crowded, relays: scriptedRelays(asked) });
    const send = (): Promise<unknown> =>
      kind === "read"
        ? client.read({ ...KEY, level: "eventual" })
        : client.batch([{ kind: "get", ...KEY }], { level: "eventual" }).then(({ items }) => items[0]);
    const result = send();
    await world.clock.pass(0);
    if (mark === "replica") crowded.note(0, world.now());
    if (mark === "failure") crowded.noteFailure(0, "eventual", world.now());
    return { ...world, crowded, asked, attempts, send, result };
  }

  it.each(["relay", "shard"])("asks a relay instead of more replicas, and takes the %s's answer", async (first) => {
    const { clock, asked, attempts, result } = await setUp();
    await clock.pass(times.deadlineMs / 2);
    expect(attempts).toHaveLength(1);
    expect(asked[0]?.request.deadlineMs).toBeLessThan(times.deadlineMs);
    if (first === "relay") replyTo(asked[0] as RelayAsked, { result: found(1) });
    else attempts[0]?.(found(1));
    expect(await clock.until(result)).toMatchObject({ entry: { version: 1 } });
  });

  it("asks a relay if the shard refuses it as overloaded", async () => {
    const { clock, asked, attempts, result } = await setUp();
    for (const replica of [0, 1, 2]) {
      attempts[replica]?.(OVERLOADED);
      await clock.pass(0);
    }
    await clock.when(() => asked.length > 0);
    replyTo(asked[0] as RelayAsked, { result: found(1) });
    expect(await clock.until(result)).toMatchObject({ entry: { version: 1 } });
  });

  it.each([true, false])("marks the shard itself after LATE_MS only if a replica was busy: %s", async (isBusy) => {
    const { clock, crowded, asked, attempts, send, result } = await setUp("none");
    attempts[0]?.({ ...found(1), ...(isBusy && { busyHeldMs: 0 }) });
    await result;
    void send();
    await clock.pass(LATE_MS - 1);
    expect(crowded.has(0, clock.nowMs)).toBe(false);
    await clock.pass(times.deadlineMs / 2);
    expect([crowded.has(0, clock.nowMs), asked.length > 0]).toEqual([isBusy, isBusy]);
  });

  it.each([
    ["another request comes while it is late", LATE_MS, false, true],
    ["the other request comes before it is late, as on a quiet site", LATE_MS - 1, false, false],
    ["a replica has replied meanwhile, as during an election", LATE_MS, true, false],
  ])("marks a shard that has never been busy only if reads pile up: %s", async (_, afterMs, hasReplied, isMarked) => {
    const { clock, crowded, attempts, send } = await setUp("none");
    await clock.pass(afterMs);
    if (hasReplied) attempts[1]?.({ status: "not_leader", term: 1 });
    void send();
    await clock.pass(2 * LATE_MS);
    expect(crowded.has(0, clock.nowMs)).toBe(isMarked);
  });

  it("keeps to the replicas if the mark is only this isolate's own failure", async () => {
    const { clock, asked, attempts } = await setUp("failure");
    await clock.pass(times.deadlineMs / 2);
    expect([attempts.length > 1, asked]).toEqual([true, []]);
  });
});
