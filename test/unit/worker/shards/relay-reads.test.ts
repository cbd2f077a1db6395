// Which reads share a call of a relay, and what each of them gets.

import { describe, expect, it } from "vitest";
import { UNCOUNTED } from "../../../../common/keys/count-label.ts";
import { DEFAULT_URGENCY } from "../../../../durable/wire/protocol.ts";
import { edgeTopologyOf } from "../../../../routing/topology/edge-topology.ts";
import { SHARD_CLIENT_DEFAULTS as times } from "../../../../worker/shards/client/shard-client.ts";
import { CALL_INTERVAL_MS, HANG_MS } from "../../../../worker/shards/relay/lanes.ts";
import { FRESH_MS } from "../../../../worker/shards/relay/relay.ts";
import { SHARED_HITS_MAX, sharedRead } from "../../../../worker/shards/relay/sharing.ts";
import { RELAY_VERSION, type RelayedRead } from "../../../../worker/shards/relay-protocol.ts";
import { TIMED_OUT } from "../../../../worker/shards/shard-answers.ts";
import { createRelay, found, KEY, MISSING, MOVED, NEWER, outcomes } from "./relay-world.ts";

const HOUR_MS = 3_600_000;
const bounded = (boundMs: number) => ({ level: "bounded", boundMs }) as const;

describe("a read at a relay", () => {
  it("gets the reply of the next call, never of one that has left, even within one millisecond", async () => {
    const { read, answer, calls } = createRelay();
    const reads = [read(), read(), read()];
    expect(calls).toHaveLength(1);
    await answer(found(1));
    expect(outcomes(...reads)).toEqual([found(1), "waits", "waits"]);
    await answer(found(2));
    const later = read();
    await answer(found(3));
    expect(outcomes(...reads, later)).toEqual([found(1), found(2), found(2), found(3)]);
  });

  it.each<Partial<RelayedRead>>([{ key: "other" }, { level: "eventual" }, { maxStaleMs: 1 }, { balance: "nearest" }])(
    "with %j does not share the call of a plain one",
    (other) => {
      const { read, calls } = createRelay();
      for (const more of [{}, other]) read(more);
      expect(calls.map(({ request }) => request)).toMatchObject([KEY, other]);
    },
  );

  it("gets no value that it omits, although another has asked for it", async () => {
    const { read, answer, pace } = createRelay();
    await pace();
    const reads = [read({ omitValue: true }), read({ omitValueOfVersions: [1] }), read({ omitValueOfVersions: [2] })];
    const request = await answer(found(1));
    expect([request.omitValue, request.omitValueOfVersions]).toEqual([undefined, []]);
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
});

describe("a shared call", () => {
  const shared = (...reads: Partial<RelayedRead>[]) =>
    sharedRead(reads.map((more) => ({ ...KEY, level: "bounded", ...more })));

  it("has the smallest bound, the earliest `since`, the highest urgency and the hits of all", async () => {
    const { read, answer, pace } = createRelay();
    await pace(() => read(bounded(1)));
    read({ ...bounded(900), urgency: 7, nearCache: { since: 8, hits: [["a", 1]] } });
    read({ ...bounded(0), nearCache: { since: 5, hits: [["a", 2]] } });
    read({ ...bounded(50), urgency: 5, nearCache: { since: 9, hits: [["b", 1]] } });
    read({ ...bounded(70), urgency: 5 });
    const nearCache = { since: 5, hits: Object.entries({ a: 3, b: 1 }) };
    expect(await answer(found(1))).toMatchObject({ boundMs: 0, urgency: DEFAULT_URGENCY, nearCache });
  });

  it("omits a value exactly if all its callers do, in any order", () => {
    const choices = [{}, { omitValue: true as const }, { omitValueOfVersions: [1] }, { omitValueOfVersions: [1, 2] }];
    const omits = (read: Partial<RelayedRead>, version: number) =>
      read.omitValue === true || read.omitValueOfVersions?.includes(version) === true;
    const triples = choices.flatMap((one) => choices.flatMap((two) => choices.map((three) => [one, two, three])));
    for (const reads of triples)
      for (const version of [1, 2, 3])
        expect(omits(shared(...reads), version)).toBe(reads.every((read) => omits(read, version)));
  });

  it("reports the SHARED_HITS_MAX keys with the most hits", () => {
    const reads = Array.from({ length: SHARED_HITS_MAX + 1 }, (_, at) => ({
      nearCache: { since: 1, hits: [[`${at}`, at + 1] as const] },
    }));
    const hits = shared(...reads).nearCache?.hits;
    expect([hits?.length, hits?.at(-1)]).toEqual([SHARED_HITS_MAX, ["1", 2]]);
  });

  it("has no report if no caller keeps the answer", () => {
    expect(shared({}, {}).nearCache).toBeUndefined();
  });
});

describe("the calls for one key and level", () => {
  it.each([
    [0, 1_000 / CALL_INTERVAL_MS],
    [200, 5],
  ])("that take %d ms do not overlap, and are %d in a second", async (callMs, expected) => {
    const { read, clock, calls } = createRelay();
    let started = 0;
    for (let ms = 0; ms < 1_000; ms += 10) {
      read();
      for (const { end } of calls.splice(0)) {
        started++;
        clock.after(callMs, () => end(found(1)));
      }
      await clock.pass(10);
    }
    expect(started).toBe(expected);
  });

  it("replace one that hangs, and report its callers and their hits only once", async () => {
    const { read, clock, calls, answer } = createRelay();
    const first = read({ nearCache: { since: 1, hits: [["a", 1]] } });
    const hanging = calls.shift();
    const second = read();
    await clock.pass(HANG_MS - 1);
    expect(calls).toEqual([]);
    await clock.pass(1);
    const third = read();
    expect(calls).toHaveLength(1);
    const { relayedReads, nearCache } = await answer(found(2));
    expect([relayedReads, nearCache]).toEqual([1, { since: 1 }]);
    hanging?.end(found(1));
    await clock.pass(0);
    expect(outcomes(first, second, third)).toEqual([found(2), found(2), "waits"]);
  });

  it("race: a call that hangs for the smallest bound does not keep a larger bound from its answer", async () => {
    const { read, clock, calls, answer, pace } = createRelay();
    await pace(() => read(bounded(1)));
    const reads = [read(bounded(0)), read(bounded(9_000))];
    await clock.pass(CALL_INTERVAL_MS + HANG_MS);
    expect(calls.splice(0, 2).map(({ request }) => request.boundMs)).toEqual([0, 0]);
    expect(await answer(found(1))).toMatchObject({ boundMs: 9_000 });
    const later = read(bounded(9_000));
    await clock.pass(CALL_INTERVAL_MS);
    expect(calls).toHaveLength(1);
    await answer(found(2));
    expect(outcomes(...reads, later)).toEqual(["waits", found(1), found(2)]);
  });

  it("go on at their pace after the clock was set back, and their callers end in time", async () => {
    const { read, clock, calls, answer, world } = createRelay();
    const [, second] = [read(), read()];
    world.skewMs = -HOUR_MS;
    await answer(found(1));
    await clock.pass(CALL_INTERVAL_MS);
    expect(calls).toHaveLength(1);
    await clock.pass(times.deadlineMs);
    expect(outcomes(second)).toEqual([TIMED_OUT]);
  });

  it("leave no timer behind", async () => {
    const { read, clock, answer } = createRelay();
    expect(clock.started).toBe(0);
    read();
    await answer(found(1));
    await clock.pass(CALL_INTERVAL_MS);
    expect(clock.pending).toBe(0);
  });

  it.each(["the hanging call", "the call in its spare lane", "its deadline"])(
    "stop in both lanes of a caller once %s has ended its wait",
    async (ending) => {
      const { read, clock, calls } = createRelay();
      const asked = read();
      await clock.pass(ending === "its deadline" ? times.deadlineMs : HANG_MS);
      const open = calls.splice(0);
      expect(open).toHaveLength(2);
      for (const call of ending === "the hanging call" ? open : open.toReversed()) call.end(found(1));
      await clock.pass(CALL_INTERVAL_MS);
      expect(outcomes(asked)).toEqual([ending === "its deadline" ? TIMED_OUT : found(1)]);
      expect([calls, clock.pending]).toEqual([[], 0]);
    },
  );
});

describe("the deadline of a request", () => {
  it("counts from when it left its edge, and no call follows it", async () => {
    const { read, clock, calls, now } = createRelay();
    const asked = read({}, { sentMs: now() - 100, deadlineMs: 400 });
    const leftMs = 300 - times.replyMarginMs;
    expect(calls[0]?.deadlineMs).toBe(leftMs);
    await clock.pass(leftMs - 1);
    expect(outcomes(asked)).toEqual(["waits"]);
    await clock.pass(1);
    expect(outcomes(asked)).toEqual([TIMED_OUT]);
    await clock.pass(2 * HANG_MS);
    calls.shift()?.end(TIMED_OUT);
    await clock.pass(0);
    expect([calls, clock.pending]).toEqual([[], 0]);
  });

  it("does not shorten the call that it shares with a later one", async () => {
    const { read, next, pace } = createRelay();
    await pace();
    for (const deadlineMs of [300, 4_000, 200]) read({}, { deadlineMs });
    expect((await next()).deadlineMs).toBe(4_000 - times.replyMarginMs - CALL_INTERVAL_MS);
  });

  it("race: passes while the relay is frozen, which then makes no call for it", async () => {
    const { read, clock, calls, pace, world } = createRelay();
    await pace();
    const asked = read();
    world.skewMs = times.deadlineMs;
    await clock.pass(CALL_INTERVAL_MS);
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

  it.each([
    [FRESH_MS, 5_000, "waits"],
    [FRESH_MS + 1, 5_000, "declined"],
    [201, 400, "declined"],
    [-HOUR_MS, 5_000, "waits"],
  ])(
    "a request only if it is late: one that arrives after %d of %d ms has the outcome %j",
    async (ageMs, deadlineMs, expected) => {
      const { read, clock, calls, now } = createRelay();
      const asked = read({}, { sentMs: now() - ageMs, deadlineMs });
      await clock.pass(0);
      expect(outcomes(asked)).toEqual([expected]);
      expect(calls.map((call) => call.deadlineMs < deadlineMs)).toEqual(expected === "waits" ? [true] : []);
    },
  );

  it("the callers of a call that throws, reports the error, and serves the next", async () => {
    const { read, answer, errors } = createRelay();
    const [reads, bug] = [[read(), read()], new TypeError("bug")];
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

  it("reaches an edge that is behind, and so does a move that it does not record yet", async () => {
    const { read, answer, topology } = createRelay();
    topology.maybeInstall(NEWER);
    topology.maybeMove([MOVED]);
    const reads = [read(), read({}, { epoch: NEWER.epoch })];
    for (const _ of reads) await answer(found(1));
    expect(reads.map(({ reply }) => [reply?.topology, reply?.moved])).toEqual([
      [edgeTopologyOf(NEWER), MOVED],
      [undefined, MOVED],
    ]);
  });
});

describe("a relay marks a key as crowded", () => {
  it.each([
    [100, 4, true],
    [100, 3, undefined],
    [20, 20, undefined],
  ])("after %d reads from %d isolates: %s", async (count, isolates, expected) => {
    const { read, answer, pace } = createRelay();
    await pace();
    const reads = Array.from({ length: count }, (_, at) => read({}, { isolate: `${at % isolates}` }));
    await answer(found(1));
    expect(reads.at(-1)?.reply).toEqual({ result: found(1), isCrowded: expected });
  });

  it("if the shard does", async () => {
    const { read, answer } = createRelay();
    const asked = read();
    await answer({ ...found(1), crowdedKeys: [KEY.key] });
    expect(asked.reply?.isCrowded).toBe(true);
  });
});
