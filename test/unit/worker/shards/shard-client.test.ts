import { describe, expect, it } from "vitest";
import { storedKey } from "../../../../common/keys/keyspace.ts";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { BatchReply, ReadReply, WriteReply } from "../../../../durable/wire/protocol.ts";
import { RETRY_BUDGET } from "../../../../routing/balancing/request-budget.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { buildTopology, type Topology } from "../../../../routing/topology/topology.ts";
import { HEDGE_AFTER_MS_MIN } from "../../../../worker/shards/call/call-round.ts";
import {
  createShardClient,
  SHARD_CLIENT_DEFAULTS,
  type ShardClientOptions,
  TOPOLOGY_READ_INTERVAL_MS,
} from "../../../../worker/shards/client/shard-client.ts";
import { CrowdedShards } from "../../../../worker/shards/crowded-shards.ts";
import { STALLED_SIZE } from "../../../../worker/shards/limit/window.ts";
import type { ClientRead } from "../../../../worker/shards/operations.ts";
import type { ReplicaPort } from "../../../../worker/shards/ports.ts";
import { settle } from "../../../support/manual-clock.ts";
import { CLUSTER, connectionLost, createWorld, from, readOk, shedByPlatform, stored } from "../fake-world.ts";

const KEY = "greeting";
const SLOT = slotOf(KEY);
const STRONG: ClientRead = { key: KEY, slot: SLOT, level: "strong" };
const EVENTUAL: ClientRead = { key: KEY, slot: SLOT, level: "eventual" };
const DELETE: KeyMutation = { kind: "delete", key: KEY, slot: SLOT };
const REPEATABLE: KeyMutation = { ...DELETE, idempotency: { id: "once", fingerprint: "f" } };

const deleted = (replica: number, term = 1): WriteReply => ({
  status: "ok",
  outcome: { kind: "deleted", existed: true },
  from: from(replica, "leader", term),
  clockMs: 0,
});
const notLeader = (leader?: number, term = 1): Extract<ReadReply, { status: "not_leader" }> => ({
  status: "not_leader",
  leader,
  term,
});

function setUp(options: Partial<ShardClientOptions> = {}, topology?: Topology) {
  const world = createWorld(topology);
  return { ...world, client: createShardClient({ ...world, options }) };
}

/** The state of a call, without waiting for it. Vitest fails the run if the call rejects. */
function track<T>(promise: Promise<T>): { result: T | undefined } {
  const tracked: { result: T | undefined } = { result: undefined };
  void promise.then((result) => {
    tracked.result = result;
  });
  return tracked;
}

describe("the way to the leader", () => {
  it("is one call and two timers, which are gone afterwards, when the guess is right", async () => {
    const { client, port, clock } = setUp();
    port.onRead = () => readOk(from(0));
    expect(await client.read(STRONG)).toMatchObject({ status: "ok" });
    expect(port.asked("read")).toEqual([0]);
    // One timer is the attempt's timeout. The other is the heartbeat for readers that would share the call.
    expect([clock.started, clock.pending]).toEqual([2, 0]);
  });

  it("tells the replica its name and the epoch by which it was chosen", async () => {
    const { client, port } = setUp();
    port.onRead = () => readOk(from(0));
    await client.read(STRONG);
    expect(port.calls[0]?.request).toEqual({
      v: 1,
      to: "halo:test:s0:r0:g1",
      epoch: 0,
      slot: SLOT,
      key: KEY,
      level: "strong",
    });
  });

  it("follows the hint of a replica that does not lead, and remembers it", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) => (replica === 2 ? deleted(2) : notLeader(2));
    expect(await client.write(DELETE)).toMatchObject({ status: "ok", from: { replica: 2 } });
    await client.write(DELETE);
    expect(port.asked("write")).toEqual([0, 2, 2]);
  });

  it("asks the others when the replica knows no leader", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) => (replica === 1 ? deleted(1) : notLeader());
    await client.write(DELETE);
    expect(port.asked("write")).toEqual([0, 1]);
  });

  it("does not loop when two replicas name each other as leader", async () => {
    const { client, port, clock } = setUp({ deadlineMs: 1_000 });
    port.onWrite = ({ replica }) => notLeader(replica === 0 ? 1 : 0);
    const call = track(client.write(DELETE));
    await clock.pass(1_100);
    expect(call.result).toMatchObject({ status: "unavailable" });
    // Every round asks each of the three replicas at most once. Pauses between rounds last 5 ms at first and soon 37
    // ms.
    expect(port.asked("write").length).toBeLessThan((1_000 / 35) * 3);
  });

  it("keeps the known leader when a hint of an older term arrives", async () => {
    const { client, port } = setUp();
    port.onRead = ({ replica }) => (replica === 1 ? readOk(from(1, "leader", 7)) : notLeader(1, 7));
    await client.read(STRONG);
    port.onRead = ({ replica }) =>
      replica === 0
        ? { status: "unavailable", reason: "cut off", leader: 2, term: 3 }
        : readOk(from(replica, "follower", 7));
    await client.read(EVENTUAL);
    expect(port.asked("read").slice(-2)).toEqual([0, 2]);
    port.calls.length = 0;
    port.onRead = ({ replica }) => (replica === 1 ? readOk(from(1, "leader", 7)) : notLeader(1, 7));
    await client.read(STRONG);
    expect(port.asked("read")).toEqual([1]);
  });
});

describe("a leader that is known", () => {
  it("is still asked while it says that it is not ready", async () => {
    const { client, port } = setUp();
    port.onRead = ({ replica }) => (replica === 1 ? readOk(from(1, "leader", 7)) : notLeader(1, 7));
    await client.read(STRONG);
    port.onRead = ({ replica }) =>
      replica === 1 ? { status: "unavailable", reason: "no quorum yet", leader: 1, term: 7 } : "silence";
    void client.read(STRONG);
    await settle();
    port.calls.length = 0;
    port.onRead = () => readOk(from(1, "leader", 7));
    await client.read(STRONG);
    expect(port.asked("read")).toEqual([1]);
  });

  it("is not replaced by the late answer of its predecessor", async () => {
    const { client, port, clock } = setUp();
    let answerLate: (reply: WriteReply) => void = () => {};
    port.onWrite = () =>
      new Promise((resolve) => {
        answerLate = resolve;
      });
    void client.write(DELETE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin);
    port.onRead = ({ replica }) => (replica === 1 ? readOk(from(1, "leader", 2)) : notLeader(1, 2));
    await client.read(STRONG);
    answerLate(deleted(0, 1));
    await settle();
    port.calls.length = 0;
    await client.read(STRONG);
    expect(port.asked("read")).toEqual([1]);
  });
});

describe("a leader that dies", () => {
  it("is checked by the others at once, and a strong read goes to its successor", async () => {
    const { client, port, clock } = setUp();
    let hasSuccessor = false;
    port.onRead = ({ replica }, { suspectedTerm }) => {
      if (replica === 0) return connectionLost();
      if (!hasSuccessor) return suspectedTerm === undefined ? notLeader(0) : notLeader();
      return replica === 1 ? readOk(from(1, "leader", 2)) : notLeader(1, 2);
    };
    const call = track(client.read(STRONG));
    await settle();
    // The edge has guessed the leader, so it learns the term from the first follower.
    expect(port.calls.map(({ request }) => request.suspectedTerm)).toEqual([undefined, undefined, undefined, 1]);
    await clock.pass(300);
    expect(call.result).toBeUndefined();
    // The dead replica is not asked a third time, although a follower has named it as leader.
    expect(port.asked("read").filter((replica) => replica === 0)).toEqual([0, 0]);
    hasSuccessor = true;
    await clock.pass(50);
    expect(call.result).toMatchObject({ status: "ok", from: { replica: 1 } });
  });

  it("makes a write that was in flight end as unknown", async () => {
    const { client, port } = setUp();
    port.onWrite = () => connectionLost();
    expect(await client.write(DELETE)).toMatchObject({ status: "unknown" });
    expect(port.asked("write")).toEqual([0]);
  });

  it("does not delay later writes, which go to the successor", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) =>
      replica === 0 ? connectionLost() : replica === 1 ? deleted(1, 2) : notLeader(1, 2);
    await client.write(DELETE);
    expect(await client.write(DELETE)).toMatchObject({ status: "ok", from: { replica: 1 } });
    expect(port.asked("write")).toEqual([0, 1]);
  });

  it("does not matter to a write that was certainly never sent", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? new Error("connect(): Connection refused") : deleted(1, 2));
    expect(await client.write(DELETE)).toMatchObject({ status: "ok", from: { replica: 1 } });
  });

  it("does not matter to a write that can be repeated", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? connectionLost() : deleted(1, 2));
    expect(await client.write(REPEATABLE)).toMatchObject({ status: "ok", from: { replica: 1 } });
  });

  it("has a successor that does not count as silent, although a call waited there for the election that it won", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? connectionLost() : replica === 1 ? "silence" : deleted(2, 2));
    void client.write(REPEATABLE);
    await settle();
    expect(port.asked("write")).toEqual([0, 0, 1]);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin - 1);
    port.onWrite = ({ replica }) => (replica === 1 ? deleted(1, 2) : notLeader(1, 2));
    await client.write(DELETE);
    await clock.pass(1);
    port.calls.length = 0;
    await client.write(DELETE);
    expect([port.asked("write"), port.checks]).toEqual([[1], []]);
    // If the replica already led when the call was sent, its silence counts.
    port.onWrite = () => "silence";
    void client.write(DELETE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin);
    port.calls.length = 0;
    void client.write(DELETE);
    expect(port.checks).toEqual([2]);
  });

  it("is asked again as soon as it wins an election", async () => {
    const { client, port, clock } = setUp();
    let term = 1;
    port.onRead = ({ replica }) => {
      if (replica !== 0) return notLeader(0, term);
      return term === 1 ? readOk(from(0)) : readOk(from(0, "leader", term));
    };
    await client.read(STRONG);
    port.onRead = ({ replica }) =>
      replica === 0 ? (term === 1 ? connectionLost() : readOk(from(0, "leader", term))) : notLeader(0, term);
    const call = track(client.read(STRONG));
    await clock.pass(30);
    expect(call.result).toBeUndefined();
    term = 2;
    await clock.pass(50);
    expect(call.result).toMatchObject({ status: "ok", from: { replica: 0, term: 2 } });
  });
});

describe("a leader that only this edge cannot reach", () => {
  it("gets no further write until a follower has confirmed it", async () => {
    const { client, port } = setUp();
    port.onWrite = () => deleted(0);
    await client.write(DELETE);
    const check = Promise.withResolvers<WriteReply>();
    port.onWrite = ({ replica }) => (replica === 0 ? connectionLost() : check.promise);
    await client.write(DELETE);
    port.calls.length = 0;
    for (let write = 0; write < 5; write++) void client.write(DELETE);
    await settle();
    expect(port.asked("write")).not.toContain(0);
    check.resolve(notLeader(0));
    await settle();
    expect(port.asked("write")).toContain(0);
  });
});

describe("a leader that freezes", () => {
  it("is suspected after a longer silence than a garbage collection causes", async () => {
    const { client, port, clock } = setUp();
    void client.write(REPEATABLE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin - 1);
    expect(port.asked("write")).toEqual([0]);
    await clock.pass(1);
    expect(port.asked("write")).toEqual([0, 1]);
  });

  it("is suspected in time even if a follower still names it as leader", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = () => deleted(0, 1);
    await client.write(DELETE);
    port.onWrite = () => "silence";
    void client.write(DELETE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin - 1);
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : notLeader(0, 1));
    void client.read(EVENTUAL);
    await settle();
    void client.read({ ...EVENTUAL, level: "bounded", boundMs: 1_000 });
    await clock.pass(1);
    void client.write(DELETE);
    expect(port.checks).toHaveLength(1);
  });

  it("is checked by a limited number of calls, however many requests wait for it", async () => {
    const { client, port, clock } = setUp();
    for (let write = 0; write < 10 * STALLED_SIZE; write++) void client.write(REPEATABLE);
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin);
    expect(port.asked("write").filter((replica) => replica !== 0).length).toBeLessThanOrEqual(2 * STALLED_SIZE);
  });

  it("is asked last by an edge that had lost all replicas, however the policy orders them", async () => {
    const world = createWorld();
    const { port, clock } = world;
    const balancer = { order: <C>(candidates: readonly C[]) => candidates, retain: () => {} };
    const client = createShardClient({ ...world, balancer });
    port.onWrite = connectionLost;
    void client.write(REPEATABLE);
    await clock.pass(2 * SHARD_CLIENT_DEFAULTS.deadlineMs);
    port.onWrite = ({ replica }) => (replica === 0 ? "silence" : replica === 1 ? deleted(1, 2) : notLeader(1, 2));
    const write = track(client.write(DELETE));
    await settle();
    expect(write.result?.status).toBe("ok");
  });

  it("makes a write that cannot be repeated end as unknown after one attempt", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = () => deleted(0);
    await client.write(DELETE);
    port.onWrite = () => "silence";
    port.calls.length = 0;
    const call = track(client.write(DELETE));
    await clock.pass(SHARD_CLIENT_DEFAULTS.attemptMs - 1);
    expect(call.result).toBeUndefined();
    await clock.pass(1);
    expect(call.result).toMatchObject({ status: "unknown" });
    expect(port.asked("write")).toEqual([0]);
    expect(clock.pending).toBe(0);
  });

  it("lets a strong read and a repeatable write look for its successor in the meantime", async () => {
    const { client, port, clock } = setUp();
    port.onRead = ({ replica }) =>
      replica === 0 ? "silence" : replica === 1 ? readOk(from(1, "leader", 2)) : notLeader(1, 2);
    port.onWrite = ({ replica }) => (replica === 0 ? "silence" : replica === 1 ? deleted(1, 2) : notLeader(1, 2));
    const [read, write] = [track(client.read(STRONG)), track(client.write(REPEATABLE))];
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin);
    expect(read.result).toMatchObject({ status: "ok", from: { replica: 1 } });
    expect(write.result).toMatchObject({ status: "ok", from: { replica: 1 } });
  });

  it("stays leader if it thaws in time", async () => {
    const { client, port, clock } = setUp();
    let thaw: (reply: WriteReply) => void = () => {};
    port.onWrite = () =>
      new Promise((resolve) => {
        thaw = resolve;
      });
    const call = track(client.write(DELETE));
    await clock.pass(400);
    thaw(deleted(0));
    await settle();
    expect(call.result).toMatchObject({ status: "ok" });
    port.onWrite = () => deleted(0);
    await client.write(DELETE);
    expect(port.asked("write")).toEqual([0, 0]);
  });

  it("does no harm when its answer comes after the request was answered", async () => {
    const { client, port, clock } = setUp();
    let reject: (error: Error) => void = () => {};
    port.onRead = ({ replica }) => {
      if (replica === 1) return readOk(from(1, "leader", 2));
      return new Promise((_, fail) => {
        reject = fail;
      });
    };
    const call = track(client.read(STRONG));
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin);
    reject(connectionLost());
    await settle();
    expect(call.result).toMatchObject({ status: "ok", from: { replica: 1 } });
    expect(clock.pending).toBe(0);
  });
});

describe("an outage", () => {
  const REQUESTS = 100;
  const OUTAGE_MS = 3_000;
  const { reserve, share, perSecond } = RETRY_BUDGET;
  const ROUNDS_MAX = REQUESTS + reserve + REQUESTS * share + (perSecond * OUTAGE_MS) / 1_000;

  it("is not made worse by retries: beyond the reserve, they are a tenth of the requests and a few a second", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = () => notLeader();
    const calls = Array.from({ length: REQUESTS }, () => track(client.write(DELETE)));
    await clock.pass(OUTAGE_MS);
    // A round asks each of the three replicas at most once.
    expect(port.asked("write").length).toBeLessThanOrEqual(3 * ROUNDS_MAX);
    expect(calls.filter(({ result }) => result !== undefined)).toEqual([]);
    port.calls.length = 0;
    port.onWrite = ({ replica }) => (replica === 1 ? deleted(1, 2) : notLeader(1, 2));
    // A request with retry budget finds the new leader. Those without follow it at once.
    await clock.pass(200);
    expect(calls.filter(({ result }) => result?.status === "ok")).toHaveLength(REQUESTS);
    expect(port.asked("write").length).toBeLessThanOrEqual(REQUESTS + 3 * 10);
  });

  it("leaves no write waiting for the retry budget once a new leader is known", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? "silence" : replica === 1 ? deleted(1, 2) : notLeader(1, 2));
    const calls = Array.from({ length: 2 * reserve }, () => track(client.write(REPEATABLE)));
    await clock.pass(SHARD_CLIENT_DEFAULTS.silenceMsMin + SHARD_CLIENT_DEFAULTS.backoffMaxMs);
    expect(calls.filter(({ result }) => result?.status === "ok")).toHaveLength(calls.length);
  });

  it("that is over before the deadline fails no read", async () => {
    const { client, port, clock } = setUp();
    port.onRead = () => connectionLost();
    const calls = Array.from({ length: REQUESTS }, () => track(client.read(EVENTUAL)));
    await clock.pass(OUTAGE_MS);
    expect(port.asked("read").length).toBeLessThanOrEqual(ROUNDS_MAX);
    port.onRead = ({ replica }) => readOk(from(replica, "follower"));
    await clock.pass(1_500);
    expect(calls.filter(({ result }) => result?.status === "ok")).toHaveLength(REQUESTS);
  });
});

describe("an attempt that was given up", () => {
  it("still answers the request with a result", async () => {
    const { client, port, clock } = setUp();
    const late = Promise.withResolvers<WriteReply>();
    port.onWrite = () => late.promise;
    const call = track(client.write(REPEATABLE));
    port.onWrite = () => notLeader();
    await clock.pass(2 * SHARD_CLIENT_DEFAULTS.attemptMs);
    late.resolve(deleted(0));
    await settle();
    expect(call.result).toMatchObject({ status: "ok" });
    expect(clock.pending).toBe(0);
  });

  /** Replica 0 leads, and holds every call. Returns the function that answers the first one, after it was repeated. */
  async function repeatedAtLeader<Reply>(world: ReturnType<typeof setUp>, hold: (reply: () => Promise<Reply>) => void) {
    const held: ((reply: Reply) => void)[] = [];
    hold(() => new Promise((resolve) => held.push(resolve)));
    while (held.length < 2) await world.clock.pass(10);
    await world.clock.pass(0.9 * SHARD_CLIENT_DEFAULTS.attemptMs);
    return (reply: Reply) => held[0]?.(reply);
  }

  it("race: does not count the repetition that it overtakes as silence of the same leader", async () => {
    const world = setUp();
    const { client, port } = world;
    port.onRead = () => readOk(from(0));
    await client.read(STRONG);
    const answer = await repeatedAtLeader<WriteReply>(world, (held) => {
      port.onWrite = ({ replica }) => (replica === 0 ? held() : notLeader(0));
      void client.write(REPEATABLE);
    });
    answer(deleted(0));
    await settle();
    port.calls.length = 0;
    void client.write(DELETE);
    expect(port.asked("write")).toEqual([0]);
  });

  it("race: reports no failure that the repetition of the write may overturn", async () => {
    const world = setUp();
    const { client, port } = world;
    let call: Promise<unknown> | undefined;
    const answer = await repeatedAtLeader<WriteReply>(world, (held) => {
      port.onWrite = ({ replica }) => (replica === 0 ? held() : notLeader(0));
      call = client.write(REPEATABLE);
    });
    answer({ status: "ok", outcome: { kind: "table_full" }, from: from(0), clockMs: 0 });
    expect(await call).toMatchObject({ status: "unknown" });
  });

  it("race: reports no such failure in a batch either", async () => {
    const world = setUp();
    const { client, port } = world;
    let call: Promise<unknown> | undefined;
    const answer = await repeatedAtLeader<BatchReply>(world, (held) => {
      port.onBatch = ({ replica }) => (replica === 0 ? held() : notLeader(0));
      call = client.batch([REPEATABLE], { level: "strong" });
    });
    const items = [{ kind: "outcome", outcome: { kind: "table_full" } }] as const;
    answer({ status: "ok", items, level: "strong", from: from(0), clockMs: 0 });
    expect(await call).toMatchObject({ items: [{ kind: "unknown" }] });
  });

  it("no longer ends the request with a refusal", async () => {
    const { client, port, clock } = setUp();
    let answerLate: (reply: WriteReply) => void = () => {};
    port.onWrite = ({ replica }) => {
      if (replica !== 0) return notLeader();
      return new Promise((resolve) => {
        answerLate = resolve;
      });
    };
    const call = track(client.write(REPEATABLE));
    await clock.pass(SHARD_CLIENT_DEFAULTS.attemptMs);
    const firstAnswer = answerLate;
    await clock.pass(100);
    firstAnswer({ status: "invalid", reason: "late" });
    await settle();
    expect(call.result).toBeUndefined();
    await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
    expect(call.result).toMatchObject({ status: "unknown" });
  });
});

describe("the policy of balancing", () => {
  const eventually = async ({ client, port }: ReturnType<typeof setUp>, reads: readonly Partial<ClientRead>[]) => {
    port.onRead = ({ replica }) => readOk(from(replica, replica === 2 ? "leader" : "follower", 7));
    await client.read(STRONG);
    port.onWrite = ({ replica }) => (replica === 2 ? deleted(2, 7) : notLeader(2, 7));
    await client.write(DELETE);
    port.calls.length = 0;
    for (const read of reads) await client.read({ ...EVENTUAL, ...read });
    return port.asked("read");
  };

  it("is that of the request, or else of the namespace, or else of the deployment", async () => {
    const world = setUp();
    // By the distances between regions, a region is 0 away from itself.
    expect(await eventually(world, [{}, {}, { balance: "nearest" }, { balance: "nearest" }])).toEqual([0, 1, 0, 0]);
    const namespaced = createWorld();
    namespaced.policies.ofNamespace.set("near", "nearest");
    const other = { ...namespaced, client: createShardClient(namespaced) };
    const inNamespace = { key: storedKey("near", KEY), slot: slotOf(storedKey("near", KEY)) };
    const reads = [inNamespace, inNamespace, { ...inNamespace, balance: "round-robin" as const }];
    expect(await eventually(other, [...reads, reads[2] ?? {}])).toEqual([0, 0, 0, 1]);
  });

  it("decides which replica is asked for the leader, if only the leader can answer", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) => (replica === 2 ? deleted(2) : notLeader());
    // The edge guesses that replica 0 leads. For an isolate in weur, replica 1 is the nearest of the others.
    await client.write(DELETE, { balance: "nearest" });
    expect(port.asked("write")).toEqual([0, 1, 2]);
    const other = setUp();
    // Three reads in turn, which show that replica 2 is the fastest.
    other.port.onRead = ({ replica }) =>
      new Promise((resolve) =>
        other.clock.after(replica === 2 ? 1 : 5, () => resolve(readOk(from(replica, "follower")))),
      );
    for (let read = 0; read < 3; read++) {
      const answered = other.client.read(EVENTUAL);
      await other.clock.pass(5);
      await answered;
    }
    other.port.onWrite = port.onWrite;
    await other.client.write(DELETE, { balance: "nearest" });
    expect(other.port.asked("write")).toEqual([0, 2]);
  });

  it("avoids a replica that has lost to a hedge, before its breaker opens", async () => {
    const { client, port, clock } = setUp();
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : readOk(from(replica, "follower")));
    for (let read = 0; read < 2; read++) {
      void client.read({ ...EVENTUAL, balance: "nearest" });
      await clock.pass(SHARD_CLIENT_DEFAULTS.hedgeAfterMs);
    }
    expect(port.asked("read")).toEqual([0, 1, 1]);
    expect(client.breakers().map(({ state }) => state)).toEqual(["closed", "closed", "closed"]);
  });

  it("counts a read as in flight until it is answered", async () => {
    const { client, port, clock } = setUp();
    const read = () => void client.read({ ...EVENTUAL, balance: "p2c" });
    // With this world's random number, p2c compares replicas 0 and 2. It prefers 0 unless that has more calls in flight.
    port.onRead = ({ replica }) => readOk(from(replica, "follower"));
    for (let count = 0; count < 2; count++) {
      read();
      await settle();
    }
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : readOk(from(replica, "follower")));
    read();
    read();
    await clock.pass(0);
    expect(port.asked("read")).toEqual([0, 0, 0, 2]);
  });
});

describe("reads that any replica may serve", () => {
  it("are hedged when the first replica is silent, and the first good answer wins", async () => {
    const { client, port, clock } = setUp();
    port.onRead = ({ replica }) =>
      replica === 0 ? "silence" : readOk(from(replica, "follower"), { level: "eventual" });
    const call = track(client.read(EVENTUAL));
    await clock.pass(SHARD_CLIENT_DEFAULTS.hedgeAfterMs - 1);
    expect(port.asked("read")).toEqual([0]);
    await clock.pass(1);
    expect(call.result).toMatchObject({ status: "ok", from: { role: "follower" } });
    expect(clock.pending).toBe(0);
  });

  it("go to the next replica at once if one cannot meet the level, and to the leader last", async () => {
    const { client, port } = setUp();
    port.onRead = ({ replica }) =>
      replica === 1 ? readOk(from(1)) : { status: "unavailable", reason: "too stale", leader: 1, term: 1 };
    await client.read(STRONG);
    port.calls.length = 0;
    expect(await client.read({ ...EVENTUAL, level: "bounded", boundMs: 5_000 })).toMatchObject({ status: "ok" });
    expect(port.asked("read")).toEqual([0, 2, 1]);
    expect(port.calls[0]?.request).toMatchObject({ level: "bounded", boundMs: 5_000 });
  });

  it("go elsewhere when one replica sheds load", async () => {
    const { client, port } = setUp();
    port.onRead = ({ replica }) =>
      replica === 0 ? { status: "overloaded", retryAfterMs: 500 } : readOk(from(replica, "follower"));
    expect(await client.read(EVENTUAL)).toMatchObject({ status: "ok", from: { replica: 1 } });
  });

  it("stop paying for a frozen replica after a few hedges", async () => {
    const { client, port, clock } = setUp();
    port.onRead = ({ replica }) => (replica === 1 ? "silence" : readOk(from(replica, "follower")));
    const asked = async (reads: number) => {
      for (let read = 0; read < reads; read++) {
        void client.read(EVENTUAL);
        await clock.pass(SHARD_CLIENT_DEFAULTS.hedgeAfterMs);
      }
      return port.asked("read").filter((replica) => replica === 1).length;
    };
    // Each read that starts with this replica adds 50 ms of silence. After 300 ms it counts as silent.
    expect(await asked(18)).toBe(6);
    expect(await asked(3)).toBe(6);
  });

  it("are hedged when they are slower than most, once the usual time is known", async () => {
    const { client, port, clock } = setUp();
    const answerAfter = (ms: number) => (replica: number) =>
      new Promise<ReadReply>((resolve) => {
        clock.after(ms, () => resolve(readOk(from(replica, "follower"))));
      });
    port.onRead = ({ replica }) => answerAfter(20)(replica);
    for (let read = 0; read < 60; read++) {
      void client.read(EVENTUAL);
      await clock.pass(20);
    }
    port.calls.length = 0;
    port.onRead = ({ replica }) => (replica === 0 ? "silence" : readOk(from(replica, "follower")));
    for (let read = 0; read < 3; read++) void client.read(EVENTUAL);
    await clock.pass(19);
    expect(port.asked("read").toSorted()).toEqual([0, 1, 2]);
    await clock.pass(6);
    expect(port.asked("read")).toHaveLength(4);
    expect(clock.pending).toBe(0);
  });

  it("are not hedged if they are so fast that a hedge would not help", async () => {
    const { client, port, clock } = setUp();
    port.onRead = ({ replica }) => readOk(from(replica, "follower"));
    for (let read = 0; read < 60; read++) await client.read(EVENTUAL);
    port.calls.length = 0;
    port.onRead = () => "silence";
    void client.read(EVENTUAL);
    await clock.pass(HEDGE_AFTER_MS_MIN - 1);
    expect(port.asked("read")).toHaveLength(1);
    await clock.pass(1);
    expect(port.asked("read")).toHaveLength(2);
  });

  it("skip a replica whose breaker is open, and try it again later with a few requests", async () => {
    const { client, port, clock } = setUp();
    let isDead = true;
    port.onRead = ({ replica }) => (replica === 1 && isDead ? connectionLost() : readOk(from(replica, "follower")));
    for (let read = 0; read < 12; read++) await client.read(EVENTUAL);
    expect(port.asked("read").filter((replica) => replica === 1)).toEqual([1, 1]);
    isDead = false;
    await clock.pass(10_000);
    for (let read = 0; read < 12; read++) await client.read(EVENTUAL);
    expect(port.asked("read").filter((replica) => replica === 1).length).toBeGreaterThan(1);
  });

  it("end as unavailable, with the reason, if no replica can meet the level before the deadline", async () => {
    const { client, port, clock } = setUp();
    port.onRead = () => ({ status: "unavailable", reason: "no quorum", term: 1 });
    const call = track(client.read(EVENTUAL));
    await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs - 1);
    expect(call.result).toBeUndefined();
    await clock.pass(1);
    expect(call.result).toMatchObject({ status: "unavailable", reason: "no quorum" });
    expect(clock.pending).toBe(0);
  });
});

/** Two shards, of which the first owns every slot. */
const ALL_ON_FIRST: Topology = { ...buildTopology({ ...CLUSTER, shards: 2 }), slots: buildTopology(CLUSTER).slots };

describe("a topology that has moved on", () => {
  const older = ALL_ON_FIRST;
  const newer: Topology = { ...older, epoch: 1, slots: older.slots.map(() => 1) };

  it("costs one extra hop once, and none afterwards", async () => {
    const { client, port, topology } = setUp({}, older);
    port.onWrite = ({ shard }) =>
      shard === 0 ? { status: "wrong_owner", topology: newer } : stored(from(0, "leader", 1, 1, 1));
    expect(await client.write(DELETE)).toMatchObject({ status: "ok", from: { shard: 1 } });
    expect(topology.view.epoch).toBe(1);
    await client.write(DELETE);
    expect(port.calls.map(({ shard, request }) => [shard, "epoch" in request && request.epoch])).toEqual([
      [0, 0],
      [1, 1],
      [1, 1],
    ]);
  });

  it("race: is installed before the marks of the same reply are shared with the topology", async () => {
    const world = createWorld(older);
    const epochs: number[] = [];
    const crowded = new CrowdedShards(() => epochs.push(world.topology.view.epoch));
    const refusal = { status: "wrong_owner", topology: newer, isCrowded: true } as const;
    world.port.onRead = ({ shard }) => (shard === 0 ? refusal : readOk(from(0, "leader", 1, 1, 1)));
    await createShardClient({ ...world, crowded }).read(STRONG);
    expect(epochs).toEqual([1]);
  });

  it("is followed at once the first time, then only after pauses, until the deadline", async () => {
    const { client, port, clock } = setUp({}, older);
    let epoch = 0;
    port.onRead = ({ shard }) => {
      epoch++;
      return { status: "wrong_owner", topology: { ...newer, epoch, slots: older.slots.map(() => 1 - shard) } };
    };
    const call = track(client.read(STRONG));
    await settle();
    expect(port.calls.map(({ shard }) => shard)).toEqual([0, 1]);
    await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
    expect(call.result).toMatchObject({ status: "unavailable", reason: expect.stringContaining("do not agree") });
    // A pause follows every second hop. Pauses last 5 ms at first and soon 37 ms.
    expect(port.asked("read").length).toBeLessThan((SHARD_CLIENT_DEFAULTS.deadlineMs / 35) * 2);
    expect(clock.pending).toBe(0);
  });

  it("makes an answer of the old owner void, even if it comes first", async () => {
    const { client, port, clock } = setUp({}, older);
    let answerLate: (reply: ReadReply) => void = () => {};
    port.onRead = ({ shard, replica }) => {
      if (shard === 1) return "silence";
      if (replica !== 0) return { status: "wrong_owner", topology: newer };
      return new Promise((resolve) => {
        answerLate = resolve;
      });
    };
    const call = track(client.read(EVENTUAL));
    await clock.pass(SHARD_CLIENT_DEFAULTS.hedgeAfterMs);
    port.onRead = ({ replica }) => readOk(from(replica, "follower", 1, 1, 1));
    answerLate(readOk(from(0, "leader")));
    await clock.pass(SHARD_CLIENT_DEFAULTS.hedgeAfterMs);
    expect(call.result).toMatchObject({ status: "ok", from: { shard: 1 } });
  });

  it("does not take a late answer of the old shard's leader for one of the new shard's", async () => {
    const { client, port, clock } = setUp({}, older);
    let answerLate: (reply: ReadReply) => void = () => {};
    port.onRead = ({ shard, replica }) => {
      if (shard === 1) return readOk(from(replica, "follower", 1, 1, 1));
      if (replica !== 0) return { status: "wrong_owner", topology: newer };
      return new Promise((resolve) => {
        answerLate = resolve;
      });
    };
    const call = track(client.read(EVENTUAL));
    await clock.pass(SHARD_CLIENT_DEFAULTS.hedgeAfterMs);
    expect(call.result).toMatchObject({ status: "ok", from: { shard: 1 } });
    answerLate(readOk(from(0, "leader", 9)));
    await settle();
    port.calls.length = 0;
    port.onRead = ({ replica }) => readOk(from(replica, "leader", 1, 1, 1));
    await client.read(STRONG);
    expect(port.calls.map(({ shard }) => shard)).toEqual([1]);
  });

  it("makes a write end as unknown if the old owner had not answered it", async () => {
    const { client, port, clock } = setUp({}, older);
    // Replica 0 does not answer, but may have applied the write. The hedge learns that the slot has moved to a shard
    // without a leader.
    port.onWrite = ({ shard, replica }) => {
      if (shard === 1) return notLeader();
      return replica === 0 ? "silence" : { status: "wrong_owner", topology: newer };
    };
    const call = track(client.write(REPEATABLE));
    await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
    expect(call.result).toMatchObject({ status: "unknown" });
  });

  it("is fetched from the Directory if no known replica can serve, at a limited rate, and followed at once", async () => {
    let asked = 0;
    const refreshTopology = (): Promise<unknown> => {
      asked++;
      return asked < 3 ? Promise.reject(new Error("out of reach")) : Promise.resolve(newer);
    };
    const world = createWorld(older);
    const client = createShardClient({ ...world, refreshTopology });
    const { port, clock } = world;
    port.onWrite = ({ shard }) => (shard === 0 ? new Error("gone") : stored(from(0, "leader", 1, 1, 1)));
    const call = track(client.write(REPEATABLE));
    await clock.pass(2 * TOPOLOGY_READ_INTERVAL_MS - 1);
    expect(asked).toBe(2);
    expect(call.result).toBeUndefined();
    await clock.pass(500);
    expect(asked).toBe(3);
    expect(call.result).toMatchObject({ status: "ok", from: { shard: 1 } });
  });

  it("does not make the edge forget the leader and its term", async () => {
    const { client, port, topology } = setUp({}, older);
    port.onRead = ({ replica }) => (replica === 2 ? readOk(from(2, "leader", 7)) : notLeader(2, 7));
    await client.read(STRONG);
    expect(topology.maybeInstall({ ...older, epoch: 1 })).toBe(true);
    port.onRead = ({ replica }) =>
      replica === 0
        ? { status: "unavailable", reason: "cut off", leader: 1, term: 3 }
        : readOk(from(replica, "follower", 7));
    await client.read(EVENTUAL);
    port.calls.length = 0;
    port.onRead = ({ replica }) => (replica === 2 ? readOk(from(2, "leader", 7)) : notLeader(2, 7));
    await client.read(STRONG);
    expect(port.asked("read")).toEqual([2]);
  });

  it("does not make the edge forget which replicas are down: even the leader is asked before them", async () => {
    const { client, port, topology } = setUp({}, older);
    port.onRead = ({ replica }) => (replica === 2 ? readOk(from(2, "leader", 7)) : notLeader(2, 7));
    await client.read(STRONG);
    port.onRead = ({ replica }) => (replica === 0 ? connectionLost() : readOk(from(replica, "follower", 7)));
    await client.read(EVENTUAL);
    expect(topology.maybeInstall({ ...older, epoch: 1 })).toBe(true);
    port.calls.length = 0;
    port.onRead = ({ replica }) =>
      replica === 2 ? readOk(from(2, "leader", 7)) : { status: "unavailable", reason: "too stale", leader: 2, term: 7 };
    await client.read(EVENTUAL);
    expect(port.asked("read")).toEqual([1, 2]);
  });

  const unfit: [string, Topology][] = [
    ["no newer", { ...newer, epoch: 0 }],
    ["of another cluster", { ...newer, cluster: "other" }],
    ["broken", { ...newer, slots: [1] }],
  ];
  for (const [name, document] of unfit) {
    it(`is not taken from a document that is ${name}`, async () => {
      const { client, port, topology, clock } = setUp({}, older);
      port.onRead = () => ({ status: "wrong_owner", topology: document });
      const call = track(client.read(STRONG));
      await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
      expect(call.result).toMatchObject({ status: "unavailable" });
      expect(topology.view.topology).toEqual(older);
      expect(port.calls.every(({ shard }) => shard === 0)).toBe(true);
    });
  }
});

describe("a slot that its owner has given away, before a document says so", () => {
  const planned: Topology = {
    ...ALL_ON_FIRST,
    epoch: 5,
    moves: [{ slot: SLOT, from: 0, to: 1, epoch: 5 }],
  };
  const moved = { slot: SLOT, shard: 1, epoch: 5 };
  const sentAway = { status: "wrong_owner", topology: planned, moved: [moved] } as const;

  it("costs one extra hop once, and none afterwards", async () => {
    const { client, port, topology } = setUp({}, planned);
    port.onWrite = ({ shard }) => (shard === 0 ? sentAway : stored(from(0, "leader", 1, 1, 1)));
    expect(await client.write(DELETE)).toMatchObject({ status: "ok", from: { shard: 1 } });
    expect(await client.write(DELETE)).toMatchObject({ status: "ok", from: { shard: 1 } });
    expect(port.calls.map(({ shard }) => shard)).toEqual([0, 1, 1]);
    expect(topology.view.ownerOf(SLOT).shard).toBe(1);
  });

  it("is asked for again until its new owner knows that it owns it", async () => {
    const { client, port, clock } = setUp({}, planned);
    let asked = 0;
    port.onWrite = ({ shard }) => {
      if (shard === 0) return sentAway;
      asked++;
      return asked <= 3 ? { status: "wrong_owner", topology: planned } : stored(from(0, "leader", 1, 1, 1));
    };
    const call = track(client.write(DELETE));
    await clock.pass(200);
    expect(call.result).toMatchObject({ status: "ok", from: { shard: 1 } });
    expect(port.calls.map(({ shard }) => shard)).toEqual([0, 1, 1, 1, 1]);
  });

  it("has its new owner remembered until a topology records this move or a later one", async () => {
    const { client, port, topology } = setUp({}, planned);
    port.onRead = ({ shard }) => (shard === 0 ? sentAway : readOk(from(0, "leader", 1, 1, 1)));
    await client.read(STRONG);
    // This epoch is about the move of another slot.
    topology.maybeInstall({ ...planned, epoch: 6 });
    expect(topology.view.ownerOf(SLOT).shard).toBe(1);
    const { moves: _, ...back } = planned;
    topology.maybeInstall({ ...back, epoch: 9, movedAt: [{ epoch: 8, slots: [SLOT] }] });
    expect(topology.view.ownerOf(SLOT).shard).toBe(0);
    // The former owner may repeat the first move, which is no longer news.
    expect(topology.maybeMove([moved])).toBe(false);
    expect(topology.view.ownerOf(SLOT).shard).toBe(0);
  });

  it("is ignored if the named shard or slot does not exist", () => {
    const { topology } = setUp({}, planned);
    for (const wrong of [{ shard: 7 }, { slot: 1_024 }, { slot: -1 }, { slot: 0.5 }, { epoch: 0 }]) {
      expect(topology.maybeMove([{ ...moved, ...wrong }])).toBe(false);
    }
    expect(topology.view.topology).toEqual(planned);
  });
});

describe("a quorum read of a write whose commit the voters do not know", () => {
  // A follower that answers a retry states its own term, which may not be that of the entry.
  it.each([
    ["leader", 0],
    ["follower", 1],
  ] as const)("after a %s has acknowledged it here, makes %i further calls", async (role, calls) => {
    const { client, port, clock } = setUp();
    const result = { items: [{ kind: "entry" }], isPending: true, voters: ["0", "1", "2"], clockMs: 0 } as const;
    const state = { status: "ok", role: "follower", term: 3, last: { term: 3, index: 8 }, askLeaderMs: 0 } as const;
    const quorumRead: ReplicaPort["quorumRead"] = async ({ replica }) => ({
      ...state,
      member: String(replica),
      result: { ...result, from: from(replica, "follower") },
    });
    Object.assign(port, { quorumRead });
    port.onWrite = () => stored(from(0, role, 3, 8));
    port.onRead = () => readOk(from(0));
    await client.write(DELETE);
    expect(await clock.until(client.read(STRONG))).toMatchObject({ status: "ok" });
    expect(port.asked("read")).toHaveLength(calls);
  });
});

it("quorum reads that prove nothing leave time for the call to a slow leader", async () => {
  const { client, port, clock } = setUp();
  const late = <Reply>(ms: number, reply: Reply) => new Promise<Reply>((done) => clock.after(ms, () => done(reply)));
  const state = { status: "ok", term: 1, last: { term: 1, index: 8 }, askLeaderMs: 0 } as const;
  // The leader's round trip takes 2.1 s. Without a lease, it needs a further 1.2 s to confirm a read with its followers.
  const quorumRead: ReplicaPort["quorumRead"] = ({ replica }) =>
    replica === 0
      ? late(2_100, { ...state, role: "leader", member: "0" } as const)
      : late(100, { ...state, role: "follower", member: String(replica) } as const);
  Object.assign(port, { quorumRead });
  port.onRead = ({ replica }) =>
    replica === 0 ? late(3_300, readOk(from(0))) : { status: "not_leader", leader: 0, term: 1 };
  const statuses = [];
  while (statuses.length < 5) statuses.push((await clock.until(client.read(STRONG))).status);
  expect(statuses).toEqual(Array(5).fill("ok"));
});

it("a quorum read that leaves early still keeps the next call from the silent leader", async () => {
  const { client, port, clock } = setUp({ deadlineMs: 2_000 });
  const late = <Reply>(reply: Reply) => new Promise<Reply>((done) => clock.after(200, () => done(reply)));
  port.onRead = () => late(readOk(from(0)));
  await clock.until(client.read(STRONG));
  await clock.pass(1_000);
  const state = { status: "ok", role: "follower", term: 1, last: { term: 1, index: 8 }, askLeaderMs: 0 } as const;
  const quorumRead: ReplicaPort["quorumRead"] = ({ replica }) =>
    replica === 0 ? new Promise(() => {}) : late({ ...state, member: String(replica) });
  Object.assign(port, { quorumRead });
  port.calls.length = 0;
  port.onRead = ({ replica }) => (replica === 0 ? "silence" : late(readOk(from(replica, "leader", 2))));
  expect(await clock.until(client.read(STRONG))).toMatchObject({ status: "ok" });
  expect(port.asked("read")).not.toContain(0);
});

it("the result of a quorum read says that its replica was busy", async () => {
  const { client, port, clock } = setUp();
  const result = { items: [{ kind: "entry" }], isPending: false, voters: ["0", "1", "2"], clockMs: 0 } as const;
  const state = { status: "ok", role: "follower", term: 3, last: { term: 3, index: 8 }, askLeaderMs: 0 } as const;
  const quorumRead: ReplicaPort["quorumRead"] = async ({ replica }) => ({
    ...{ ...state, busyHeldMs: 1 },
    member: String(replica),
    result: { ...result, from: from(replica, "follower") },
  });
  Object.assign(port, { quorumRead });
  expect(await clock.until(client.read(STRONG))).toMatchObject({ status: "ok", busyHeldMs: 1 });
  expect(port.asked("read")).toEqual([]);
});

it("the result of a fill within a quorum read also says that its replica was busy", async () => {
  const { client, port, clock } = setUp();
  const state = { status: "ok", role: "leader", term: 1, last: { term: 1, index: 8 }, askLeaderMs: 0 } as const;
  Object.assign(port, { quorumRead: async () => ({ ...state, member: "0", busyHeldMs: 1, filled: readOk(from(0)) }) });
  const fill = client.fill({ key: KEY, slot: SLOT, leaseMs: 1_000, waitMs: 0, isEarly: false, holder: "me" });
  expect(await clock.until(fill)).toMatchObject({ status: "ok", busyHeldMs: 1 });
});

describe("refusals that end a request", () => {
  it("a shed write is not sent again", async () => {
    const { client, port } = setUp();
    port.onWrite = () => ({ status: "overloaded", retryAfterMs: 250 });
    expect(await client.write(REPEATABLE)).toEqual({ status: "overloaded", retryAfterMs: 250 });
    expect(port.asked("write")).toEqual([0]);
  });

  it("a repeated write that finds no capacity ends as unknown: the first attempt may have found it", async () => {
    const { client, port } = setUp();
    const full = { status: "full", reason: "no room" } as const;
    port.onWrite = () => full;
    expect(await client.write(REPEATABLE)).toEqual(full);
    let sent = 0;
    port.onWrite = () => (++sent === 1 ? connectionLost() : full);
    expect(await client.write(REPEATABLE)).toMatchObject({ status: "unknown", reason: "no room" });
    expect(sent).toBe(2);
  });

  it("a replica that sheds gets only few of the requests that it would shed, and all more urgent ones", async () => {
    const world = createWorld();
    // A random number above SHED_TRICKLE.
    const client = createShardClient({ ...world, random: () => 0.5 });
    const { port, clock } = world;
    port.onWrite = () => deleted(0);
    await client.write(DELETE);
    port.calls.length = 0;
    port.onWrite = () => ({ status: "overloaded", retryAfterMs: 400, shedFrom: 3 });
    await client.write(DELETE);
    expect(await client.write(DELETE)).toEqual({ status: "overloaded", retryAfterMs: 400 });
    expect(await client.write(DELETE, { urgency: 7 })).toMatchObject({ status: "overloaded" });
    expect(await client.read(STRONG)).toMatchObject({ status: "overloaded" });
    expect(port.calls).toHaveLength(1);
    port.onWrite = () => deleted(0);
    expect(await client.write(DELETE, { urgency: 2 })).toMatchObject({ status: "ok" });
    expect(port.calls.at(-1)?.request).toMatchObject({ urgency: 2 });
    await clock.pass(399);
    expect(await client.write(DELETE)).toEqual({ status: "overloaded", retryAfterMs: 1 });
    await clock.pass(1);
    expect(await client.write(DELETE)).toMatchObject({ status: "ok" });
    expect(port.calls.at(-1)?.request).not.toHaveProperty("urgency");
  });

  it("a replica that sheds still gets a few requests, so that the edge notices when it stops", async () => {
    const world = createWorld();
    let draw = 0.05;
    const client = createShardClient({ ...world, random: () => draw });
    world.port.onWrite = () => deleted(0);
    await client.write(DELETE);
    world.port.calls.length = 0;
    world.port.onWrite = () => ({ status: "overloaded", retryAfterMs: 400, shedFrom: 0 });
    await client.write(DELETE);
    await client.write(DELETE);
    draw = 0.1;
    await client.write(DELETE);
    expect(world.port.calls).toHaveLength(2);
  });

  it("a read that one replica would shed goes to another", async () => {
    const { client, port } = setUp();
    port.onRead = ({ replica }) =>
      replica === 0 ? { status: "overloaded", retryAfterMs: 1_000, shedFrom: 0 } : readOk(from(replica, "follower"));
    for (let read = 0; read < 6; read++) expect(await client.read(EVENTUAL)).toMatchObject({ status: "ok" });
    expect(port.asked("read").filter((replica) => replica === 0)).toHaveLength(1);
  });

  it("a write that is shed because of its own demands does not hold other requests back", async () => {
    const { client, port } = setUp();
    port.onWrite = () => ({ status: "overloaded", retryAfterMs: 1_000 });
    await client.write(DELETE);
    port.onWrite = () => deleted(0);
    expect(await client.write(DELETE)).toMatchObject({ status: "ok" });
  });

  it.for([1, 2, 9])("after %d calls shed by the platform, the next request is sent and succeeds", async (count) => {
    const { client, port, clock } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? shedByPlatform() : notLeader(0));
    for (let shed = 0; shed < count; shed++) await clock.until(client.write(REPEATABLE));
    const startedMs = clock.nowMs;
    port.onWrite = () => deleted(0);
    expect(await clock.until(client.write(DELETE))).toMatchObject({ status: "ok" });
    expect(clock.nowMs > startedMs, "it has waited for a pause").toBe(count > 1);
  });

  it("a call shed by the platform is not repeated, and does not count against the replica", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? shedByPlatform() : notLeader(0));
    expect(await client.write(REPEATABLE)).toMatchObject({ status: "overloaded" });
    expect(port.asked("write").filter((replica) => replica === 0)).toEqual([0]);
    expect(client.breakers().map(({ state }) => state)).toEqual(["closed", "closed", "closed"]);
  });

  it("a request that the replica calls invalid is not sent again", async () => {
    const { client, port } = setUp();
    port.onRead = () => ({ status: "invalid", reason: "unknown protocol version" });
    expect(await client.read(STRONG)).toEqual({ status: "invalid", reason: "unknown protocol version" });
    expect(port.asked("read")).toEqual([0]);
  });

  it("a write whose outcome the replica does not know ends as unknown, unless it can be repeated", async () => {
    const { client, port } = setUp();
    port.onWrite = ({ replica }) =>
      replica === 0 ? { status: "unknown", reason: "deposed", term: 1 } : deleted(replica, 2);
    expect(await client.write(DELETE)).toMatchObject({ status: "unknown", reason: "deposed" });
    expect(await client.write(REPEATABLE)).toMatchObject({ status: "ok" });
  });

  it("a repeated write that ends without an answer is unknown, not unavailable: its first attempt may have worked", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = ({ replica }) => (replica === 0 ? connectionLost() : notLeader());
    const call = track(client.write(REPEATABLE));
    await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
    expect(call.result).toMatchObject({ status: "unknown" });
  });

  for (const reply of [
    { status: "overloaded", retryAfterMs: 250 },
    { status: "invalid", reason: "unknown protocol version" },
  ] as const) {
    it(`a repeated write that is then answered ${reply.status} is unknown all the same`, async () => {
      const { client, port } = setUp();
      port.onWrite = ({ replica }) => (replica === 0 ? connectionLost() : reply);
      expect(await client.write(REPEATABLE)).toMatchObject({ status: "unknown" });
    });
  }

  it("a write that no replica ever took is unavailable: nothing was changed", async () => {
    const { client, port, clock } = setUp();
    port.onWrite = () => notLeader();
    const call = track(client.write(DELETE));
    await clock.pass(SHARD_CLIENT_DEFAULTS.deadlineMs);
    expect(call.result).toMatchObject({ status: "unavailable" });
  });
});
