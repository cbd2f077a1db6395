// A group over time: sleeping and waking, checkpoints, snapshots, and peers that fail.

import { describe, expect, test, vi } from "vitest";
import { LATE_CALLS_MAX } from "../../../durable/shard/driver/late-peers.ts";
import { CALL_DEADLINE_MS } from "../../../durable/shard/driver/peer-calls.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { PART_DEADLINE_MS, streamSnapshot } from "../../../durable/shard/maintenance/snapshot-stream.ts";
import { hashBytes } from "../../../routing/hash.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { type Host, ShardGroup, T, textIn } from "./shard-group.ts";

/** Takes a checkpoint after a few keys, and keeps little log before it. */
const SMALL = { ...DEFAULT_CHECKPOINT_LIMITS, dirtyKeys: 10, entriesKept: 2 };

async function putMany(group: ShardGroup, leader: Host, from: number, to: number): Promise<void> {
  for (let at = from; at < to; at++) {
    const reply = await group.clock.until(leader.put(`k${at}`, `v${at}`));
    if (reply.status !== "ok") throw new Error(`not written: ${JSON.stringify(reply)}`);
  }
}

/** The first part of a snapshot for replica 1, which makes it write. */
function firstPart(group: ShardGroup) {
  return {
    v: 1,
    from: "0.1",
    to: "1.1",
    term: 1,
    meta: { index: 99, term: 1, membership: { voters: group.members, learners: [] } },
    part: 0,
    isLast: false,
    bytes: new Uint8Array(0),
    checksum: hashBytes(new Uint8Array(0)),
  };
}

describe("sleep", () => {
  test("an idle group has no timer armed and no call open", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 3);
    await group.clock.pass(T.quiesceAfterMs * 2);
    expect(group.clock.pending).toBe(0);
    for (const host of group.hosts) expect(host.replica.status().quiesced).toBe(true);
  });

  test("a group that was never used has no timer and no open call either", async () => {
    const group = new ShardGroup();
    await group.clock.pass(1);
    expect(group.clock.pending).toBe(0);
    expect(group.network.calls).toEqual([]);
  });

  test("a group whose members were all killed while busy becomes quiescent too", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 3);
    for (const host of group.hosts) host.crash();
    group.host(2).restart();
    await group.clock.pass(T.quiesceAfterMs * 2);
    expect(group.clock.pending).toBe(0);
  });

  test("the first request wakes the group in one round trip", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 1);
    await group.clock.pass(T.quiesceAfterMs * 2);
    const startMs = group.clock.nowMs;
    expect(await group.clock.until(leader.put("k0", "again"))).toMatchObject({ status: "ok", from: { term: 1 } });
    expect(group.clock.nowMs - startMs).toBe(2);
    for (const host of group.hosts) expect(host.replica.status().quiesced).toBe(false);
  });

  test("eventual reads do not wake a sleeping group", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 1);
    await group.clock.pass(T.quiesceAfterMs * 2);
    for (const host of group.hosts) expect(textIn(await host.read("k0", "eventual"))).toBe("v0");
    expect(group.clock.pending).toBe(0);
  });

  test("a request to a restarted follower of a sleeping leader is sent to that leader at once", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    await group.clock.pass(T.quiesceAfterMs * 2);
    group.host(2).crash();
    const follower = group.host(1);
    follower.crash();
    follower.restart();
    const startMs = group.clock.nowMs;
    expect(await group.clock.until(follower.put("k", "v"))).toEqual({ status: "not_leader", leader: 0, term: 1 });
    expect(group.clock.nowMs - startMs).toBeLessThan(10);
  });

  test("if the leader died in its sleep, its successor is elected at once", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 3);
    await group.clock.pass(T.quiesceAfterMs * 2);
    leader.crash();
    const follower = group.host(1);
    const startMs = group.clock.nowMs;
    await group.clock.until(follower.comeBack());
    expect(textIn(await group.clock.until(follower.read("k2")))).toBe("v2");
    expect(group.clock.nowMs - startMs).toBeLessThan(100);
  });
});

describe("checkpoints", () => {
  test("let the log be deleted, and a restart needs only the entries after them", async () => {
    const group = new ShardGroup({ checkpoints: SMALL });
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 35);
    const { checkpointIndex, firstIndex, lastIndex } = leader.replica.status();
    expect(checkpointIndex).toBeGreaterThan(20);
    expect(firstIndex).toBe(checkpointIndex - SMALL.entriesKept + 1);
    expect(lastIndex).toBeGreaterThan(checkpointIndex);
    for (const host of group.hosts) {
      host.crash();
      host.restart();
    }
    const successor = await group.newLeader(group.hosts);
    for (let at = 0; at < 35; at++) {
      expect(textIn(await group.clock.until(successor.read(`k${at}`)))).toBe(`v${at}`);
    }
  });

  test("that are half written are completed before one on demand begins, because storage takes rows in order", async () => {
    const group = new ShardGroup({ checkpoints: { ...SMALL, sliceRows: 1 } });
    const leader = await group.lead(0);
    const stageRows = vi.spyOn(leader.storage, "stageRows");
    const staged = () => stageRows.mock.calls.flatMap(([{ upserts }]) => upserts.map(({ key }) => key));
    let written = 0;
    while (staged().length === 0) await putMany(group, leader, written, ++written);
    await putMany(group, leader, written, ++written);
    expect(leader.storage.checkpointIndex).toBe(0);
    leader.replica.storeAll();
    expect(leader.storage.checkpointIndex).toBe(leader.replica.status().appliedIndex);
    expect(staged().sort()).toEqual(Array.from({ length: written }, (_, at) => `k${at}`).sort());
  });

  test("are due by the new log, not by the log that is kept for followers", async () => {
    const limits = { ...DEFAULT_CHECKPOINT_LIMITS, logBytes: 20_000, entriesKept: 1_000 };
    const group = new ShardGroup({ checkpoints: limits });
    const leader = await group.lead(0);
    for (let at = 0; at < 100; at++) await group.clock.until(leader.put("hot", "x".repeat(1_000)));
    expect(leader.replica.status().logBytes).toBeGreaterThan(0.9 * limits.logBytes);
    expect(leader.replica.status().logBytes).toBeLessThan(2.5 * limits.logBytes);
    expect(leader.replica.status().counters.checkpoints).toBeGreaterThanOrEqual(4);
    expect(leader.replica.status().counters.checkpoints).toBeLessThanOrEqual(6);
  });
});

/** Stops a replica for so long that the log no longer has the entries that it lacks. */
async function loseForGood(group: ShardGroup, number: number): Promise<void> {
  group.host(number).crash();
  await group.clock.pass(T.electionMaxMs);
}

describe("snapshots", () => {
  test("a follower that lacks deleted entries catches up in several parts while writes go on", async () => {
    const group = new ShardGroup({ checkpoints: SMALL });
    const leader = await group.lead(0);
    await loseForGood(group, 2);
    await putMany(group, leader, 0, 100);
    const { snapshots_sent: refused = 0 } = leader.replica.status().counters;
    group.host(2).restart();
    await putMany(group, leader, 100, 130);
    await group.clock.when(() => group.host(2).replica.status().appliedIndex >= leader.replica.status().appliedIndex);
    expect(group.network.calls.filter(({ kind }) => kind === "snapshot").length).toBeGreaterThan(5);
    expect(group.host(2).replica.status().counters.snapshots_installed).toBe(1);
    // No checkpoint has broken the stream off.
    expect(leader.replica.status().counters.snapshots_sent).toBe(refused + 1);
    for (let at = 0; at < 130; at++) expect(textIn(await group.host(2).read(`k${at}`, "eventual"))).toBe(`v${at}`);
    await putMany(group, leader, 130, 135);
    await group.clock.pass(T.heartbeatMs);
    expect(textIn(await group.host(2).read("k134", "eventual"))).toBe("v134");
    for (const host of group.hosts) expect(host.failures).toEqual([]);
  });

  test.each([
    { damaged: 2, isAborted: false, sent: 3, index: 7 },
    { damaged: 3, isAborted: false, sent: 3, index: undefined },
    { damaged: 1, isAborted: true, sent: 1, index: undefined },
  ])("a part that is damaged $damaged times is sent $sent times (aborted: $isAborted)", async (expected) => {
    const clock = new ManualClock();
    let sent = 0;
    const stream = {
      meta: { index: 7 },
      storage: { exportChunk: () => ({ bytes: Uint8Array.of(1), next: undefined }) },
      transport: { sendSnapshotPart: async () => ({ status: ++sent <= expected.damaged ? "damaged" : "done" }) },
      timers: { now: () => clock.nowMs, after: clock.after.bind(clock) },
      mayContinue: () => sent === 0 || !expected.isAborted,
    };
    const index = await streamSnapshot(stream as unknown as Parameters<typeof streamSnapshot>[0]);
    expect([sent, index, clock.pending]).toEqual([expected.sent, expected.index, 0]);
  });

  test("an installed snapshot is durable: the follower restarts from it and can lead", async () => {
    const group = new ShardGroup({ checkpoints: SMALL });
    const leader = await group.lead(0);
    await loseForGood(group, 2);
    await putMany(group, leader, 0, 40);
    group.host(2).restart();
    await group.clock.when(() => group.host(2).replica.status().counters.snapshots_installed === 1);
    await group.clock.pass(T.heartbeatMs * 2);
    group.host(2).crash();
    group.host(2).restart();
    leader.crash();
    group.host(1).crash();
    group.host(1).restart();
    const successor = await group.newLeader(group.hosts.slice(1));
    expect(textIn(await group.clock.until(successor.read("k39")))).toBe("v39");
  });

  test("a part that is never answered counts as lost, and the stream starts again", async () => {
    const group = new ShardGroup({ checkpoints: SMALL });
    const leader = await group.lead(0);
    await loseForGood(group, 2);
    await putMany(group, leader, 0, 40);
    group.host(2).restart();
    await group.clock.when(() => group.network.calls.filter(({ kind }) => kind === "snapshot").length === 2);
    group.network.fault("2.1", "silent");
    // Meanwhile, clients keep the group awake.
    for (let waitedMs = 0; waitedMs <= PART_DEADLINE_MS; waitedMs += 500) {
      await group.clock.until(leader.read("k0"));
      await group.clock.pass(500);
    }
    group.network.fault("2.1", undefined);
    await group.clock.when(() => group.host(2).replica.status().counters.snapshots_installed === 1);
    expect(leader.replica.status().counters.snapshots_sent).toBeGreaterThan(1);
  });

  test("a refused stream does not start again in a loop", async () => {
    const group = new ShardGroup({ checkpoints: SMALL });
    const leader = await group.lead(0);
    await loseForGood(group, 2);
    await putMany(group, leader, 0, 40);
    const before = group.network.calls.length;
    await group.clock.pass(1_000);
    // One attempt per heartbeat, and the heartbeats of the other follower.
    expect(group.network.calls.length - before).toBeLessThan((1_000 / T.heartbeatMs) * 4);
  });

  test("parts that are out of order, of an older term, or no longer needed get their own replies", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 2);
    const membership = { voters: group.members, learners: [] };
    const part = {
      v: 1,
      from: "0.1",
      to: "1.1",
      term: 1,
      meta: { index: 99, term: 1, membership },
      part: 3,
      isLast: false,
      bytes: new Uint8Array(0),
      checksum: hashBytes(new Uint8Array(0)),
    };
    const receiver = group.host(1).replica;
    expect(receiver.receiveSnapshotPart(part)).toEqual({ status: "refused", term: 1 });
    expect(receiver.receiveSnapshotPart({ ...part, term: 0 })).toEqual({ status: "refused", term: 1 });
    expect(receiver.receiveSnapshotPart({ ...part, meta: { index: 1, term: 1, membership } })).toEqual({
      status: "done",
    });
  });

  test("an instance whose storage fails during an import ends, as with any other write", async () => {
    const group = new ShardGroup();
    await group.lead(0);
    const host = group.host(1);
    const zombie = host.superseded();
    expect(() => zombie.receiveSnapshotPart(firstPart(group))).toThrow("superseded");
    expect(host.failures).toHaveLength(1);
  });

  test("a follower that fails while it checks on its leader leaves no promise without a handler", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    await putMany(group, leader, 0, 3);
    await group.clock.pass(T.quiesceAfterMs * 2);
    leader.crash();
    const host = group.host(1);
    void host.put("k", "v").catch(() => undefined);
    // Race: the instance fails before its call to the leader does. Vitest fails the run if a rejection has no handler.
    expect(() => host.superseded().receiveSnapshotPart(firstPart(group))).toThrow("superseded");
    await group.clock.pass(T.electionMaxMs);
    expect(host.failures).toHaveLength(1);
  });

  test("a write at an instance that was replaced is rejected, and leaves no promise without a handler", async () => {
    const group = new ShardGroup();
    const host = await group.lead(0);
    const { mutation: plain, ...request } = host.putRequest("plain", "v");
    // The leader looks a retry up in the table to know the size of its reply. By then, the write before it is queued.
    const { mutation: retry } = host.putRequest("k", "v", {
      idempotency: { id: "once", fingerprint: "f" },
      returnPrevious: true,
    });
    const zombie = host.superseded();
    const operations = [plain, retry].filter((operation) => operation.kind === "put");
    // Vitest fails the run if a rejected promise has no handler.
    await expect(zombie.batch({ ...request, level: "strong", operations })).rejects.toThrow("superseded");
  });
});

describe("broken peers", () => {
  test("a dead follower that lacks entries is not called in a loop", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.host(2).crash();
    await putMany(group, leader, 0, 1);
    const toDead = () => group.network.calls.filter(({ to }) => to === "2.1").length;
    const before = toDead();
    await group.clock.pass(1_000);
    expect(toDead() - before).toBeLessThanOrEqual(Math.ceil(1_000 / T.heartbeatMs) + 1);
  });

  test("a frozen follower is called less and less often, and the number of open calls is limited", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("2.1", "silent");
    await putMany(group, leader, 0, 1);
    const toFrozen = () => group.network.calls.filter(({ to }) => to === "2.1").length;
    const before = toFrozen();
    for (let second = 0; second < 90; second++) {
      await group.clock.until(leader.read("k0"));
      await group.clock.pass(1_000);
    }
    expect(toFrozen() - before).toBeLessThanOrEqual(LATE_CALLS_MAX);
    group.network.fault("2.1", undefined);
    expect(await group.clock.until(leader.put("k0", "v"))).toMatchObject({ status: "ok" });
  });

  test("an unanswered call counts as lost at its deadline, and its member gets no other call until then", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.network.fault("2.1", "silent");
    await putMany(group, leader, 0, 1);
    const toFrozen = () => group.network.calls.filter(({ to }) => to === "2.1").length;
    // The heartbeats of the first second leave before the leader notices. Then there is one attempt per second.
    await group.clock.pass(CALL_DEADLINE_MS + T.heartbeatMs * 2);
    const before = toFrozen();
    for (let second = 0; second < 10; second++) {
      await group.clock.until(leader.read("k0"));
      await group.clock.pass(1_000);
    }
    expect(toFrozen() - before).toBeLessThanOrEqual(12);
    group.network.fault("2.1", undefined);
    await group.clock.pass(CALL_DEADLINE_MS + T.heartbeatMs * 3);
    expect(textIn(await group.host(2).read("k0", "eventual"))).toBe("v0");
  });

  test("a follower that comes back is caught up within a heartbeat or two", async () => {
    const group = new ShardGroup();
    const leader = await group.lead(0);
    group.host(2).crash();
    await putMany(group, leader, 0, 20);
    group.host(2).restart();
    await group.clock.pass(2 * T.heartbeatMs);
    expect(textIn(await group.host(2).read("k19", "eventual"))).toBe("v19");
  });
});

test("the status of a leader names its members and how far they are", async () => {
  const group = new ShardGroup();
  const leader = await group.lead(0);
  await putMany(group, leader, 0, 3);
  await group.clock.pass(T.heartbeatMs);
  const status = leader.replica.status();
  expect(status).toMatchObject({ role: "leader", leader: 0, term: 1, keys: 3, quiesced: false });
  expect(status.members).toEqual([
    { id: "1.1", match: status.lastIndex, state: "replicate" },
    { id: "2.1", match: status.lastIndex, state: "replicate" },
  ]);
  expect(status.leaseRemainingMs).toBeGreaterThan(0);
});
