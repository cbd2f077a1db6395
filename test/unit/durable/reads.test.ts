// Reads at each level through a whole group: which replica answers, from what, and what is refused.

import { describe, expect, test, vi } from "vitest";
import { EVENTUAL_AGE_MS_MAX, MAJORITY_WAIT_MS, SHORT_WAIT_MS } from "../../../durable/shard/access/contact.ts";
import { WAITING_READS_MAX } from "../../../durable/shard/access/read-queue.ts";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { type Host, restarted, ShardGroup, T, textIn } from "./shard-group.ts";

async function written(group: ShardGroup, key: string, text: string, options = {}) {
  const reply = await group.clock.until(group.host(0).put(key, text, options));
  if (reply.status !== "ok") throw new Error(`not written: ${JSON.stringify(reply)}`);
  return reply.from;
}

describe("strong", () => {
  test("with a lease, the leader answers from memory, without a call or a promise", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await written(group, "k", "v");
    const calls = group.network.calls.length;
    const reply = leader.read("k");
    if (reply instanceof Promise) throw new Error("it was not answered at once");
    expect(textIn(reply)).toBe("v");
    expect(reply).toMatchObject({ level: "strong", from: { role: "leader", replica: 0 } });
    expect(group.network.calls).toHaveLength(calls);
  });

  test("without a lease, one round with a majority confirms all waiting reads", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await written(group, "k", "v");
    leader.replica.transferLeadership(1);
    // The successor's vote request gets no answer, so the leader keeps its term, but not its lease.
    group.network.fault("1.1", "silent");
    await group.clock.pass(T.electionMinMs + T.heartbeatMs);
    expect(leader.replica.status()).toMatchObject({ role: "leader", leaseRemainingMs: 0 });
    const calls = group.network.calls.length;
    const replies = await group.clock.until(Promise.all(Array.from({ length: 50 }, () => leader.read("k"))));
    expect(new Set(replies.map(textIn))).toEqual(new Set(["v"]));
    expect(group.network.calls.length - calls).toBeLessThan(10);
  });

  // Race: the round may take as long as a network partition, while reads below `strong` need none.
  test("in one call with reads that need no round, it does not delay them", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await written(group, "k", "v");
    const strong = leader.readRequest("k");
    const eventual = leader.readRequest("k", "eventual");
    const answered = leader.replica.readTogether([strong, eventual]);
    if (answered instanceof Promise) throw new Error("they were not answered at once");
    expect(answered).toMatchObject([{ status: "ok" }, { status: "ok" }]);
    group.network.fault("0.1", "silent");
    await group.clock.pass(T.leaseMs * 2);
    const mixed = leader.replica.readTogether([strong, eventual, strong]);
    if (mixed instanceof Promise) throw new Error("the eventual read was kept waiting");
    expect(mixed).toMatchObject([undefined, { status: "ok", level: "eventual" }, undefined]);
    const waiting = leader.replica.readTogether([strong, strong]);
    expect(waiting).toBeInstanceOf(Promise);
    expect(await group.clock.until(Promise.resolve(waiting))).toHaveLength(2);
  });

  test("a follower sends the client to the leader", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    expect(await group.clock.until(group.host(1).read("k"))).toEqual({ status: "not_leader", leader: 0, term: 1 });
  });

  test("a quiescent follower names its leader at once, without waking the group", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await group.clock.pass(2 * T.quiesceAfterMs);
    const startMs = group.clock.nowMs;
    expect(await group.clock.until(group.host(1).read("k"))).toEqual({ status: "not_leader", leader: 0, term: 1 });
    for (const { replica } of group.hosts) expect(replica.status().quiesced).toBe(true);
    expect(group.clock.nowMs).toBe(startMs);
  });

  test("a follower that suspects its leader waits for the election instead of naming that leader", async () => {
    const group = new ShardGroup();
    (await group.lead(0)).crash();
    expect(await group.host(1).read("k")).toMatchObject({ status: "not_leader", leader: 0 });
    const reply = await group.clock.until(group.host(1).comeBack());
    expect(reply).toMatchObject({ status: "ok", from: { role: "leader", replica: 1 } });
  });

  test("a leader that is cut off stops answering before another one can write", async () => {
    const group = new ShardGroup();
    const old = await group.lead(0);
    await written(group, "k", "old");
    group.network.fault("0.1", "refused");
    for (const host of group.hosts.slice(1)) {
      void host.comeBack();
    }
    const successor = await group.newLeader(group.hosts.slice(1));
    await group.clock.until(successor.put("k", "new"));
    const late = old.read("k");
    group.network.fault("0.1", undefined);
    expect(await group.clock.until(late)).toMatchObject({ status: "not_leader" });
  });

  test("a replaced instance of the leader that still answers from memory loses its lease before a successor can write", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await written(group, "k", "old");
    const zombie = leader.superseded();
    const request = { v: 1, to: leader.name, epoch: 0, slot: leader.putRequest("k", "").slot, key: "k" };
    for (const host of group.hosts) void host.comeBack();
    let zombieAnswers = 0;
    while (!group.hosts.some((host) => host.replica.status().role === "leader")) {
      const reply = zombie.read({ ...request, level: "strong" });
      if (reply instanceof Promise) reply.catch(() => undefined);
      else zombieAnswers++;
      await group.clock.pass(5);
    }
    expect(zombieAnswers).toBeGreaterThan(0);
    const reply = zombie.read({ ...request, level: "strong" });
    expect(reply).toBeInstanceOf(Promise);
    await expect(reply).rejects.toThrow();
  });

  test("a leader that keeps its office on slow links also serves reads", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    for (const delayMs of [300, 450, 650]) {
      group.network.oneWayMs = delayMs;
      await written(group, "k", `${delayMs}`);
    }
    expect(textIn(await group.clock.until(leader.read("k")))).toBe("650");
  });

  test("if no majority confirms the leadership, the read fails when the leader steps down", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("0.1", "silent");
    await group.clock.pass(T.leaseMs);
    const startMs = group.clock.nowMs;
    const reply = await group.clock.until(leader.read("k"));
    expect(["unavailable", "not_leader"]).toContain(reply.status);
    expect(group.clock.nowMs - startMs).toBeLessThanOrEqual(1_200);
  });

  test.runIf(IS_FULL_EFFORT)("reads are shed when too many wait", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("0.1", "silent");
    await group.clock.pass(T.leaseMs);
    const replies = await group.clock.until(
      Promise.all(Array.from({ length: WAITING_READS_MAX + 1 }, () => leader.read("k"))),
    );
    expect(replies.filter(({ status }) => status === "overloaded")).toHaveLength(1);
  });
});

describe("bounded and eventual", () => {
  test("a follower that has heard the leader lately answers within the bound", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v");
    await group.clock.pass(2 * T.heartbeatMs);
    const reply = await group.clock.until(group.host(1).read("k", "bounded", { boundMs: 3 * T.heartbeatMs }));
    expect(textIn(reply)).toBe("v");
    expect(reply).toMatchObject({ level: "bounded" });
  });

  test("a follower that is too stale refuses, and still answers eventual reads", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v");
    await group.clock.pass(2 * T.heartbeatMs);
    group.network.fault("1.1", "refused");
    await group.clock.pass(300);
    const follower = group.host(1);
    expect(await group.clock.until(follower.read("k", "bounded", { boundMs: 200 }))).toMatchObject({
      status: "not_leader",
    });
    expect(textIn(await follower.read("k", "eventual"))).toBe("v");
  });

  test("a replica that has not heard of its leader for long asks before it answers an eventual read", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "old");
    await group.clock.pass(2 * T.heartbeatMs);
    const follower = group.host(1);
    group.network.fault(follower.member, "refused");
    await written(group, "k", "new");
    await group.clock.pass(EVENTUAL_AGE_MS_MAX - 5_000);
    group.network.fault(follower.member, undefined);
    expect(textIn(await follower.read("k", "eventual"))).toBe("old");
    await group.clock.pass(10_000);
    expect(await group.clock.until(follower.read("k", "eventual"))).toMatchObject({ status: "not_leader", leader: 0 });
    // Without a majority, it answers with what it has. Only the first read waits as long as cold starts may take.
    group.network.fault(follower.member, "silent");
    for (const waitMs of [MAJORITY_WAIT_MS, SHORT_WAIT_MS]) {
      const startMs = group.clock.nowMs;
      expect(textIn(await group.clock.until(follower.read("k", "eventual")))).toBe("old");
      expect(group.clock.nowMs - startMs).toBe(waitMs);
    }
  });

  test("while a group wakes, no replica answers an eventual read without an old write", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "old");
    await group.clock.pass(2 * T.heartbeatMs);
    group.network.fault("1.1", "refused");
    await written(group, "k", "new");
    await group.clock.pass(10 * EVENTUAL_AGE_MS_MAX);
    group.network.fault("1.1", undefined);
    for (const host of group.hosts) restarted(host);
    const write = group.host(0).put("other", "v");
    const reads = [];
    for (let ms = 0; ms < 500; ms++, await group.clock.pass(1))
      reads.push(...group.hosts.map((host) => host.read("k", "eventual")));
    const [replies] = await group.clock.until(Promise.all([Promise.all(reads), write]));
    expect(new Set(replies.filter(({ status }) => status === "ok").map(textIn))).toEqual(new Set(["new"]));
  });

  test("race: a follower of five hears first from a quiescent leader that does not know it was deposed", async () => {
    const group = new ShardGroup({ replicas: 5 });
    await group.lead(0);
    await written(group, "k", "old");
    await group.clock.pass(EVENTUAL_AGE_MS_MAX);
    for (const member of ["0.1", "1.1"]) group.network.fault(member, "refused");
    await group.clock.until((await group.newLeader(group.hosts.slice(2))).put("k", "new"));
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    for (const member of ["0.1", "1.1"]) group.network.fault(member, undefined);
    expect(await group.clock.until(group.host(1).read("k", "eventual"))).toMatchObject({ status: "not_leader" });
  });

  test("a replica that lacks nothing asks once a minute", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v");
    await group.clock.pass(T.quiesceAfterMs * 4);
    const follower = restarted(group.host(1));
    group.network.calls.length = 0;
    for (let second = 0; second < 120; second++) {
      expect(textIn(await group.clock.until(follower.read("k", "eventual")))).toBe("v");
      await group.clock.pass(1_000);
    }
    expect(group.network.calls.map(({ kind }) => kind)).toEqual(["ping", "ping"]);
  });

  test("only the leader meets a bound of zero", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await written(group, "k", "v");
    expect(await group.clock.until(group.host(1).read("k", "bounded"))).toMatchObject({ status: "not_leader" });
    expect(await leader.read("k", "bounded")).toMatchObject({ status: "ok", level: "strong" });
  });

  test("values are left out if the caller has them", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await written(group, "k", "value");
    const sizeOf = async (options: Parameters<Host["read"]>[2]) => {
      const reply = await leader.read("k", "strong", options);
      return reply.status === "ok" && [reply.entry?.value?.byteLength, reply.entry?.size];
    };
    expect(await sizeOf({})).toEqual([5, 5]);
    expect(await sizeOf({ omitValue: true })).toEqual([undefined, 5]);
    expect(await sizeOf({ omitValueOfVersions: [1] })).toEqual([undefined, 5]);
    expect(await sizeOf({ omitValueOfVersions: [2] })).toEqual([5, 5]);
  });
});

describe("time", () => {
  test("entries do not expire earlier on a follower whose clock is ahead", async () => {
    const group = new ShardGroup();
    const follower = group.host(1);
    follower.clockOffsetMs = 60_000;
    const leader = await group.lead(0);
    await written(group, "k", "v", { ttlMs: 1_000 });
    await group.clock.pass(900);
    expect(textIn(await follower.read("k", "eventual"))).toBe("v");
    await group.clock.pass(200);
    expect(textIn(await group.clock.until(leader.read("k")))).toBeUndefined();
    expect(textIn(await follower.read("k", "eventual"))).toBeUndefined();
  });

  test("a sleeping replica that restarts has the last write too, although its commit was not stored", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v");
    await group.clock.pass(20_000);
    for (const host of group.hosts) {
      host.crash();
      host.restart();
      expect(textIn(await group.clock.until(host.read("k", "eventual")))).toBe("v");
      expect(host.replica.status()).toMatchObject({ quiesced: true });
    }
  });

  test.for([
    { after: "a restart", hasVoted: false },
    { after: "an election that a restart has interrupted", hasVoted: true },
  ])("followers whose clocks are ahead keep to the clock of the last leader after $after", async ({ hasVoted }) => {
    const group = new ShardGroup();
    for (const at of [1, 2]) group.host(at).clockOffsetMs = 3_600_000;
    await group.lead(0);
    await written(group, "k", "v", { ttlMs: 600_000 });
    await group.clock.pass(599_000);
    for (const { storage } of hasVoted ? group.hosts.slice(1) : [])
      storage.saveHardState({ ...storage.hardState, term: storage.hardState.term + 1, vote: "2.1" });
    for (const host of group.hosts) restarted(host);
    expect(textIn(await group.clock.until(group.host(1).read("k", "eventual")))).toBe("v");
    await group.clock.pass(1_200);
    expect(textIn(await group.clock.until(group.host(1).read("k", "eventual")))).toBeUndefined();
  });

  test("a follower does not adopt the clock of a losing candidate whose pong is older than the election", async () => {
    const group = new ShardGroup();
    const [loser, follower, winner] = [group.host(0), group.host(1), group.host(2)];
    for (const host of [loser, follower]) host.clockOffsetMs = 3_600_000;
    await group.lead(0);
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    loser.storage.saveHardState({ ...loser.storage.hardState, term: loser.storage.hardState.term + 1 });
    restarted(loser);
    const delivery = Promise.withResolvers<void>();
    const call = group.network.call.bind(group.network);
    vi.spyOn(group.network, "call").mockImplementationOnce((ping, run) =>
      call(ping, run).finally(() => delivery.promise),
    );
    const read = follower.read("k", "eventual");
    await group.clock.pass(2 * group.network.oneWayMs);
    expect(group.network.calls.at(-1)).toMatchObject({ kind: "ping", to: loser.member });
    loser.crash();
    await group.clock.until((await group.newLeader([winner])).put("k", "v", { ttlMs: 600_000 }));
    await group.clock.when(() => follower.replica.status().keys === 1);
    delivery.resolve();
    expect(textIn(await group.clock.until(read))).toBe("v");
  });

  test("a follower that has joined since the election does not adopt the clock of its loser", async () => {
    const group = new ShardGroup();
    const [loser, joined, winner] = [group.host(0), group.host(1), group.host(2)];
    for (const host of [joined, loser]) host.clockOffsetMs = 3_600_000;
    await group.lead(2);
    await group.clock.until(winner.put("k", "v", { ttlMs: 600_000 }));
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    joined.storage.saveHardState({ ...joined.storage.hardState, vote: undefined });
    loser.storage.saveHardState({ ...loser.storage.hardState, vote: loser.member, winner: winner.member });
    for (const host of [joined, loser]) restarted(host);
    expect(textIn(await group.clock.until(joined.read("k", "eventual")))).toBe("v");
  });

  test("a follower does not adopt the clock of a quiescent leader that does not know it was deposed", async () => {
    const group = new ShardGroup();
    const [deposed, follower, leader] = [group.host(0), group.host(1), group.host(2)];
    deposed.clockOffsetMs = 3_600_000;
    await group.lead(0);
    await group.clock.pass(EVENTUAL_AGE_MS_MAX);
    group.network.fault(deposed.member, "refused");
    await group.clock.until((await group.newLeader([leader])).put("k", "v", { ttlMs: 600_000 }));
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    leader.crash();
    group.network.fault(deposed.member, undefined);
    expect(deposed.replica.status().role).toBe("leader");
    expect(await group.clock.until(follower.read("k", "eventual"))).toMatchObject({ status: "not_leader" });
  });

  test("race: a follower does not adopt a deposed leader's clock from a pong that the successor's entry overtakes", async () => {
    const group = new ShardGroup();
    const [deposed, follower, successor] = [group.host(0), group.host(1), group.host(2)];
    deposed.clockOffsetMs = 3_600_000;
    await group.lead(0);
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    const delivery = Promise.withResolvers<void>();
    const call = group.network.call.bind(group.network);
    vi.spyOn(group.network, "call").mockImplementationOnce((ping, run) =>
      call(ping, run).finally(() => delivery.promise),
    );
    const read = follower.read("k", "eventual");
    await group.clock.pass(2 * group.network.oneWayMs);
    expect(group.network.calls.at(-1)).toMatchObject({ kind: "ping", to: deposed.member });
    group.network.fault(deposed.member, "refused");
    await group.clock.until((await group.newLeader([successor])).put("k", "v", { ttlMs: 600_000 }));
    await group.clock.when(() => follower.replica.status().keys === 1);
    delivery.resolve();
    expect(textIn(await group.clock.until(read))).toBe("v");
  });

  test("a follower takes the time from a leader that a failed election has not deposed, with one ping", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v", { ttlMs: 600_000 });
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    const follower = group.host(1);
    follower.storage.saveHardState({ ...follower.storage.hardState, term: follower.storage.hardState.term + 1 });
    restarted(follower);
    group.host(2).crash();
    group.network.calls.length = 0;
    expect(textIn(await group.clock.until(follower.read("k", "eventual")))).toBe("v");
    expect(group.network.calls.map(({ kind }) => kind)).toEqual(["ping"]);
  });

  test.each(["eventual", "bounded"] as const)("the time of an idle follower keeps up for %s reads", async (level) => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v", { ttlMs: 600_000 });
    await group.clock.pass(601_000);
    const reply = await group.clock.until(group.host(1).read("k", level, { boundMs: 3_600_000 }));
    expect(reply).toMatchObject({ status: "ok", level, entry: undefined });
  });

  test("the leader's next message corrects a follower whose clock has jumped since it asked for the time", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await group.clock.pass(2 * EVENTUAL_AGE_MS_MAX);
    const follower = group.host(1);
    await group.clock.until(follower.read("k", "eventual"));
    follower.clockOffsetMs += 3_600_000;
    for (let write = 0; write < 4; write++) await written(group, "k", "v", { ttlMs: 600_000 });
    expect(textIn(await group.clock.until(follower.read("k", "eventual")))).toBe("v");
  });

  test("a follower asks only once whether a sliding lifetime has really ended", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v", { slidingMs: 20_000 });
    await group.clock.pass(30_000);
    group.network.calls.length = 0;
    for (let read = 0; read < 3; read++)
      expect(await group.clock.until(group.host(1).read("k", "eventual"))).toMatchObject({ entry: undefined });
    expect(group.network.calls.map(({ kind }) => kind)).toEqual(["ping"]);
  });

  test("a follower whose time lags reports an access as soon as it is due", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await written(group, "k", "v", { slidingMs: 500_000 });
    await group.clock.pass(50_100);
    expect(await group.host(1).read("k", "eventual")).toMatchObject({ entry: { isAccessDue: true } });
  });

  test("entries do not expire early on a follower whose clock runs fast while the group sleeps", async () => {
    const group = new ShardGroup();
    const follower = group.host(1);
    await group.lead(0);
    await written(group, "k", "v", { ttlMs: 600_000 });
    await group.clock.pass(590_000);
    expect(follower.replica.status().quiesced).toBe(true);
    // 4 % faster than the leader's clock, which the protocol allows.
    follower.clockOffsetMs += 590_000 * 0.04;
    expect(textIn(await group.clock.until(follower.read("k", "eventual")))).toBe("v");
  });
});
