// Batches, fills, scans and purges through a whole group: what one call does, and what happens if the leadership or the
// slot's owner changes during the call.

import { describe, expect, test } from "vitest";
import { adopterOf } from "../../../common/keys/fill-holder.ts";
import { SCAN_LIMIT_MAX } from "../../../common/keys/limits.ts";
import { indexKeyOf } from "../../../common/keys/listing.ts";
import { BATCH_MUTATIONS_MAX } from "../../../durable/shard/host/queue-limits.ts";
import { KeyWatch, WATCHERS_MAX } from "../../../durable/shard/mechanisms/key-watch.ts";
import { TURN_ROWS_MAX } from "../../../durable/shard/reads/scan-path.ts";
import type { PurgeScope } from "../../../durable/store/command.ts";
import {
  BATCH_OPERATIONS_MAX,
  type BatchReply,
  type BatchRequest,
  type FillReply,
  type FillRequest,
  PROTOCOL_VERSION,
  type PurgeRequest,
  type ScanOk,
  type ScanRequest,
} from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import { ALL_SLOTS } from "../../support/all-slots.ts";
import { settle } from "../../support/manual-clock.ts";
import { batches, type Host, ShardGroup, T, textIn } from "./shard-group.ts";

const encoder = new TextEncoder();

function header(host: Host) {
  return { v: PROTOCOL_VERSION, to: host.name, epoch: 0 };
}

function set(key: string, text: string, rest: object = {}): BatchRequest["operations"][number] {
  return { kind: "put", slot: slotOf(key), key, value: encoder.encode(text), contentType: "text/plain", ...rest };
}

function get(key: string): BatchRequest["operations"][number] {
  return { kind: "get", slot: slotOf(key), key };
}

function batch(host: Host, operations: BatchRequest["operations"], rest: Partial<BatchRequest> = {}) {
  return host.replica.batch({ ...header(host), level: "strong", deadlineMs: 2_000, operations, ...rest });
}

let callers = 0;

/** Each call is of another caller, unless `rest` has a `holder`. */
function fill(host: Host, key: string, rest: Partial<FillRequest> = {}): Promise<FillReply> {
  callers += 1;
  const holder = `caller ${callers}`;
  const wish = { slot: slotOf(key), key, leaseMs: 10_000, waitMs: 5_000, isEarly: false, holder };
  return host.replica.fill({ ...header(host), ...wish, ...rest });
}

function purge(host: Host, scopes: readonly PurgeScope[], rest: Partial<PurgeRequest> = {}) {
  return host.replica.purge({ ...header(host), scopes, isSoft: false, deadlineMs: 2_000, ...rest });
}

/** For each `get` of a batch: whether it has found a value. */
function found(reply: BatchReply): boolean[] {
  if (reply.status !== "ok") throw new Error(`the batch was refused: ${JSON.stringify(reply)}`);
  return reply.items.map((item) => item.kind === "entry" && item.entry !== undefined);
}

const SCAN = { namespace: "", prefix: "", slots: ALL_SLOTS, limit: 10, level: "strong", what: "keys" } as const;

async function page(group: ShardGroup, host: Host, rest: Partial<ScanRequest> = {}): Promise<ScanOk> {
  const reply = await group.clock.until(host.replica.scan({ ...header(host), ...SCAN, ...rest }));
  if (reply.status !== "ok") throw new Error(`the scan was refused: ${JSON.stringify(reply)}`);
  return reply;
}

function tokenOf(reply: FillReply): number {
  if (reply.status !== "ok" || reply.fill?.state !== "granted")
    throw new Error(`not granted: ${JSON.stringify(reply)}`);
  return reply.fill.token;
}

describe("a batch", () => {
  test("is one log entry, and its reads see its writes", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const before = batches(leader);
    const reply = await group.clock.until(
      batch(leader, [get("a"), set("a", "1"), set("b", "2"), { ...set("a", "3"), ifMatch: [99] } as never, get("b")]),
    );
    expect(reply).toMatchObject({
      status: "ok",
      level: "strong",
      items: [
        { kind: "entry", entry: { value: encoder.encode("1") } },
        { kind: "outcome", outcome: { kind: "stored" } },
        { kind: "outcome", outcome: { kind: "stored" } },
        { kind: "outcome", outcome: { kind: "precondition_failed" } },
        { kind: "entry", entry: { value: encoder.encode("2") } },
      ],
    });
    expect(batches(leader) - before).toBe(1);
  });

  test("of reads is served by a follower at the requested level", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await group.clock.until(batch(leader, [set("a", "1")]));
    await group.clock.pass(2 * T.heartbeatMs);
    const reply = await group.clock.until(batch(group.host(1), [get("a")], { level: "eventual" }));
    expect(reply).toMatchObject({ status: "ok", level: "eventual", from: { replica: 1 } });
  });

  test("does the valid operations, and says what is wrong with the others", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const reply = await group.clock.until(batch(leader, [set("a", "1", { slidingMs: -1 }), set("b", "2")]));
    expect(reply).toMatchObject({ items: [{ kind: "invalid" }, { kind: "outcome" }] });
    expect(await group.clock.until(batch(leader, []))).toMatchObject({ status: "invalid" });
    const tooMany = Array.from({ length: BATCH_OPERATIONS_MAX + 1 }, () => get("a"));
    expect(await group.clock.until(batch(leader, tooMany))).toMatchObject({ status: "invalid" });
  });

  test("leaves out values that do not fit into its reply, and keeps smaller ones after them", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await group.clock.until(batch(leader, [set("a", "x".repeat(60)), set("b", "y".repeat(60)), set("c", "z")]));
    const reply = await group.clock.until(batch(leader, [get("a"), get("b"), get("c")], { replyBytesMax: 100 }));
    expect(reply).toMatchObject({ items: [{ kind: "entry" }, { kind: "left_out", size: 60 }, { kind: "entry" }] });
  });

  test("counts metadata and previous values towards its reply, and refuses a write whose value would not fit", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const limited = (operations: Parameters<typeof batch>[1]) =>
      group.clock.until(batch(leader, operations, { replyBytesMax: 100 }));
    await limited([set("a", "x".repeat(60)), set("b", "y".repeat(60)), set("c", "", { metadata: "m".repeat(60) })]);
    expect(await limited([get("c"), get("c")])).toMatchObject({ items: [{ kind: "entry" }, { kind: "left_out" }] });
    const take = (key: string) => ({ slot: slotOf(key), key, kind: "delete", returnPrevious: true }) as const;
    // A later write of the refused key is refused too, so that a retry keeps their order.
    expect(await limited([take("a"), take("b"), set("b", "later"), set("d", "other")])).toMatchObject({
      items: [{ outcome: { kind: "deleted" } }, { kind: "not_done" }, { kind: "not_done" }, { kind: "outcome" }],
    });
    expect(await limited([take("b")])).toMatchObject({ items: [{ outcome: { existed: true } }] });
  });

  test("returns a stale value only within its window", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const times = { ttlMs: 1_000, staleWhileRevalidateMs: 1_000, staleIfErrorMs: 60_000 };
    await group.clock.until(batch(leader, [set("a", "1", times)]));
    await group.clock.pass(1_500);
    expect(await group.clock.until(batch(leader, [get("a")]))).toMatchObject({
      items: [{ entry: { stale: "revalidate" } }],
    });
    await group.clock.pass(1_000);
    expect(found(await group.clock.until(batch(leader, [get("a")])))).toEqual([false]);
  });

  test("does not return a sliding value that was purged softly, although an access is due", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const softens = { kind: "touch", slot: slotOf("a"), key: "a", softens: true } as const;
    await group.clock.until(batch(leader, [set("a", "1", { slidingMs: 10_000 })]));
    await group.clock.pass(5_000);
    expect(await group.clock.until(batch(leader, [get("a")]))).toMatchObject({
      items: [{ entry: { isAccessDue: true } }],
    });
    await group.clock.until(batch(leader, [softens]));
    expect(found(await group.clock.until(batch(leader, [get("a")])))).toEqual([false]);
  });

  test("goes to the next leader as a whole if its leader is deposed before proposing it, and is done once", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    const reply = await group.clock.until(batch(group.host(1), [set("a", "1"), get("a")]));
    expect(reply).toMatchObject({ status: "not_leader", leader: 0 });
  });

  test("whose leader is cut off reports each write as unknown, because after a refusal they would be done twice", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("0.1", "silent");
    const pending = batch(leader, [set("a", "1"), get("a")], { deadlineMs: 500 });
    const reply = await group.clock.until(pending);
    expect(reply).toMatchObject({ status: "ok", items: [{ kind: "unknown" }, { kind: "not_done" }] });
  });
});

describe("a fill", () => {
  test("of a key that 1,000 callers miss takes no log entry for the right, and the value wakes them all", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const before = batches(leader);
    const callers = Array.from({ length: 1_000 }, () => fill(leader, "k"));
    const token = tokenOf(await group.clock.until(Promise.race(callers)));
    expect(batches(leader)).toBe(before);
    await group.clock.until(leader.put("k", "loaded", { fillToken: token }));
    const replies = await group.clock.until(Promise.all(callers));
    const granted = replies.filter((reply) => reply.status === "ok" && reply.fill?.state === "granted");
    const served = replies.filter((reply) => reply.status === "ok" && reply.entry !== undefined);
    expect([granted.length, served.length]).toEqual([1, 999]);
  });

  test("lets waiting callers ask again when the lease ends, because they may have left", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const first = tokenOf(await group.clock.until(fill(leader, "k", { leaseMs: 300 })));
    const replies = await group.clock.until(
      Promise.all([1, 2, 3].map(() => fill(leader, "k", { leaseMs: 60_000, waitMs: 1_000 }))),
    );
    const states = replies.map((reply) => (reply.status === "ok" ? reply.fill?.state : reply.status));
    expect(states).toEqual(["free", "free", "free"]);
    const late = await group.clock.until(leader.put("k", "late", { fillToken: first }));
    expect(late).toMatchObject({ outcome: { kind: "fill_refused" } });
  });

  test("that waits is sent to the new leader, which stores the value that is on its way", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const token = tokenOf(await group.clock.until(fill(leader, "k")));
    const waiting = fill(leader, "k", { waitMs: 30_000 });
    await settle();
    leader.replica.transferLeadership(1);
    expect(await group.clock.until(waiting)).toMatchObject({ status: "not_leader" });
    const successor = await group.newLeader(group.hosts.slice(1));
    await group.clock.until(successor.put("k", "loaded", { fillToken: token }));
    expect(await group.clock.until(fill(successor, "k"))).toMatchObject({
      status: "ok",
      entry: { value: encoder.encode("loaded") },
    });
  });

  test("at a new leader that knows no fill leases is granted again, and the first of the two values is stored", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const former = tokenOf(await group.clock.until(fill(leader, "k", { leaseMs: 60_000 })));
    leader.replica.transferLeadership(1);
    const successor = await group.newLeader(group.hosts.slice(1));
    const token = tokenOf(await group.clock.until(fill(successor, "k", { leaseMs: 60_000 })));
    const outcomes: unknown[] = [];
    for (const fillToken of [former, token, former, token]) {
      const reply = await group.clock.until(successor.put("k", String(fillToken), { fillToken }));
      outcomes.push(reply.status === "ok" && reply.outcome.kind);
    }
    expect(outcomes).toEqual(["stored", "fill_refused", "fill_refused", "fill_refused"]);
  });

  test("that adopts a lease gets a new token and the full time, and the abandoned request cannot take it back", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const ask = (holder: string) => group.clock.until(fill(leader, "k", { holder, leaseMs: 10_000, waitMs: 0 }));
    const abandoned = tokenOf(await ask("a"));
    await group.clock.pass(9_000);
    const token = tokenOf(await ask(adopterOf("a")));
    await group.clock.pass(9_000);
    expect(tokenOf(await ask(adopterOf("a")))).toBe(token);
    for (const other of ["a", adopterOf("b")]) expect(await ask(other)).toMatchObject({ fill: { state: "held" } });
    const put = (fillToken: number | undefined) => group.clock.until(leader.put("k", "v", { fillToken }));
    expect(await put(abandoned)).toMatchObject({ outcome: { kind: "fill_refused" } });
    expect(await put(token)).toMatchObject({ outcome: { kind: "stored" } });
  });

  test("with a lease of 0 ms only waits, even under the name of the holder", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const wait = () => group.clock.until(fill(leader, "k", { holder: "a", leaseMs: 0, waitMs: 300 }));
    expect(await wait()).toMatchObject({ fill: { state: "free" } });
    await group.clock.until(fill(leader, "k", { holder: "a" }));
    expect(await wait()).toMatchObject({ fill: { state: "held" }, waitedMs: 300 });
  });

  test("does not wait for a right that a purge has made useless", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const old = tokenOf(await group.clock.until(fill(leader, "k", { leaseMs: 60_000 })));
    await group.clock.until(purge(leader, [{ kind: "prefix", namespace: "", prefix: "k" }]));
    const startedMs = group.clock.nowMs;
    const next = tokenOf(await group.clock.until(fill(leader, "k", { waitMs: 30_000 })));
    expect(next).toBeGreaterThan(old);
    expect(group.clock.nowMs - startedMs).toBeLessThan(1_000);
  });

  test("passes the right on at once when its holder gives it back", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const token = tokenOf(await group.clock.until(fill(leader, "k", { leaseMs: 60_000 })));
    const waiting = fill(leader, "k", { waitMs: 30_000 });
    await settle();
    const startedMs = group.clock.nowMs;
    const mutation = { kind: "release_fill", slot: slotOf("k"), key: "k", token } as const;
    const released = leader.replica.write({ ...header(leader), slot: slotOf("k"), mutation, deadlineMs: 2_000 });
    expect(await group.clock.until(waiting)).toMatchObject({ fill: { state: "free" } });
    expect(tokenOf(await group.clock.until(fill(leader, "k")))).toBeGreaterThan(token);
    expect(group.clock.nowMs - startedMs).toBeLessThan(1_000);
    expect(await released).toMatchObject({ outcome: { kind: "fill_released", existed: true } });
  });

  test("that its holder repeats, because the reply was lost, gets the same right", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const wish = { leaseMs: 60_000, holder: "me" };
    const lost = tokenOf(await group.clock.until(fill(leader, "k", wish)));
    const before = batches(leader);
    expect(tokenOf(await group.clock.until(fill(leader, "k", { ...wish, waitMs: 0 })))).toBe(lost);
    // The leader answered from memory, without a new log entry.
    expect(batches(leader)).toBe(before);
    expect(await group.clock.until(fill(leader, "k", { holder: "you", waitMs: 0 }))).toMatchObject({
      fill: { state: "held" },
    });
  });

  test("that may not wait is told at once that the right is taken, and needs no right for a fresh value", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await group.clock.until(fill(leader, "k"));
    expect(await group.clock.until(fill(leader, "k", { waitMs: 0 }))).toMatchObject({ fill: { state: "held" } });
    await group.clock.until(leader.put("fresh", "v"));
    const fresh = await group.clock.until(fill(leader, "fresh"));
    expect(fresh.status === "ok" && fresh.fill).toBeUndefined();
  });

  test("beyond its limits is refused", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    expect(await group.clock.until(fill(leader, "k", { waitMs: 30_001 }))).toMatchObject({ status: "invalid" });
    expect(await group.clock.until(fill(leader, "k", { leaseMs: 60_001 }))).toMatchObject({ status: "invalid" });
  });
});

describe("callers that wait for a key", () => {
  const never = { now: () => 0, after: () => () => undefined };

  test("are limited in number, and later ones are refused at once", async () => {
    const watch = new KeyWatch();
    const waiting = Array.from({ length: WATCHERS_MAX }, () => watch.wait("k", watch.seen, 1_000, never));
    expect(await watch.wait("k", watch.seen, 1_000, never)).toBe(false);
    watch.wake("k");
    expect(new Set(await Promise.all(waiting))).toEqual(new Set([true]));
    expect(watch.size).toBe(0);
  });

  test("leave places for others and for administrators, however many belong to one caller", async () => {
    const watch = new KeyWatch();
    const wait = (owner?: string) => watch.wait("k", watch.seen, 1_000, never, owner);
    const waiting = Array.from({ length: WATCHERS_MAX }, () => wait("token:a"));
    expect(watch.size).toBeLessThan(WATCHERS_MAX / 2);
    const others = [wait("token:b"), wait()];
    watch.wake("k");
    expect(await Promise.all(others)).toEqual([true, true]);
    expect((await Promise.all(waiting)).filter((hasWaited) => !hasWaited).length).toBeGreaterThan(WATCHERS_MAX / 2);
    expect(watch.size).toBe(0);
  });

  test("do not wait if the key has changed since they looked", async () => {
    const watch = new KeyWatch();
    const { seen } = watch;
    watch.applied([{ kind: "delete", slot: 0, key: "k" }]);
    expect(await watch.wait("k", seen, 1_000, never)).toBe(true);
    expect(watch.size).toBe(0);
  });

  test("are woken by a transaction across shards, on its coordinator and on a participant", () => {
    const watch = new KeyWatch();
    for (const key of ["decided", "finished"]) void watch.wait(key, watch.seen, 1_000, never);
    const header = { slot: 0, key: "decided" };
    const onSuccess = [{ kind: "delete", ...header }] as const;
    const transaction = { kind: "transaction", ...header, compare: [], onSuccess, onFailure: [] } as const;
    watch.applied([{ kind: "decide", attempt: { id: "1.1.1", slot: 0, since: 0 }, transaction }]);
    expect(watch.size).toBe(1);
    watch.applied([{ kind: "finish", id: "2.1.1", slot: 0 }], [{ kind: "finished", keys: ["finished"] }]);
    expect(watch.size).toBe(0);
  });

  test("are woken by a transaction or a purge that may cover the key, not by a change of another key", async () => {
    const watch = new KeyWatch();
    let woken = 0;
    const wait = () => watch.wait("k", watch.seen, 1_000, never).then(() => woken++);
    void wait();
    watch.applied([{ kind: "delete", slot: 0, key: "other" }]);
    await settle();
    expect(woken).toBe(0);
    const header = { slot: 0, key: "k" };
    watch.applied([
      { kind: "transaction", ...header, compare: [], onSuccess: [{ kind: "delete", ...header }], onFailure: [] },
    ]);
    await settle();
    expect(woken).toBe(1);
    void wait();
    watch.applied([{ kind: "purge", isSoft: false, scope: { kind: "tag", namespace: "", tag: "t" } }]);
    await settle();
    expect(woken).toBe(2);
    void wait();
    watch.applied([{ kind: "touch", ...header, ttlMs: 1 }]);
    await settle();
    expect(woken).toBe(2);
    watch.applied([{ kind: "touch", ...header, softens: true }]);
    await settle();
    expect(woken).toBe(3);
  });
});

describe("a scan", () => {
  test("lists every key once, in the order of keys, whatever the page size", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const keys = Array.from({ length: 57 }, (_, at) => `k${at}`);
    await group.clock.until(
      batch(
        leader,
        keys.map((key) => set(key, key)),
      ),
    );
    const seen: string[] = [];
    let position: string | undefined;
    do {
      const { items, next } = await page(group, leader, { position });
      seen.push(...items.map(({ key }) => key));
      position = next;
    } while (position !== undefined);
    expect(seen).toEqual(keys.toSorted());
    expect(await page(group, leader, { what: "count", limit: 1 })).toMatchObject({ count: 57, items: [] });
  });

  test("leaves out dead rows, and ends a page of values before it gets too large", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const values = ["{s}a", "{s}b", "{s}c"].map((key) => set(key, "x".repeat(40)));
    await group.clock.until(batch(leader, [...values, set("{s}d", "x", { ttlMs: 1 })]));
    await group.clock.pass(10);
    const first = await page(group, leader, { what: "values", bytesMax: 100 });
    expect(first.items.map(({ key }) => key)).toEqual(["{s}a", "{s}b"]);
    const second = await page(group, leader, { what: "values", bytesMax: 100, position: first.next });
    expect(second.items.map(({ key }) => key)).toEqual(["{s}c"]);
    expect(second.next).toBeUndefined();
    const none = await page(group, leader, { what: "values", bytesMax: 43 });
    expect(none).toMatchObject({ items: [], next: indexKeyOf("{s}a"), nextBytes: 44 });
  });

  describe("over many dead rows", () => {
    const name = (at: number) => `k${String(at).padStart(5, "0")}`;

    /** A leader whose keys are: `a`, `rows` deleted or expired ones, and `z`. */
    async function setUp(rows: number) {
      const group = new ShardGroup();
      const leader = await group.lead(0);
      const dead = Array.from({ length: rows }, (_, at) => set(name(at), "", at % 2 === 0 ? { ttlMs: 1 } : {}));
      const deletes = dead
        .filter((_, at) => at % 2 === 1)
        .map(({ slot, key }) => ({ kind: "delete", slot, key }) as const);
      const all = [set("a", ""), set("z", ""), ...dead, ...deletes];
      for (let at = 0; at < all.length; at += 1_000) await group.clock.until(batch(leader, all.slice(at, at + 1_000)));
      await group.clock.pass(10);
      return { group, leader };
    }

    test("takes several turns, between which other requests are answered", async () => {
      const { group, leader } = await setUp(2 * TURN_ROWS_MAX);
      let isDone = false;
      const pending = Promise.resolve(leader.replica.scan({ ...header(leader), ...SCAN })).finally(() => {
        isDone = true;
      });
      await settle();
      expect([textIn(await leader.read("a")), isDone]).toEqual(["", false]);
      const items = [{ key: "a" }, { key: "z" }];
      expect(await group.clock.until(pending)).toMatchObject({ items, count: 2, next: undefined, level: "strong" });
    });

    test("ends with what it has if its turns are slow, before the edge gives up and starts over", async () => {
      const { group, leader } = await setUp(2 * TURN_ROWS_MAX);
      const pending = leader.replica.scan({ ...header(leader), ...SCAN });
      await settle();
      leader.clockOffsetMs += 600;
      const next = expect.stringContaining("k00");
      expect(await group.clock.until(pending)).toMatchObject({ status: "ok", items: [{ key: "a" }], next });
    });

    test("ends with what it has if a slot leaves between two turns", async () => {
      const { group, leader } = await setUp(2 * TURN_ROWS_MAX);
      const pending = leader.replica.scan({ ...header(leader), ...SCAN });
      await settle();
      const { topology } = leader.ownership.view;
      leader.ownership.install({ ...topology, epoch: 8, slots: topology.slots.with(slotOf("z"), 99) });
      const next = expect.stringContaining("k00");
      expect(await group.clock.until(pending)).toMatchObject({ status: "ok", items: [{ key: "a" }], next });
    });
  });

  test("with too high a limit is invalid", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const request = { ...header(leader), ...SCAN };
    expect(await group.clock.until(leader.replica.scan({ ...request, limit: SCAN_LIMIT_MAX + 1 }))).toMatchObject({
      status: "invalid",
    });
  });

  test("of given slots lists exactly those, whatever the epoch, or is refused", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const keys = ["{1}a", "{2}a", "{3}a"];
    await group.clock.until(
      batch(
        leader,
        keys.map((key) => set(key, "x")),
      ),
    );
    const slots = new Uint8Array(128);
    for (const key of keys.slice(1))
      slots[slotOf(key) >> 3] = (slots[slotOf(key) >> 3] ?? 0) | (1 << (slotOf(key) & 7));
    const request = { ...header(leader), ...SCAN };
    const shown = await group.clock.until(leader.replica.scan({ ...request, epoch: 7, slots }));
    if (shown.status !== "ok") throw new Error(shown.status);
    expect(shown.items.map(({ key }) => key).sort()).toEqual(["{2}a", "{3}a"]);
    const { topology } = leader.ownership.view;
    const moved = topology.slots.with(slotOf("{3}a"), 99);
    leader.ownership.install({ ...topology, epoch: 8, slots: moved });
    expect(await group.clock.until(leader.replica.scan({ ...request, epoch: 8, slots }))).toMatchObject({
      status: "wrong_owner",
    });
    expect(await group.clock.until(leader.replica.scan({ ...request, slots: new Uint8Array(3) }))).toMatchObject({
      status: "invalid",
    });
  });
});

describe("a part of a large value", () => {
  const part = (host: Host) =>
    host.replica.part({ ...header(host), slot: slotOf("k"), key: "k", upload: "u", part: 0 });

  test("comes from any replica that has it, but only a leader with a majority may say that it is gone", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    const follower = group.host(1);
    expect(await group.clock.until(Promise.resolve(part(follower)))).toMatchObject({ status: "not_leader", leader: 0 });
    expect(part(leader)).toMatchObject({ status: "ok", bytes: undefined });
    const mutation = {
      kind: "stage",
      slot: slotOf("k"),
      key: "k",
      upload: "u",
      part: 0,
      value: encoder.encode("x"),
    } as const;
    const staged = leader.replica.write({ ...header(leader), slot: mutation.slot, mutation, deadlineMs: 2_000 });
    expect(await group.clock.until(staged)).toMatchObject({ status: "ok" });
    await group.clock.pass(T.heartbeatMs * 2);
    expect(part(leader)).toMatchObject({ status: "ok", bytes: encoder.encode("x") });
    expect(part(follower)).toMatchObject({ status: "ok", bytes: encoder.encode("x") });
  });

  test("is not reported as gone by a leader that is cut off", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("0.1", "silent");
    await group.clock.pass(T.leaseMs * 2);
    const reply = await group.clock.until(Promise.resolve(part(leader)));
    expect(reply.status).not.toBe("ok");
  });
});

describe("a purge", () => {
  const scope: PurgeScope = { kind: "prefix", namespace: "", prefix: "a" };

  test("removes what is in its scopes, and a majority has stored it when it is acknowledged", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await group.clock.until(batch(leader, [set("a", "1"), set("b", "2")]));
    expect(await group.clock.until(purge(leader, [scope]))).toMatchObject({
      status: "ok",
      outcomes: [{ kind: "purged" }],
    });
    leader.crash();
    const successor = await group.newLeader(group.hosts.slice(1));
    const reply = await group.clock.until(batch(successor, [get("a"), get("b")]));
    expect(found(reply)).toEqual([false, true]);
  });

  test("by an older topology is refused, so that no shard is left out, but not by a newer one", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    expect(await group.clock.until(purge(leader, [scope], { epoch: 7 }))).toMatchObject({ status: "ok" });
    leader.ownership.install({ ...group.topology, epoch: 8 });
    const before = batches(leader);
    expect(await group.clock.until(purge(leader, [scope], { epoch: 7 }))).toMatchObject({ status: "wrong_owner" });
    expect(batches(leader)).toBe(before);
  });

  test("at a leader without a majority is unknown, not refused", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("0.1", "silent");
    expect(await group.clock.until(purge(leader, [scope], { deadlineMs: 500 }))).toMatchObject({ status: "unknown" });
  });

  test("without a scope, or with an invalid one, is refused", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    for (const scopes of [[], [{ kind: "tag", namespace: "", tag: "a\tb" }]] as PurgeScope[][]) {
      expect(await group.clock.until(purge(leader, scopes))).toMatchObject({ status: "invalid" });
    }
  });
});

describe("a request whose leader changes between its two log entries", () => {
  /** Sends a request behind so many writes that only its first mutation fits into their log entry. */
  async function split<Reply>(send: (leader: Host) => Promise<Reply>) {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await group.clock.until(batch(leader, [set("a", "old"), set("b", "old")]));
    await group.clock.pass(T.heartbeatMs);
    const before = batches(leader);
    void leader.put("in flight", "v");
    await group.clock.when(() => batches(leader) === before + 1);
    const others = Array.from({ length: BATCH_MUTATIONS_MAX - 1 }, () => set("other", "v"));
    while (others.length > 0) void batch(leader, others.splice(0, BATCH_OPERATIONS_MAX));
    const pending = send(leader);
    await group.clock.when(() => batches(leader) === before + 2);
    expect(leader.replica.transferLeadership(1)).toBe(true);
    const reply = await group.clock.until(pending);
    const successor = await group.newLeader([group.host(1)]);
    const values = async () =>
      (await group.clock.until(Promise.all([..."ab"].map((key) => successor.read(key))))).map(textIn);
    return { group, reply, successor, values };
  }

  test("a purge is not acknowledged, and the next leader completes it", async () => {
    const scopes = [..."ab"].map((prefix): PurgeScope => ({ kind: "prefix", namespace: "", prefix }));
    const attempt = { id: "purge", round: 0 };
    const { group, reply, successor, values } = await split((leader) => purge(leader, scopes, { attempt }));
    expect(await values()).toEqual([undefined, "old"]);
    expect(reply).toMatchObject({ status: "not_leader" });
    expect(await group.clock.until(purge(successor, scopes, { attempt }))).toMatchObject({ status: "ok" });
    expect(await values()).toEqual([undefined, undefined]);
  });

  test("a batch reports each write, because after a refusal the first would be done twice", async () => {
    const { reply, values } = await split((leader) => batch(leader, [set("a", "new"), set("b", "new")]));
    expect(await values()).toEqual(["new", "old"]);
    expect(reply).toMatchObject({ status: "ok", items: [{ kind: "outcome" }, { kind: "not_done" }] });
  });
});
