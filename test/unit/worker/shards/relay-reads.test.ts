// Which reads share a call of a relay, and what each of them gets.

import { describe, expect, it } from "vitest";
import { UNCOUNTED } from "../../../../common/keys/count-label.ts";
import { storedKey } from "../../../../common/keys/keyspace.ts";
import { DEFAULT_URGENCY } from "../../../../durable/wire/protocol.ts";
import { edgeTopologyOf } from "../../../../routing/topology/edge-topology.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { FRESH_MS } from "../../../../worker/shards/relay/fill-lanes.ts";
import { APART_VALUES_MAX, MERGED_BYTES_MAX } from "../../../../worker/shards/relay/read-lanes.ts";
import { HOLD_MS } from "../../../../worker/shards/relay/relay.ts";
import { STANDING_MS } from "../../../../worker/shards/relay/turn.ts";
import { keysPerTurnOf, TURN_MS_MIN } from "../../../../worker/shards/relay/width.ts";
import { RELAY_VERSION, RELAYS, RELAYS_MAX, type RelayedRead } from "../../../../worker/shards/relay-protocol.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import {
  batchOf,
  createRelay,
  found,
  itemOf,
  KEY,
  MISSING,
  MOVED,
  NEWER,
  OVERLOADED,
  outcomes,
  SET_APART,
  TOPOLOGY,
  targets,
} from "./relay-world.ts";

const HOUR_MS = 3_600_000;
const bounded = (boundMs: number) => ({ level: "bounded", boundMs }) as const;
const of = (...keys: readonly string[]) => ({ keys: targets(...keys) });
const OF_OTHER_SHARD = { shard: 1, keys: [{ slot: TOPOLOGY.slots.indexOf(1), key: "other" }] };

describe("a read at a relay", () => {
  it("gets the reply of the next call, never of one that has left, even within one millisecond", async () => {
    const { read, answer, calls, next } = createRelay();
    const reads = [read()];
    await next();
    reads.push(read(), read());
    expect(calls).toHaveLength(1);
    await answer(found(1));
    expect(outcomes(...reads)).toEqual([found(1), "waits", "waits"]);
    await answer(found(2));
    const later = read();
    await answer(found(3));
    expect(outcomes(...reads, later)).toEqual([found(1), found(2), found(2), found(3)]);
  });

  it("shares its call with the reads of other keys, and gets only its own items", async () => {
    const { read, answer } = createRelay();
    const [a, b, c] = [itemOf(found(1)), itemOf(found(2)), itemOf(MISSING)];
    const reads = [read(of("a")), read(of("c", "b", "a")), read(of("b"))];
    expect(await answer(batchOf(a, c, b))).toMatchObject({ keys: ["a", "c", "b"], relayedReads: 3 });
    expect(outcomes(...reads)).toEqual([found(1), batchOf(c, b, a), found(2)]);
  });

  it.each<[Partial<RelayedRead>, object]>([
    [OF_OTHER_SHARD, { keys: ["other"] }],
    [{ level: "eventual" }, { level: "eventual" }],
    [{ maxStaleMs: 1 }, { merged: { maxStaleMs: 1 } }],
    [{ balance: "nearest" }, { balance: "nearest" }],
    [of(storedKey("near", "k")), { balance: "nearest" }],
  ])("with %j does not share the call of a plain one", async (other, expected) => {
    const { read, calls, next } = createRelay();
    for (const more of [{}, other]) read(more);
    await next();
    expect(calls.map(({ request }) => request)).toMatchObject([{ keys: [KEY.key], level: "strong" }, expected]);
  });

  it("gets no value that it omits, although another has asked for it", async () => {
    const { read, answer, pace } = createRelay();
    await pace();
    const reads = [read({ omitValue: true }), read({ omitValueOfVersions: [1] }), read({ omitValueOfVersions: [2] })];
    const { merged } = await answer(found(1));
    expect(merged?.gets).toEqual([{ omitValueOfVersions: [], readers: 3 }]);
    const omitted = { ...MISSING, entry: { ...found(1).entry, value: undefined } };
    expect(outcomes(...reads)).toEqual([omitted, omitted, found(1)]);
  });

  it("extends a sliding lifetime for all that share its call", async () => {
    const { read, answer, pace } = createRelay();
    await pace();
    const reads = [read(), read(), read()];
    await answer(found(1, { isAccessDue: true }));
    expect(outcomes(...reads)).toEqual([found(1, { isAccessDue: true }), found(1), found(1)]);
  });

  it("is counted once: by the relay if it is strong, and otherwise by its edge", async () => {
    const { read, answer, pace, counts } = createRelay();
    await pace();
    const row = { namespace: "", isolateReads: 0, dataCentreReads: 0 };
    read(bounded(1), { hitCounts: [{ ...row, reads: 100, hits: 10 }] });
    await answer(found(1));
    for (const more of [{}, {}, { countLabel: UNCOUNTED }]) read(more);
    expect(await answer(found(1))).toMatchObject({ countLabel: UNCOUNTED, isolate: "relay", relayedReads: 3 });
    read();
    await answer(MISSING);
    expect(counts.unreported.rows).toEqual([{ ...row, reads: 103, hits: 12 }]);
  });

  it("gets the changes since its own position, and none if it keeps no answer", async () => {
    const { read, answer } = createRelay();
    const changeList = { log: "log", index: 9, floor: 2, hashes: [30, 70], indexes: [3, 7], locked: [] };
    const reads = [read({ nearCache: { since: 2 } }), read({ nearCache: { since: 5 } }), read()];
    await answer({ ...MISSING, staleMs: 4, changeList });
    expect(outcomes(...reads)).toEqual([
      { ...MISSING, staleMs: 4, changeList },
      { ...MISSING, staleMs: 4, changeList: { ...changeList, floor: 5, hashes: [70], indexes: [7] } },
      MISSING,
    ]);
  });

  it("gets the mark of a crowded shard", async () => {
    const { read, answer } = createRelay();
    const asked = read();
    await answer({ ...found(1), isCrowded: true });
    expect(outcomes(asked)).toEqual([{ ...found(1), isCrowded: true }]);
  });

  it("whose values had no space in the reply shares the next call, unless they would fill half of it", async () => {
    const { read, answer } = createRelay();
    const leftOut = (size: number) => ({ kind: "left_out", size }) as const;
    const reads = [read(of("a")), read(of("b", "c")), read(of("c"))];
    await answer(batchOf(itemOf(found(1)), leftOut(1), leftOut(MERGED_BYTES_MAX / 2)));
    expect(outcomes(...reads)).toEqual([found(1), "declined", "waits"]);
    expect(await answer(found(2))).toMatchObject({ keys: ["c"] });
    expect(outcomes(...reads)).toEqual([found(1), "declined", found(2)]);
  });

  it("that finds no space for STANDING_MS is refused, and not read again until its deadline", async () => {
    const { read, answer, clock } = createRelay();
    const [startedMs, asked] = [clock.nowMs, read()];
    while (asked.reply === undefined) await answer(batchOf({ kind: "left_out", size: 1 }));
    expect([outcomes(asked), clock.nowMs - startedMs]).toEqual([[OVERLOADED], STANDING_MS + TURN_MS_MIN]);
  });
});

describe("a shared call", () => {
  it("has the smallest bound, the earliest `since`, the highest urgency and the hits of all", async () => {
    const { read, answer } = createRelay();
    read({ ...bounded(900), urgency: 7, nearCache: { since: 8, hits: [["a", 1]] } });
    read({ ...bounded(600), nearCache: { since: 5, hits: [["a", 2]] } });
    read({ ...bounded(650), urgency: 5, nearCache: { since: 9, hits: [["b", 1]] } });
    read({ ...bounded(700), urgency: 5 });
    const nearCache = { since: 5, hits: Object.entries({ a: 3, b: 1 }) };
    expect(await answer(found(1))).toMatchObject({ boundMs: 600, urgency: DEFAULT_URGENCY, nearCache });
  });

  it("that is full leaves readers for the next, refuses them once their backlog stands, and tells the shard", async () => {
    const { read, answer, clock } = createRelay();
    const header = { width: RELAYS_MAX };
    const keys = Array.from({ length: Math.ceil(keysPerTurnOf(RELAYS_MAX)) }, (_, at) => storedKey(`tenant${at}`, "k"));
    const [startedMs, patient] = [clock.nowMs, read({ urgency: 7 }, header)];
    const shed: unknown[] = [];
    while (patient.reply === undefined) {
      const urgent = keys.map((key) => read(of(key), header));
      shed.push((await answer(MISSING)).shedReads);
      expect(outcomes(...urgent)).toEqual(keys.map(() => MISSING));
    }
    expect([outcomes(patient), shed.filter(Boolean), shed.at(-1)]).toEqual([[OVERLOADED], [1], 1]);
    expect(clock.nowMs - startedMs).toSatisfy((ms: number) => ms >= STANDING_MS && ms < 1.5 * STANDING_MS);
  });
});

describe("a key that the replica sets apart", () => {
  async function afterSettingApart() {
    const world = createRelay();
    const reads = [world.read(of("locked")), world.read(of("free"))];
    await world.answer(batchOf(SET_APART, itemOf(found(1))));
    const [awaiting] = world.calls.splice(0);
    return { ...world, reads, awaiting };
  }

  it("gets a call that awaits it, which holds up no other key", async () => {
    const { read, answer, clock, reads, awaiting } = await afterSettingApart();
    expect(awaiting?.request).toMatchObject({ keys: ["locked"], merged: { gets: [{ isAwaited: true }] } });
    const later = read(of("free"));
    expect(await answer(found(2))).toMatchObject({ keys: ["free"] });
    expect(outcomes(...reads, later)).toEqual(["waits", found(1), found(2)]);
    awaiting?.end(found(3));
    await clock.pass(TURN_MS_MIN);
    expect([outcomes(...reads), clock.pending]).toEqual([[found(3), found(1)], 0]);
  });

  it("takes its later readers into that lane too, and never gives them the call that has left", async () => {
    const { read, answer, calls, awaiting } = await afterSettingApart();
    const later = read(of("locked"));
    await answer(batchOf(SET_APART));
    expect(calls).toEqual([]);
    awaiting?.end(found(2));
    expect(await answer(found(3))).toMatchObject({ merged: { gets: [{ isAwaited: true }] } });
    expect(outcomes(later)).toEqual([found(3)]);
  });

  it("is merged again once it is free, although its own lane still exists", async () => {
    const { read, answer } = await afterSettingApart();
    const later = [read(of("locked")), read(of("free"))];
    expect(await answer(found(2))).toMatchObject({ keys: ["locked", "free"] });
    expect(outcomes(...later)).toEqual([found(2), found(2)]);
  });

  it("is declined if APART_VALUES_MAX others have lanes, which still take further readers", async () => {
    const { read, answer, calls } = createRelay();
    const keys = Array.from({ length: APART_VALUES_MAX + 1 }, (_, at) => `${at}`);
    const reads = [...keys, "0"].map((key) => read(of(key)));
    await answer(batchOf(...keys.map(() => SET_APART)));
    expect([outcomes(...reads.slice(-3)), calls.length]).toEqual([["waits", "declined", "waits"], APART_VALUES_MAX]);
  });

  it("gets a lane beyond that limit if it has several readers, who are refused at twice the limit", async () => {
    const { read, answer, calls } = createRelay();
    const keys = Array.from({ length: 2 * APART_VALUES_MAX + 1 }, (_, at) => `${at}`);
    const reads = keys.flatMap((key) => [read(of(key)), read(of(key))]);
    await answer(batchOf(...keys.map(() => SET_APART)));
    expect(outcomes(...reads.slice(-3))).toMatchObject(["waits", { status: "overloaded" }, { status: "overloaded" }]);
    expect(calls).toHaveLength(2 * APART_VALUES_MAX);
  });

  it("has its refused readers reported by a call that awaits a key, so that they cause no growth", async () => {
    const { read, answer, calls, clock } = createRelay();
    const keys = Array.from({ length: 2 * APART_VALUES_MAX + 1 }, (_, at) => `${at}`);
    for (const key of [...keys, ...keys]) read(of(key));
    await answer(batchOf(...keys.map(() => SET_APART)));
    read(of("free"));
    await clock.pass(TURN_MS_MIN);
    const reports = calls.map(({ request }) => request).filter(({ shedReads }) => shedReads !== undefined);
    expect(reports).toMatchObject([{ shedReads: 2, merged: { gets: [{ isAwaited: true }] } }]);
  });

  it("gets a lane if it has several readers, although another namespace has used up its share", async () => {
    const { read, answer, calls } = createRelay();
    const locked = Array.from({ length: 2 * APART_VALUES_MAX }, (_, at) => storedKey("greedy", `${at}`));
    for (const key of [...locked, ...locked]) read(of(key));
    await answer(batchOf(...locked.map(() => SET_APART)));
    calls.length = 0;
    const reads = [read(of("large")), read(of("large"))];
    await answer(batchOf(SET_APART));
    expect([outcomes(...reads), calls.length]).toEqual([["waits", "waits"], 1]);
  });

  it("fails no batch that would have a lane to itself, although other batches name it too", async () => {
    const { read, answer } = createRelay();
    const own = Array.from({ length: 2 * APART_VALUES_MAX }, (_, at) => `${at}`);
    const reads = own.map((key) => read({ ...of("common", key), replyBytesMax: 100 }));
    await answer(batchOf(SET_APART, ...own.map(() => SET_APART)));
    expect(new Set(outcomes(...reads))).toEqual(new Set(["waits", "declined"]));
  });

  it("counts once for each large value that its lane may bring", async () => {
    const { read, answer, calls } = createRelay();
    const pairs = Array.from({ length: APART_VALUES_MAX }, (_, at) => [`a${at}`, `b${at}`]);
    for (const pair of pairs) read({ ...of(...pair), replyBytesMax: 100 });
    await answer(batchOf(...pairs.flat().map(() => SET_APART)));
    expect(calls).toHaveLength(APART_VALUES_MAX / 2);
  });

  it("is popular if it has several weaker readers", async () => {
    const { read, answer } = createRelay();
    const reads = [0, 1].map(() => read({ ...of("large"), level: "eventual" }));
    await answer(batchOf(SET_APART));
    await answer(found(1));
    expect(outcomes(...reads)).toMatchObject([{ isPopular: true }, { isPopular: true }]);
  });

  it("is not popular if its only reader names it twice", async () => {
    const { read, answer } = createRelay();
    const asked = read({ ...of("large", "large"), level: "eventual", replyBytesMax: 100 });
    await answer(batchOf(SET_APART));
    await answer(found(1));
    expect(outcomes(asked)).toEqual([batchOf(itemOf(found(1)), itemOf(found(1)))]);
  });

  it("fails only its own readers if it is damaged", async () => {
    const { clock, reads, awaiting } = await afterSettingApart();
    const damaged = { status: "invalid", code: "damaged" };
    awaiting?.end(damaged);
    await clock.pass(0);
    expect(outcomes(...reads)).toEqual([damaged, found(1)]);
  });

  it("makes a batch read all its keys again at one moment, and reports it and its hits only once", async () => {
    const { read, answer } = createRelay();
    const [old, fresh] = [itemOf(found(1)), itemOf(found(2))];
    const asked = read({ ...of("a", "b", "c"), replyBytesMax: 100, nearCache: { since: 1, hits: [["a", 1]] } });
    await answer(batchOf(old, SET_APART, old));
    await answer(batchOf(old, old, SET_APART));
    const { merged, relayedReads, nearCache } = await answer(batchOf(fresh, fresh, fresh));
    expect(merged?.gets).toEqual([{ readers: 0 }, ...Array(2).fill({ readers: 0, isAwaited: true })]);
    expect([relayedReads, nearCache]).toEqual([0, { since: 1 }]);
    expect(outcomes(asked)).toEqual([batchOf(fresh, fresh, fresh)]);
  });
});

describe("the requests of one call", () => {
  it("wait HOLD_MS for a slow one, which keeps its place when it is collected", async () => {
    const { call, readOf, answer, clock, calls } = createRelay();
    const [fast, slow] = [readOf(), readOf(OF_OTHER_SHARD)];
    const asked = call([fast, slow], { isolate: "edge" });
    await answer(found(1));
    await clock.pass(HOLD_MS - 1);
    expect(outcomes(...asked)).toEqual(["waits", "waits"]);
    await clock.pass(1);
    expect(outcomes(...asked)).toEqual([found(1), "pending"]);
    const again = call([{ ...slow, isRepeated: true }], { isolate: "edge" });
    const ofOtherIsolate = call([slow], { isolate: "other" });
    await answer(found(2));
    expect(outcomes(...again, ...ofOtherIsolate)).toEqual([found(2), "waits"]);
    await answer(found(3));
    await clock.pass(HOLD_MS);
    expect([calls, clock.pending]).toEqual([[], 0]);
  });

  it("do not wait for one whose key is set apart", async () => {
    const { call, readOf, answer } = createRelay();
    const asked = call([readOf(of("locked")), readOf(of("free"))]);
    await answer(batchOf(SET_APART, itemOf(found(1))));
    expect(outcomes(...asked)).toEqual(["pending", found(1)]);
  });

  it.each([
    { lateMs: HOLD_MS - 1, expected: found(2) },
    { lateMs: HOLD_MS, expected: "waits" },
  ])(
    "race: leave a pending one's answer for HOLD_MS, here collected after $lateMs ms",
    async ({ lateMs, expected }) => {
      const { call, readOf, answer, clock, calls } = createRelay();
      const slow = readOf(of("locked"));
      call([slow, readOf()], { isolate: "edge" });
      await answer(batchOf(SET_APART, itemOf(found(1))));
      await answer(found(2));
      await clock.pass(lateMs);
      const again = call([{ ...slow, isRepeated: true }], { isolate: "edge" });
      await clock.pass(0);
      expect([outcomes(...again), calls.length]).toEqual([[expected], expected === "waits" ? 1 : 0]);
    },
  );

  it("race: are not confused with the waiting ones of another client in the same isolate", async () => {
    const { read, answer } = createRelay();
    const reads = ["a", "b"].map((key) => read(of(key), { isolate: "edge", serial: 1 }));
    await answer(batchOf(itemOf(found(1)), itemOf(found(2))));
    expect(outcomes(...reads)).toEqual([found(1), found(2)]);
  });

  it.each([undefined, true] as const)("widen the funnel unless they are repeated: %s", async (isRepeated) => {
    const { read, answer } = createRelay();
    const many = of(...Array.from({ length: 500 }, (_, at) => `${at}`));
    const last = Array.from({ length: 60 }, () => read(many, { isRepeated })).at(-1);
    await answer(OVERLOADED);
    expect(last?.reply?.width).toBe(isRepeated ? RELAYS : 2 * RELAYS);
  });
});

describe("the calls of a lane", () => {
  it.each([
    [0, 1_000 / TURN_MS_MIN],
    [200, 5],
  ])("that take %d ms do not overlap, and are %d in a second", async (callMs, expected) => {
    const { read, clock, calls } = createRelay();
    let started = 0;
    for (let ms = 0; ms < 1_000; ms += 10) {
      read(of(`${ms}`));
      await clock.pass(0);
      for (const { end } of calls.splice(0)) {
        started++;
        clock.after(callMs, () => end(found(1)));
      }
      await clock.pass(10);
    }
    expect(started).toBe(expected);
  });

  it("keep their pace although one tenant opens many other lanes", async () => {
    const { read, answer, next, calls, clock } = createRelay();
    const startedMs = clock.nowMs;
    for (let maxStaleMs = 0; maxStaleMs < 50; maxStaleMs++) read({ maxStaleMs });
    await next();
    calls.length = 0;
    for (const _ of [1, 2]) {
      read();
      await answer(found(1));
    }
    expect(clock.nowMs - startedMs).toBe(TURN_MS_MIN);
  });

  it("race: a call that hangs for the smallest bound does not keep a larger bound from its answer", async () => {
    const { read, calls, answer, next } = createRelay();
    const reads = [read(bounded(0)), read(bounded(9_000))];
    await next();
    expect(calls.shift()?.request.boundMs).toBe(0);
    expect(await answer(found(1))).toMatchObject({ boundMs: 9_000 });
    const later = read(bounded(9_000));
    await answer(found(2));
    expect(outcomes(...reads, later)).toEqual(["waits", found(1), found(2)]);
  });

  it("go on at their pace after the clock was set back, and their callers end in time", async () => {
    const { read, clock, calls, answer, next, world } = createRelay();
    read();
    await next();
    const second = read();
    world.skewMs = -HOUR_MS;
    await answer(found(1));
    await clock.pass(TURN_MS_MIN);
    expect(calls).toHaveLength(1);
    await clock.pass(times.deadlineMs);
    expect(outcomes(second)).toEqual([TIMED_OUT]);
  });

  it("leave no timer behind", async () => {
    const { read, clock, answer } = createRelay();
    expect(clock.started).toBe(0);
    read();
    await answer(found(1));
    await clock.pass(TURN_MS_MIN);
    expect(clock.pending).toBe(0);
  });
});

describe("the deadline of a request", () => {
  it("counts from when it left its edge, and no call follows it", async () => {
    const { read, clock, calls, now } = createRelay();
    const asked = read({}, { sentMs: now() - 100, deadlineMs: 400 });
    const leftMs = 300 - times.replyMarginMs;
    await clock.pass(leftMs - 1);
    expect(outcomes(asked)).toEqual(["waits"]);
    await clock.pass(1);
    expect(outcomes(asked)).toEqual([TIMED_OUT]);
    await clock.pass(1_000);
    calls.shift()?.end(TIMED_OUT);
    await clock.pass(0);
    expect([calls, clock.pending]).toEqual([[], 0]);
  });

  it("does not shorten the call of a read, which would stay in the shard's queue", async () => {
    const { read, next } = createRelay();
    read({}, { deadlineMs: 300 });
    expect((await next()).deadlineMs).toBe(times.deadlineMs);
  });

  it("does not shorten the call that a fill shares with a later one", async () => {
    const { fill, next, pace } = createRelay();
    await pace(() => fill("first"));
    for (const deadlineMs of [300, 4_000, 200]) fill(`${deadlineMs}`, { waitMs: 0 }, { deadlineMs });
    expect((await next()).deadlineMs).toBe(4_000 - times.replyMarginMs - TURN_MS_MIN);
  });

  it("race: passes while the relay is frozen, which then makes no call for it", async () => {
    const { read, clock, calls, pace, world } = createRelay();
    await pace();
    const asked = read();
    world.skewMs = times.deadlineMs;
    await clock.pass(TURN_MS_MIN);
    expect([outcomes(asked), calls]).toEqual([[TIMED_OUT], []]);
  });
});

describe("a relay declines", () => {
  it.each<[string, object, object]>([
    ["another version", {}, { v: RELAY_VERSION + 1 }],
    ["an unknown field", {}, { condition: 1 }],
    ["an unknown field of the read", { condition: 1 }, {}],
  ])("a request with %s", async (_, more, header) => {
    const { read, clock, calls } = createRelay();
    const asked = read(more, header);
    await clock.pass(0);
    expect([outcomes(asked), calls, clock.started]).toEqual([["declined"], [], 0]);
  });

  it("a call with an unknown field, and the request of a release that sends each alone", async () => {
    const { relay, readOf, now } = createRelay();
    const newer = { v: RELAY_VERSION, isolate: "edge", width: RELAYS, requests: [readOf()], condition: 1 };
    const older = {
      v: 1,
      isolate: "edge",
      epoch: 0,
      sentMs: now(),
      deadlineMs: 5_000,
      read: { ...KEY, level: "strong" },
    };
    expect([await relay.ask(newer, 100), await relay.ask(older as never, 100)]).toEqual([{}, {}]);
  });

  it.each([
    ["fill", FRESH_MS, 5_000, "waits"],
    ["fill", FRESH_MS + 1, 5_000, "declined"],
    ["fill", 201, 400, "declined"],
    ["fill", -HOUR_MS, 5_000, "waits"],
    ["read", 5_000, 5_000, "waits"],
    ["read", 5_001, 5_000, "declined"],
    ["read", -HOUR_MS, 5_000, "waits"],
  ])(
    "a request only if it is late: a %s that arrives after %d of %d ms has the outcome %j",
    async (kind, ageMs, deadlineMs, expected) => {
      const { read, fill, clock, calls, now } = createRelay();
      const header = { sentMs: now() - ageMs, deadlineMs };
      const asked = kind === "read" ? read({}, header) : fill("a", {}, header);
      await clock.pass(0);
      expect(outcomes(asked)).toEqual([expected]);
      expect(calls).toHaveLength(Number(expected === "waits"));
      await clock.pass(deadlineMs - 1);
      expect(outcomes(asked)).toEqual([expected === "waits" ? TIMED_OUT : expected]);
    },
  );

  it("the callers of a call that throws, reports the error, and serves the next", async () => {
    const { read, answer, next, errors } = createRelay();
    const [reads, bug] = [[read()], new TypeError("bug")];
    await next();
    reads.push(read());
    await answer(bug);
    await answer(found(1));
    expect([outcomes(...reads), errors]).toEqual([["declined", found(1)], [bug]]);
  });
});

it.each<[string, object, "all" | "the sender" | "nobody"]>([
  ["the shard is overloaded", { status: "overloaded", retryAfterMs: 1 }, "all"],
  ["the shard is unavailable", TIMED_OUT, "all"],
  ["the data is damaged", { status: "invalid", code: "damaged" }, "all"],
  ["the platform has shed the call", { status: "overloaded", isByPlatform: true }, "the sender"],
  ["the request is invalid", { status: "invalid" }, "the sender"],
  ["the relay has no subrequests left", { status: "full", isPlatformLimit: true }, "nobody"],
  ["the shard does not understand the relay", { status: "unavailable", isUnsupported: true }, "nobody"],
])("if %s, the refusal %j is the answer for %s", async (_, refusal, whom) => {
  const { read, answer, pace } = createRelay();
  await pace();
  const reads = [read(), read()];
  await answer(refusal);
  const expected = { all: [refusal, refusal], "the sender": [refusal, "waits"], nobody: ["declined", "declined"] };
  expect(outcomes(...reads)).toEqual(expected[whom]);
});

describe("the topology of a relay", () => {
  it("race: is older than the edge's, so one search for all requests precedes their call", async () => {
    const { read, clock, calls, world, topology, next } = createRelay();
    let searches = 0;
    world.findTopology = () => new Promise((resolve) => clock.after(100 * ++searches, () => resolve(NEWER)));
    for (const _ of [1, 2, 3]) read({}, { epoch: NEWER.epoch });
    await clock.pass(99);
    expect(calls).toEqual([]);
    await next();
    expect([searches, topology.view.epoch]).toEqual([1, NEWER.epoch]);
  });

  it.each<[string, () => Promise<unknown>]>([
    ["finds nothing", async () => undefined],
    ["fails", () => Promise.reject(new Error("down"))],
    ["hangs", () => new Promise(() => {})],
  ])("stays behind if the search %s, so it declines, and searches again later", async (_, findTopology) => {
    const { read, clock, calls, world, answer } = createRelay();
    world.findTopology = findTopology;
    const first = read({}, { epoch: NEWER.epoch });
    await clock.pass(1_000);
    expect([outcomes(first), calls, clock.pending]).toEqual([["declined"], [], 0]);
    world.findTopology = async () => NEWER;
    const second = read({}, { epoch: NEWER.epoch });
    await answer(found(1));
    expect(outcomes(second)).toEqual([found(1)]);
  });

  it("reaches an edge that is behind, whose read of a former owner is declined", async () => {
    const { read, answer, topology } = createRelay();
    topology.maybeInstall(NEWER);
    topology.maybeMove([MOVED]);
    const reads = [read(), read({ shard: MOVED.shard }, { epoch: NEWER.epoch })];
    await answer(found(1));
    expect(outcomes(...reads)).toEqual(["declined", found(1)]);
    expect(reads.map(({ reply }) => [reply?.topology, reply?.moved])).toEqual([
      [edgeTopologyOf(NEWER), [MOVED]],
      [undefined, [MOVED]],
    ]);
  });

  it("race: lacks a move that the edge knows, so it never asks the former owner for that edge", async () => {
    const { read, clock, calls } = createRelay();
    const asked = read({ shard: MOVED.shard, level: "eventual" });
    await clock.pass(0);
    expect([outcomes(asked), calls]).toEqual([["declined"], []]);
  });

  it("learns a move from an item, and passes it on to that key's reader only", async () => {
    const { read, answer, topology } = createRelay();
    topology.maybeInstall(NEWER);
    const gone = { kind: "not_done", reason: "moved", moved: MOVED } as const;
    const reads = [read(), read({ keys: [{ slot: TOPOLOGY.slots.lastIndexOf(0), key: "stays" }] })];
    await answer(batchOf(gone, itemOf(found(1))));
    expect(outcomes(...reads)).toEqual([batchOf(gone), found(1)]);
    expect(reads.map(({ reply }) => reply?.moved)).toEqual([[MOVED], undefined]);
  });

  it("race: changes during a call, whose readers then share the next", async () => {
    const { read, answer, next, topology } = createRelay();
    const asked = read();
    await next();
    topology.maybeInstall(NEWER);
    await answer(TIMED_OUT);
    await answer(found(1));
    expect(outcomes(asked)).toEqual([found(1)]);
  });
});
