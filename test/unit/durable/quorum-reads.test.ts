// Strong reads from a majority: the production shard client on a group of real replicas.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { CLOCK_SKEW_MS_MAX } from "../../../common/time/replica-timing.ts";
import { withChecksum } from "../../../durable/raft/log/entry.ts";
import { ISOLATE_LIMITS, IsolateMemory } from "../../../durable/shard/host/isolate-memory.ts";
import { TAIL_ENTRIES_MAX } from "../../../durable/shard/mechanisms/log-tail.ts";
import { encodeBatch } from "../../../durable/store/batch-codec.ts";
import { Store } from "../../../durable/store/store.ts";
import { pack, unpack } from "../../../durable/wire/codec.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import type { QuorumReadRequest } from "../../../durable/wire/quorum-read.ts";
import { RoundRobin } from "../../../routing/balancing/load-balancer.ts";
import { slotOf } from "../../../routing/slots.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";
import { QUORUM_READS_MAX } from "../../../worker/shards/call/quorum-read.ts";
import { CallCounts } from "../../../worker/shards/call-counts.ts";
import { SMALL_VALUE_BYTES_MAX } from "../../../worker/shards/client/quorum-first.ts";
import { createShardClient } from "../../../worker/shards/client/shard-client.ts";
import type { ReplicaAddress, ReplicaPort } from "../../../worker/shards/ports.ts";
import { TopologyHolder } from "../../../worker/shards/topology-holder.ts";
import { type Host, restarted, ShardGroup, T, textIn } from "./shard-group.ts";

const target = (key: string) => ({ slot: slotOf(key), key });

/** An isolate. Each call takes a millisecond each way, and `delaysMs` more. */
class Edge {
  readonly counts = new CallCounts();
  /** The calls so far, such as `quorumRead 0`. */
  readonly calls: string[] = [];
  readonly delaysMs = new Map<number, number>();
  readonly client;
  readonly #group: ShardGroup;

  constructor(group: ShardGroup) {
    const { clock } = group;
    const wait = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
    const call = (name: keyof ReplicaPort) => async (address: ReplicaAddress, request: object) => {
      this.calls.push(`${name} ${address.replica}`);
      await wait(1 + (this.delaysMs.get(address.replica) ?? 0));
      const reply = await group.host(address.replica).replica[name](unpack<never>(pack(request)));
      await wait(1);
      return reply && unpack<never>(pack(reply));
    };
    const names = ["read", "quorumRead", "write", "batch", "fill", "purge"] as const;
    this.#group = group;
    this.client = createShardClient({
      port: Object.fromEntries(names.map((name) => [name, call(name)])) as unknown as ReplicaPort,
      topology: new TopologyHolder(new TopologyView(group.topology)),
      timers: clock,
      balancer: new RoundRobin(),
      now: () => clock.nowMs,
      random: () => 0.5,
      counts: this.counts,
    });
  }

  /** Forgets earlier calls first. */
  async get(key: string): Promise<string | undefined> {
    this.calls.length = 0;
    const reply = await this.#group.clock.until(this.client.read({ ...target(key), level: "strong" }));
    if (reply.status === "forbidden") throw new Error(reply.reason);
    return textIn(reply);
  }

  async put(key: string, text: string, options: { ttlMs?: number; tags?: string[] } = {}): Promise<void> {
    const put = { kind: "put", ...target(key), value: new TextEncoder().encode(text), contentType: "" } as const;
    expect(await this.#group.clock.until(this.client.write({ ...put, ...options }))).toMatchObject({ status: "ok" });
  }
}

const ALL = ["quorumRead 0", "quorumRead 1", "quorumRead 2"];

/** A quiescent group, led by replica 0, in which `k` is "old". */
async function quiescent(replicas = 3): Promise<{ group: ShardGroup; writer: Edge; reader: Edge }> {
  const group = new ShardGroup({ replicas, regions: ["weur"] });
  await group.lead(0);
  const writer = new Edge(group);
  await writer.put("k", "old", { tags: ["t"] });
  await group.clock.pass(2 * T.quiesceAfterMs);
  return { group, writer, reader: new Edge(group) };
}

function hibernate(group: ShardGroup): void {
  for (const host of group.hosts) restarted(host);
}

/** The follower that has the leader's last entry, and the one that lacks it. */
function followersOf(group: ShardGroup): { holder: Host; skipped: Host } {
  const [one, two] = [group.host(1), group.host(2)];
  expect(Math.abs(one.storage.lastIndex - two.storage.lastIndex)).toBe(1);
  return one.storage.lastIndex > two.storage.lastIndex ? { holder: one, skipped: two } : { holder: two, skipped: one };
}

function requestTo(host: Host, keys = [target("k")]): QuorumReadRequest {
  return { v: PROTOCOL_VERSION, to: host.name, epoch: 0, keys, valueBytesMax: 1_000 };
}

describe("a hibernated group", () => {
  test.each([1, 3, 5])(
    "of %i shows its last write in one round trip, without a row, a call or a timer",
    async (size) => {
      const { group, writer, reader } = await quiescent(size);
      await writer.put("k", "new");
      hibernate(group);
      const [startedMs, calls, timers] = [group.clock.nowMs, group.network.calls.length, group.clock.pending];
      expect(await reader.get("k")).toBe("new");
      expect(group.clock.nowMs - startedMs).toBe(2);
      await group.clock.pass(0);
      expect(group.clock.pending).toBe(timers);
      expect(group.network.calls).toHaveLength(calls);
      for (const { replica, storage } of group.hosts) {
        expect(replica.status()).toMatchObject({ role: "follower", appliedIndex: 2 });
        expect(storage.rowsWritten).toBe(0);
      }
    },
  );

  test("needs both holders of the last write, unless the edge knows that it is committed or reads another key", async () => {
    const { group, writer, reader } = await quiescent();
    await writer.put("k", "new");
    hibernate(group);
    const { holder } = followersOf(group);
    const tookMs = async (edge: Edge, key: string, expected: string | undefined) => {
      edge.delaysMs.set(holder.number, 100);
      const startedMs = group.clock.nowMs;
      expect(await edge.get(key)).toBe(expected);
      return group.clock.nowMs - startedMs;
    };
    expect(await tookMs(writer, "k", "new")).toBe(2);
    expect(await tookMs(new Edge(group), "other", undefined)).toBe(2);
    expect(await tookMs(reader, "k", "new")).toBe(102);
    expect(await tookMs(reader, "k", "new")).toBe(2);
    expect(reader.counts).toMatchObject({ quorumReads: 2, quorumFallbacks: 0 });
  });

  test("elects a leader if a holder of the last write stays silent", async () => {
    const { group, writer, reader } = await quiescent();
    await writer.put("k", "new");
    hibernate(group);
    const { holder } = followersOf(group);
    reader.delaysMs.set(holder.number, 60_000);
    group.network.fault(holder.member, "silent");
    expect(await reader.get("k")).toBe("new");
    expect(reader.counts.quorumFallbacks).toBe(1);
  });

  test("shows a purge that no replica knows to be committed", async () => {
    const { group, writer, reader } = await quiescent();
    await group.clock.until(writer.client.purge([{ kind: "tag", namespace: "", tag: "t" }], false));
    hibernate(group);
    expect(await reader.get("k")).toBeUndefined();
    expect(reader.calls).toEqual(ALL);
  });

  test("serves a batch of reads, with or without values, and the hit of a fill", async () => {
    const { group, writer, reader } = await quiescent();
    await writer.put("j", "new");
    hibernate(group);
    const gets = ["k", "j", "none"].map((key) => ({ kind: "get", ...target(key) }) as const);
    const { items } = await group.clock.until(reader.client.batch(gets, { level: "strong" }));
    const entry = (text: string) => ({ entry: { value: new TextEncoder().encode(text) } });
    expect(items).toMatchObject([entry("old"), entry("new"), { kind: "entry" }]);
    const fill = { ...target("j"), leaseMs: 1_000, waitMs: 0, isEarly: false, holder: "h" };
    expect(await group.clock.until(reader.client.fill(fill))).toMatchObject(entry("new"));
    expect(reader.calls.filter((call) => !call.startsWith("quorumRead"))).toEqual([]);
  });

  test("leaves a value to the leader from shortly before its expiry, and gives the age by its own clock", async () => {
    const { group, writer, reader } = await quiescent();
    await writer.put("k", "brief", { ttlMs: 60_000 });
    await group.clock.pass(60_000 - CLOCK_SKEW_MS_MAX - 100);
    hibernate(group);
    const reply = await group.clock.until(reader.client.read({ ...target("k"), level: "strong" }));
    expect(reply).toMatchObject({ entry: { size: 5 }, clockMs: group.clock.nowMs - 1 });
    expect(reader.counts.quorumFallbacks).toBe(0);
    await group.clock.pass(100);
    expect(await reader.get("k")).toBe("brief");
    expect(reader.counts.quorumFallbacks).toBe(1);
    await group.clock.pass(CLOCK_SKEW_MS_MAX);
    expect(await reader.get("k")).toBeUndefined();
  });

  test("takes a large value from one replica", async () => {
    const { group, writer, reader } = await quiescent();
    const large = "x".repeat(SMALL_VALUE_BYTES_MAX + 1);
    await writer.put("k", large);
    hibernate(group);
    reader.delaysMs.set(0, 100);
    const startedMs = group.clock.nowMs;
    expect(await reader.get("k")).toBe(large);
    expect([group.clock.nowMs - startedMs, reader.calls]).toEqual([102, ALL]);
  });
});

describe("an edge", () => {
  test("asks all at first, then a majority with the leader, and the third if one is late", async () => {
    const { group, reader } = await quiescent();
    await reader.get("k");
    expect(reader.calls).toEqual(ALL);
    await group.clock.pass(1);
    await reader.get("k");
    await reader.get("k");
    expect(reader.calls).toEqual(["quorumRead 0", expect.any(String)]);
    reader.delaysMs.set(0, 60_000);
    expect(await reader.get("k")).toBe("old");
    expect(reader.calls.toSorted()).toEqual(ALL);
    const startedMs = group.clock.nowMs;
    await reader.get("k");
    expect(group.clock.nowMs - startedMs).toBe(2);
  });

  test("turns to the leader when the shard is busy, and back when it is not", async () => {
    const { group, reader } = await quiescent();
    hibernate(group);
    for (let count = 0; count < 200; count++) await reader.get("k");
    expect(reader.calls).toEqual(["read 0"]);
    const other = new Edge(group);
    for (const follower of [1, 2]) other.delaysMs.set(follower, 60_000);
    expect(await other.get("k")).toBe("old");
    await other.get("k");
    expect(other.calls).toEqual(["read 0"]);
    await group.clock.pass(2 * T.quiesceAfterMs);
    await reader.get("k");
    expect(reader.calls).toEqual(ALL);
  });

  test("sends a burst beyond its limit to the leader", async () => {
    const { group, reader } = await quiescent();
    // The keys differ, because reads of one key would share calls.
    const keys = Array.from({ length: QUORUM_READS_MAX + 3 }, (_, at) => `k${at}`);
    await group.clock.until(Promise.all(keys.map((key) => reader.client.read({ ...target(key), level: "strong" }))));
    expect(reader.calls.filter((call) => call === "read 0")).toHaveLength(3);
  });

  test("has each read counted once, also the miss of a fill", async () => {
    const { group, reader } = await quiescent();
    const counted = () => group.hosts.reduce((sum, { replica }) => sum + (replica.status().counters.reads ?? 0), 0);
    const before = counted();
    await reader.get("k");
    const fill = { ...target("none"), leaseMs: 1_000, waitMs: 0, isEarly: false, holder: "h" };
    expect(await group.clock.until(reader.client.fill(fill))).toMatchObject({ fill: { state: "granted" } });
    expect(counted() - before).toBe(2);
  });
});

describe("an entry that the leader has not committed", () => {
  test("is not shown while only the leader has it", async () => {
    const { group, reader } = await quiescent();
    group.network.fault(group.host(0).member, "silent");
    void group.host(0).put("k", "new");
    expect(await reader.get("k")).toBe("old");
  });

  test("is shown once a majority has it, and the leader's own reads then wait for it", async () => {
    const { group, reader } = await quiescent();
    const leader = group.host(0);
    group.network.fault(leader.member, "answers_lost");
    void leader.put("k", "new");
    await group.clock.pass(5);
    expect(await reader.get("k")).toBe("new");
    expect(leader.replica.status().commitIndex).toBe(2);
    const read = leader.read("k");
    group.network.fault(leader.member, undefined);
    expect(textIn(await group.clock.until(read))).toBe("new");
  });

  test("is not shown if the leader is awake, because its lease reads would miss it", async () => {
    const { group } = await quiescent();
    const leader = group.host(0);
    for (let count = 0; count < 20; count++) await group.clock.until(leader.put("other", "x"));
    group.network.fault(leader.member, "answers_lost");
    void leader.put("k", "new");
    await group.clock.pass(100);
    for (const follower of [group.host(1), group.host(2)]) {
      const reply = follower.replica.quorumRead(requestTo(follower));
      expect(reply).toMatchObject({ lastState: undefined, result: { isPending: true } });
    }
  });
});

describe("a replica", () => {
  /** Gives replica 1 these writes as single entries, and tells it of no commit. */
  async function withTail(...mutations: readonly { kind?: "delete"; key?: string }[]) {
    const { group } = await quiescent();
    const [leader, follower] = [group.host(0), group.host(1)];
    const { lastIndex, term } = follower.replica.status();
    const entries = mutations.map(({ kind, key = "fresh" }, at) => {
      const mutation = kind === undefined ? leader.putRequest(key, "x").mutation : { kind, ...target(key) };
      const data = encodeBatch({ stampMs: group.clock.nowMs, mutations: [mutation] });
      return withChecksum({ index: lastIndex + 1 + at, term, kind: "batch", data });
    });
    follower.storage.appendLog(entries, lastIndex);
    return restarted(follower).replica.quorumRead(requestTo(follower, [target("fresh")]));
  }

  test("reports a change that a later entry undoes", async () => {
    expect(await withTail({}, { kind: "delete" })).toMatchObject({ result: { isPending: true } });
    expect(await withTail({ key: "other" })).toMatchObject({ result: { isPending: false } });
  });

  test("has no result if it would have to apply too many entries", async () => {
    expect(await withTail(...new Array(TAIL_ENTRIES_MAX).fill({}))).toHaveProperty("result.items");
    expect(await withTail(...new Array(TAIL_ENTRIES_MAX + 1).fill({}))).toHaveProperty("result", undefined);
  });

  test("does not change its own state by answering", async () => {
    const { group, writer } = await quiescent();
    await writer.put("k", "new");
    const { holder } = followersOf(group);
    const before = holder.replica.status({ wantsStates: true }).states;
    expect(holder.replica.quorumRead(requestTo(holder))).toMatchObject({ result: { isPending: true } });
    expect(holder.replica.status({ wantsStates: true }).states).toEqual(before);
    expect(textIn(await holder.read("k", "eventual"))).toBe("old");
  });

  test("does not answer as a replaced instance, or after it has lost entries", async () => {
    const { group } = await quiescent();
    const host = group.host(1);
    const zombie = host.superseded();
    expect(() => zombie.quorumRead(requestTo(host))).toThrow();
    host.storage.markDamaged();
    expect(restarted(host).replica.quorumRead(requestTo(host))).toMatchObject({ status: "not_leader" });
  });

  test("refuses a request without keys, or with a wrong slot", async () => {
    const host = (await quiescent()).group.host(1);
    expect(host.replica.quorumRead(requestTo(host, []))).toMatchObject({ reason: "keys: expected 1 to 1000, got 0" });
    const wrong = [{ key: "k", slot: slotOf("k") ^ 1 }];
    expect(host.replica.quorumRead(requestTo(host, wrong))).toMatchObject({ status: "invalid" });
  });
});

describe("a follower with an unapplied write", () => {
  const VALUE = "v".repeat(500_000);

  /** A quiescent group in one isolate, whose last write is a large value of another key than `k`. */
  async function holding() {
    const group = new ShardGroup({ replicas: 3, regions: ["weur"] });
    const memory = new IsolateMemory(() => group.clock.nowMs);
    group.memory = memory;
    hibernate(group);
    await group.lead(0);
    const writer = new Edge(group);
    await writer.put("k", "old");
    await group.clock.pass(2 * T.quiesceAfterMs);
    await writer.put("other", VALUE);
    const { holder } = followersOf(group);
    const fork = vi.spyOn(Store.prototype, "fork");
    onTestFinished(() => fork.mockRestore());
    const read = (key = "k") => holder.replica.quorumRead(requestTo(holder, [target(key)]));
    const forksOfThreeReads = () => {
      fork.mockClear();
      for (let at = 0; at < 3; at++) expect(read()).toMatchObject({ result: { isPending: false } });
      return fork.mock.calls.length;
    };
    return { group, memory, writer, holder, read, forksOfThreeReads };
  }

  test("applies it once for all reads, and decides for each key whether it is pending", async () => {
    const { group, writer, holder, read, forksOfThreeReads } = await holding();
    expect([forksOfThreeReads(), forksOfThreeReads()]).toEqual([1, 0]);
    const request = { ...requestTo(holder, [target("other")]), valueBytesMax: VALUE.length * 2 };
    expect(holder.replica.quorumRead(request)).toMatchObject({ result: { isPending: true } });
    group.network.fault(followersOf(group).skipped.member, "silent");
    await writer.put("k", "newer");
    expect(read()).toMatchObject({ result: { items: [{ entry: { size: "newer".length } }] } });
  });

  test("shows the entry of a later leader that has replaced it at the same index", async () => {
    const { group, holder, read } = await holding();
    const { lastIndex, term } = holder.replica.status();
    expect(read()).toMatchObject({ result: { isPending: false } });
    const data = encodeBatch({ stampMs: group.clock.nowMs, mutations: [holder.putRequest("k", "later").mutation] });
    const entry = withChecksum({ index: lastIndex, term: term + 1, kind: "batch", data });
    await group.clock.until(
      Promise.resolve(
        holder.replica.receive({
          ...{ v: PROTOCOL_VERSION, kind: "append", from: followersOf(group).skipped.member, to: holder.member },
          ...{ term: term + 1, prevIndex: lastIndex - 1, prevTerm: term, entries: [entry], commit: lastIndex - 1 },
          ...{ sequence: 1, sentAtMs: 0, leaseMs: 0, leaseHeld: false, echoMs: 0, quiesce: false },
        }),
      ),
    );
    expect(read()).toMatchObject({
      last: { index: lastIndex, term: term + 1 },
      result: { isPending: true, items: [{ entry: { size: "later".length } }] },
    });
  });

  test("counts the fork in the isolate's budget, until the write is applied", async () => {
    const { group, memory, forksOfThreeReads } = await holding();
    const applied = await holding();
    const before = memory.retained.bytes;
    forksOfThreeReads();
    expect(memory.retained.bytes - before).toBeGreaterThan(VALUE.length);
    for (const one of [group, applied.group]) {
      for (let at = 0; at < 20; at++) await one.clock.until(one.host(0).put("k", "new"));
      await one.clock.pass(T.quiesceAfterMs);
    }
    expect(memory.retained.bytes).toBe(applied.memory.retained.bytes);
  });

  test("keeps no fork while the isolate is short of memory, and still answers", async () => {
    const { memory, forksOfThreeReads } = await holding();
    const neighbour = { caller: "neighbour", durationMs: 60_000 };
    const before = memory.retained.bytes;
    forksOfThreeReads();
    memory.retained.hold(neighbour, ISOLATE_LIMITS.retained);
    expect([forksOfThreeReads(), forksOfThreeReads()]).toEqual([2, 3]);
    memory.retained.hold(neighbour, 0);
    expect(memory.retained.bytes).toBeLessThanOrEqual(before);
    expect([forksOfThreeReads(), forksOfThreeReads()]).toEqual([1, 0]);
  });
});
