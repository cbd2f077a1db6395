// A relay's batch of gets at real replicas. No key may hold up or fail the others, unless all callers await it.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { UnreadableError } from "../../../durable/persistence/port/damage.ts";
import { TOGETHER_BYTES_MAX } from "../../../durable/shard/reads/batched-reads.ts";
import { MERGED_GETS_MAX } from "../../../durable/shard/reads/merged-path.ts";
import { Store } from "../../../durable/store/store.ts";
import type { BatchReply, BatchRequest, MergedGet } from "../../../durable/wire/protocol.ts";
import { causesGrowth, needOf } from "../../../routing/autopilot/demand.ts";
import { MERGED_KEY_CALLS, THRESHOLDS } from "../../../routing/autopilot/thresholds.ts";
import { slotOf } from "../../../routing/slots.ts";
import { getOf, target } from "../../simulation/transactions/requests.ts";
import { type Host, restarted, ShardGroup } from "./shard-group.ts";
import { headerFor, Shards } from "./transactions/shards.ts";

type Gets = Readonly<Record<string, Partial<MergedGet>>>;
type Options = Partial<BatchRequest> & { readonly maxStaleMs?: number };

const AWAITED = { isAwaited: true } as const;

function send(host: Host, gets: Gets, { maxStaleMs, ...more }: Options = {}): Promise<BatchReply> {
  const operations = Object.keys(gets).map((key) => getOf(key));
  const merged = { gets: Object.values(gets).map((get) => ({ readers: 1, ...get })), maxStaleMs };
  return host.replica.batch({ ...headerFor(host), level: "strong", operations, merged, ...more });
}

/** Returns each item in a word or as its text, or the status of a refusal. */
function summaryOf(reply: BatchReply): string | string[] {
  if (reply.status !== "ok") return reply.status;
  return reply.items.map((item) => {
    if (item.kind === "not_done") return item.moved === undefined ? "apart" : "moved";
    if (item.kind !== "entry") return item.kind;
    if (item.entry === undefined) return "missing";
    return item.entry.value === undefined ? "omitted" : new TextDecoder().decode(item.entry.value.slice(0, 9));
  });
}

/** Returns the summary of the reply, or "waits" if that needs any time. */
function atOnce(host: Host, gets: Gets, options?: Options) {
  return Promise.race([send(host, gets, options).then(summaryOf), host.group.clock.pass(0).then(() => "waits")]);
}

async function leaderWith(values: Readonly<Record<string, string>>, group = new ShardGroup()) {
  const leader = await group.lead(0);
  for (const [key, text] of Object.entries(values)) await group.clock.until(leader.put(key, text));
  return leader;
}

/** Two shards. `free` has a value, and shares shard 1 with `second`. */
async function twoShards() {
  const shards = new Shards(2);
  const [first, second, free] = [shards.keyIn(0), shards.keyIn(1), shards.keyIn(1, "free")];
  for (const key of [first, second, free]) await shards.clock.until(shards.at(key).put(key, "1"));
  return { shards, first, second, free, leader: shards.at(free) };
}

describe("a key that would hold up the others", () => {
  test.each(["strong", "bounded"] as const)("is locked: a %s batch sets it apart, or awaits it", async (level) => {
    const { shards, first, second, free, leader } = await twoShards();
    const { resume } = await shards.undecided(first, second);
    const options = level === "bounded" ? { level, boundMs: 1_000 } : {};
    expect(await atOnce(leader, { [second]: {}, [free]: {} }, options)).toEqual(["apart", "1"]);
    const awaiting = send(leader, { [second]: AWAITED, [free]: {} }, options);
    expect(await atOnce(leader, { [second]: AWAITED }, options)).toBe("waits");
    await resume();
    expect(summaryOf(await shards.clock.until(awaiting))).toEqual(["2", "1"]);
  });

  test("is locked: an eventual batch passes its intent only for an awaited key, as a single read does", async () => {
    const { shards, first, second, free, leader } = await twoShards();
    await shards.undecided(first, second);
    expect(await atOnce(leader, { [second]: {}, [free]: {} }, { level: "eventual" })).toEqual(["apart", "1"]);
    const awaiting = send(leader, { [second]: AWAITED, [free]: {} }, { level: "eventual" });
    expect(summaryOf(await shards.clock.until(awaiting))).toEqual(["1", "1"]);
  });

  test("is large: it is set apart, unless it is awaited or its value is omitted", async () => {
    const leader = await leaderWith({
      large: "l".repeat(TOGETHER_BYTES_MAX + 1),
      most: "m".repeat(TOGETHER_BYTES_MAX),
    });
    expect(await atOnce(leader, { large: {}, most: {} })).toEqual(["apart", "mmmmmmmmm"]);
    expect(await atOnce(leader, { large: AWAITED })).toEqual(["lllllllll"]);
    expect(await atOnce(leader, { large: { omitValue: true } })).toEqual(["omitted"]);
  });

  test("is damaged: it is set apart, and fails only a batch that awaits it", async () => {
    const leader = await leaderWith({ damaged: "d", whole: "w" }, new ShardGroup({ replicas: 1 }));
    const { read } = Store.prototype;
    const spy = vi.spyOn(Store.prototype, "read").mockImplementation(function (this: Store, slot, key, ...rest) {
      if (key === "damaged") throw new UnreadableError([slot]);
      return read.call(this, slot, key, ...rest);
    });
    onTestFinished(() => spy.mockRestore());
    expect(await atOnce(leader, { damaged: {}, whole: {} })).toEqual(["apart", "w"]);
    expect(await send(leader, { damaged: AWAITED, whole: {} })).toMatchObject({ status: "invalid", code: "damaged" });
    expect(leader.failures).toEqual([]);
  });

  test("race: has expired while a touch is in flight: it is set apart, and is found by a batch that awaits it", async () => {
    const leader = await leaderWith({ other: "o" });
    const { clock, network } = leader.group;
    const expiresAtMs = clock.nowMs + 300;
    await clock.until(leader.put("session", "s", { expiresAtMs }));
    await clock.pass(expiresAtMs - clock.nowMs - 20);
    await clock.until(leader.read("session"));
    network.oneWayMs = 40;
    const mutation = { kind: "touch", ...target("session"), ttlMs: 3_600_000 } as const;
    void leader.replica.write({ ...headerFor(leader), slot: mutation.slot, mutation });
    await clock.pass(expiresAtMs - clock.nowMs + 1);
    expect(await atOnce(leader, { session: {}, other: {} })).toEqual(["apart", "o"]);
    expect(summaryOf(await clock.until(send(leader, { session: AWAITED, other: {} })))).toEqual(["s", "o"]);
  });

  test("has moved: the item names its owner, also if it is awaited", async () => {
    const { shards, first, second, free, leader } = await twoShards();
    await shards.move(second, first);
    const moved = { slot: slotOf(second), shard: 0, epoch: 1 };
    for (const get of [{}, AWAITED]) {
      const reply = await shards.clock.until(send(leader, { [second]: get, [free]: {} }, { epoch: 1 }));
      expect(reply).toMatchObject({ items: [{ kind: "not_done", moved }, { entry: { size: 1 } }] });
    }
  });

  test("has moved by a topology that the relay lacks: the batch is refused with that topology", async () => {
    const { shards, first, second, free, leader } = await twoShards();
    await shards.move(second, first);
    const reply = await shards.clock.until(send(leader, { [second]: {}, [free]: {} }));
    expect(reply).toMatchObject({ status: "wrong_owner", topology: { epoch: 1 } });
  });

  test("has not arrived yet: it is set apart, and is never shown as missing", async () => {
    const { shards, first, second, free, leader } = await twoShards();
    // After its first move, a shard's log decides which slots it owns.
    await shards.move(second, first);
    const { topology } = leader.group;
    const slots = topology.slots.with(slotOf(first), 1);
    leader.ownership.install({ ...topology, epoch: 2, slots });
    expect(await atOnce(leader, { [first]: {}, [free]: {} }, { epoch: 2 })).toEqual(["apart", "1"]);
    expect(await atOnce(leader, { [first]: AWAITED }, { epoch: 2 })).toBe("unavailable");
  });
});

describe("a merged batch", () => {
  test("omits each value by the wishes for its own key", async () => {
    const leader = await leaderWith({ a: "a", b: "b", c: "c" });
    const read = await leader.read("b");
    const omitValueOfVersions = read.status === "ok" && read.entry ? [read.entry.version] : [];
    const gets: Gets = { a: { omitValue: true }, b: { omitValueOfVersions }, c: { omitValueOfVersions }, d: {} };
    expect(await atOnce(leader, gets)).toEqual(["omitted", "omitted", "c", "missing"]);
  });

  test("leaves out the values that do not fit, and still takes a smaller one after them", async () => {
    const leader = await leaderWith({ a: "aaa", b: "bbb", c: "cc" });
    expect(await atOnce(leader, { a: {}, b: {}, c: {} }, { replyBytesMax: 5 })).toEqual(["aaa", "left_out", "cc"]);
  });

  test("shows a stale value only within `maxStaleMs`", async () => {
    const leader = await leaderWith({});
    const { clock } = leader.group;
    await clock.until(leader.put("k", "stale", { ttlMs: 100, staleIfErrorMs: 60_000 }));
    await clock.pass(1_000);
    const replies = [{}, { maxStaleMs: 100 }, { maxStaleMs: 10_000 }].map((options) =>
      send(leader, { k: {} }, options),
    );
    expect((await clock.until(Promise.all(replies))).map(summaryOf)).toEqual([["missing"], ["missing"], ["stale"]]);
  });

  test("is not answered by a follower if it is strong", async () => {
    const { group } = await leaderWith({ k: "v" });
    expect(await atOnce(group.host(1), { k: {} })).toBe("not_leader");
  });

  test("is invalid with a write, or with too many gets", async () => {
    const leader = await leaderWith({ k: "v" });
    const lists = [[{ kind: "delete", ...target("k") } as const], Array(MERGED_GETS_MAX + 1).fill(getOf("k"))];
    for (const operations of lists) expect(await atOnce(leader, { k: {} }, { operations })).toBe("invalid");
    expect(await atOnce(leader, { k: {} })).toEqual(["v"]);
  });
});

describe("the readers of a merged batch", () => {
  test("make their own key hot, and their shard crowded", async () => {
    const group = new ShardGroup({ replicas: 1 });
    group.hotKeyPerSecond = 40;
    restarted(group.host(0));
    const leader = await group.lead(0);
    const replies = [];
    for (; replies.length < 10; await group.clock.pass(100))
      replies.push(await send(leader, { hot: { readers: 149 }, cold: {} }, { hints: { relayedReads: 150 } }));
    expect(leader.replica.status().hotKeys).toMatchObject([{ key: "hot" }]);
    expect([replies[0], replies.at(-1)].map((reply) => reply !== undefined && "isCrowded" in reply)).toEqual([
      false,
      true,
    ]);
  });

  test("that the relay has refused count as shed at the replica", async () => {
    const leader = await leaderWith({ k: "v" });
    await send(leader, { k: {} }, { hints: { relayedReads: 1, shedReads: 7 } });
    expect(leader.replica.status().counters).toMatchObject({ requests_shed: 7 });
  });

  test.each([
    ["as a call if it has a single reader", { isSingle: true } as const, 1],
    ["as a key of a batch otherwise", { readers: 50 }, MERGED_KEY_CALLS],
  ])("count for the autopilot by key: each %s", async (_, get, work) => {
    const group = new ShardGroup({ replicas: 1 });
    const calls: number[] = [];
    const thresholds = { ...THRESHOLDS, windowMs: 1_000, growCallsPerSecond: 1 };
    const report: NonNullable<ShardGroup["autopilot"]>["report"] = (demand) => {
      if (demand.kind === "load") calls.push(demand.calls);
      return new Promise(() => {});
    };
    group.autopilot = { range: { min: 1, max: 64 }, thresholds, report };
    const leader = restarted(group.host(0));
    const gets = Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`k${at}`, get]));
    for (let turn = 0; turn < 25; turn++, await group.clock.pass(200)) void send(leader, gets);
    expect(calls[0]).toBeCloseTo(500 * work, 0);
  });

  const keysOf = (prefix: string) => Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`${prefix}${at}`, {}]));
  test.each<[string, Gets, number, boolean]>([
    ["none of them", keysOf("k"), 0, false],
    ["those of many keys", keysOf("k"), 16, true],
    ["those of one hash tag", keysOf("{tag}"), 16, false],
    ["those of one large value", { large: AWAITED }, 16, false],
  ])("cause growth only if that ends the relay's refusals, and it refuses %s", async (_, gets, shedReads, grows) => {
    const group = new ShardGroup({ replicas: 1 });
    const thresholds = { ...THRESHOLDS, windowMs: 1_000, refusingCallsPerSecondMin: 1 };
    let hasGrown = false;
    const report: NonNullable<ShardGroup["autopilot"]>["report"] = (demand) => {
      hasGrown ||= causesGrowth(needOf(demand, thresholds));
      return new Promise(() => {});
    };
    group.autopilot = { range: { min: 1, max: 64 }, thresholds, report };
    const leader = restarted(group.host(0));
    for (let turn = 0; turn < 25; turn++, await group.clock.pass(200)) {
      void send(leader, gets, { level: "eventual", hints: { relayedReads: 1, shedReads } });
      if (turn % 2 === 0) void send(leader, { [`other${turn}`]: { isSingle: true } });
    }
    expect(hasGrown).toBe(grows);
  });
});
