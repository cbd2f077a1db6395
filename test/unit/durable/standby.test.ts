// The standby: a copy of the shard outside its home that comes into being and stays by itself.

import { expect, test } from "vitest";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { completeStandby } from "../../../durable/shard/standby/takeover.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { decideQuorumRead, type QuorumAnswer } from "../../../durable/wire/quorum-read.ts";
import { slotOf } from "../../../routing/slots.ts";
import { type Host, restarted, ShardGroup, T, textIn } from "./shard-group.ts";

const SECOND = 1_000;
const MINUTE = 60 * SECOND;
const HOME = new Array(3).fill("weur");

/** A group whose replicas live in `weur`. The region nearest to it is `eeur`. */
async function scene(checkpoints = DEFAULT_CHECKPOINT_LIMITS) {
  const group = new ShardGroup({ checkpoints, regions: HOME });
  const standby = group.startReadReplica("eeur");
  return { group, standby, leader: await group.lead(0) };
}

type Scene = Awaited<ReturnType<typeof scene>>;

function callsOf({ group, standby }: Scene): number {
  return group.network.calls.filter(({ from, to }) => from === standby.member || to === standby.member).length;
}

/** What the standby would still have if it lost its memory now. */
function stored(standby: Host, key = "key"): string | undefined {
  const entry = completeStandby(standby.disk.open()).entry(slotOf(key), key);
  restarted(standby);
  return entry === undefined ? undefined : new TextDecoder().decode(entry.value);
}

test("a shard without readers has a copy elsewhere within a minute", async () => {
  const all = await scene();
  await all.group.clock.until(all.leader.put("key", "first"));
  await all.group.clock.pass(MINUTE);
  expect(stored(all.standby)).toBe("first");
});

test("it costs each voter at most two calls a minute while there are writes, and none while there are only reads", async () => {
  const all = await scene();
  for (let second = 0; second < 300; second++) {
    await all.group.clock.until(all.leader.put("key", String(second)));
    await all.group.clock.pass(SECOND);
  }
  for (const { member } of all.group.hosts) {
    const calls = all.group.network.calls.filter(({ from, to }) => from === member && to === all.standby.member);
    expect(calls.length).toBeGreaterThanOrEqual(5);
    expect(calls.length).toBeLessThanOrEqual(10);
  }
  expect(Number(stored(all.standby))).toBeGreaterThan(240);
  await all.group.clock.pass(MINUTE);
  const before = callsOf(all);
  for (let second = 0; second < 120; second++) {
    await all.group.clock.until(all.leader.read("key"));
    await all.group.clock.pass(SECOND);
  }
  expect(callsOf(all)).toBe(before);
});

test("race: garbage collection causes no sync, which could elect a leader that collects again", async () => {
  const all = await scene();
  const { clock } = all.group;
  await clock.until(all.leader.put("key", "short", { ttlMs: 3 * MINUTE }));
  await clock.pass(4 * MINUTE);
  const [before, { lastIndex }] = [callsOf(all), all.leader.replica.status()];
  for (let read = 0; read < 500; read++) {
    await clock.until(all.leader.read("other"));
    await clock.pass(10);
  }
  const collected = all.leader.replica.status();
  expect([collected.keys, collected.lastIndex > lastIndex]).toEqual([0, true]);
  await clock.pass(2 * MINUTE);
  expect(callsOf(all)).toBe(before);
  await clock.until(all.leader.put("key", "next"));
  await clock.pass(MINUTE);
  expect(stored(all.standby)).toBe("next");
});

test("the last write reaches it while the group sleeps, and wakes no other replica", async () => {
  const all = await scene();
  await all.group.clock.until(all.leader.put("key", "last"));
  await all.group.clock.pass(2 * T.quiesceAfterMs);
  restarted(all.leader);
  const { term } = all.group.host(1).replica.status();
  await all.group.clock.pass(MINUTE);
  expect(stored(all.standby)).toBe("last");
  expect(all.group.host(1).replica.status()).toMatchObject({ term, quiesced: true });
});

test("a write reaches it even if the leader dies for good right after it", async () => {
  const all = await scene();
  await all.group.clock.until(all.leader.put("key", "last"));
  await all.group.clock.pass(T.heartbeatMs);
  all.leader.crash();
  await all.group.newLeader([all.group.host(1), all.group.host(2)]);
  await all.group.clock.pass(MINUTE);
  expect(stored(all.standby)).toBe("last");
});

test("the leader says how far it is behind, and it catches up by itself", async () => {
  const all = await scene();
  all.group.network.fault(all.standby.member, "refused");
  const written = all.leader.put("key", "first");
  await all.group.clock.pass(2 * MINUTE);
  expect(await written).toMatchObject({ status: "ok" });
  expect(all.leader.replica.status().standby).toMatchObject({ region: "eeur", behindMs: 2 * MINUTE });
  all.group.network.fault(all.standby.member, undefined);
  await all.group.clock.pass(MINUTE);
  expect(all.leader.replica.status().standby).toMatchObject({ behindMs: 0 });
  expect(stored(all.standby)).toBe("first");
});

const OFTEN = { ...DEFAULT_CHECKPOINT_LIMITS, dirtyKeys: 4, entriesKept: 1 };

/** Writes the keys `key-0` to `key-39`, which causes several checkpoints with OFTEN. */
async function load({ group, leader }: Scene): Promise<void> {
  for (let n = 0; n < 40; n++) await group.clock.until(leader.put(`key-${n}`, String(n)));
}

test.each([
  ["only the changes, although the leader takes checkpoints between visits", OFTEN, 0],
  ["a snapshot if the changes since the last visit are too large to keep", { ...OFTEN, logBytes: 20 }, 1],
])("it gets %s", async (_, checkpoints, snapshots) => {
  const all = await scene(checkpoints);
  await load(all);
  await all.group.clock.pass(MINUTE);
  expect(all.standby.replica.status().counters.snapshots_installed).toBe(snapshots);
  expect([stored(all.standby, "key-0"), stored(all.standby, "key-39")]).toEqual(["0", "39"]);
  await load(all);
  await all.group.clock.pass(SECOND);
  expect(all.leader.replica.status().firstIndex).toBeGreaterThan(30);
});

test("a former leader stops shipping its log, although it has deleted the entries that it was reminded of", async () => {
  const all = await scene({ ...OFTEN, logBytes: 20 });
  await load(all);
  all.leader.replica.transferLeadership(1);
  await all.group.clock.pass(2 * MINUTE);
  expect(stored(all.standby, "key-39")).toBe("39");
  all.group.network.calls.length = 0;
  await all.group.clock.pass(MINUTE);
  expect(all.group.network.calls).toEqual([]);
});

test("a former leader gets the leader to send the snapshot, and then the group is silent", async () => {
  const all = await scene({ ...OFTEN, logBytes: 20 });
  await load(all);
  await all.group.clock.pass(2 * T.quiesceAfterMs);
  // The next leader has applied no write since its start, so it sets no reminder by itself.
  restarted(all.group.host(1));
  all.leader.replica.transferLeadership(1);
  await all.group.clock.pass(2 * MINUTE);
  all.group.network.calls.length = 0;
  await all.group.clock.pass(MINUTE);
  expect(all.group.network.calls).toEqual([]);
  expect(stored(all.standby, "key-39")).toBe("39");
});

test("a shard whose replicas have moved gets a copy near its new home, without a write", async () => {
  const { group, leader } = await scene();
  await group.clock.until(leader.put("key", "first"));
  await group.clock.pass(MINUTE);
  const standby = group.startReadReplica("wnam");
  const shards = group.topology.shards.map(({ replicas, ...shard }) => ({
    ...shard,
    since: 1,
    replicas: replicas.slice(0, 1).map((kept) => ({ ...kept, region: "enam" as const })),
    former: replicas.slice(1),
  }));
  for (const { ownership, replica } of group.hosts) {
    ownership.install({ ...group.topology, epoch: 1, shards });
    replica.topologyChanged();
  }
  await group.clock.pass(MINUTE);
  expect(stored(standby)).toBe("first");
});

test("it serves readers like any read replica", async () => {
  const all = await scene();
  await all.group.clock.until(all.leader.put("key", "first"));
  await all.group.clock.pass(MINUTE);
  await all.group.clock.until(all.leader.put("key", "second"));
  expect(textIn(await all.group.clock.until(Promise.resolve(all.standby.read("key", "eventual"))))).toBe("second");
});

test("a single write reaches it in time, although no replica knows after hibernation that it is committed", async () => {
  const all = await scene();
  await all.group.clock.pass(2 * MINUTE);
  await all.group.clock.until(all.leader.put("key", "single"));
  all.group.hosts.forEach(restarted);
  await all.group.clock.pass(MINUTE);
  expect(stored(all.standby)).toBe("single");
});

test("a write that quorum reads show reaches it in time, although its leader restarted before it applied the write", async () => {
  const all = await scene();
  const { group, leader } = all;
  await group.clock.pass(2 * MINUTE);
  group.network.fault(leader.member, "answers_lost");
  void leader.put("key", "unacknowledged");
  await group.clock.pass(5);
  restarted(leader);
  group.network.fault(leader.member, undefined);
  const request = { v: PROTOCOL_VERSION, epoch: 0, keys: [{ slot: slotOf("key"), key: "key" }], valueBytesMax: 100 };
  const answers = group.hosts.map(({ name, replica }) => replica.quorumRead({ ...request, to: name }) as QuorumAnswer);
  expect(decideQuorumRead(answers, () => false)?.result.items[0]?.entry).toBeDefined();
  await group.clock.pass(MINUTE);
  expect(stored(all.standby)).toBe("unacknowledged");
  await group.clock.pass(MINUTE);
  expect(group.clock.pending).toBe(0);
});

test("each write of a single voter reaches it, although no turn follows the one that applies the write", async () => {
  const group = new ShardGroup({ replicas: 1, checkpoints: DEFAULT_CHECKPOINT_LIMITS, regions: ["weur"] });
  const standby = group.startReadReplica("eeur");
  const voter = await group.lead(0);
  for (const value of ["first", "second", "third"]) {
    await group.clock.pass(2 * MINUTE);
    restarted(voter);
    await group.clock.until(voter.put("key", value));
    await group.clock.pass(MINUTE);
    expect(stored(standby)).toBe(value);
  }
});

test("a round of log shipping costs it one row, also after it has lost its memory", async () => {
  const all = await scene();
  for (const value of ["first", "second", "third"]) {
    restarted(all.standby);
    await all.group.clock.until(all.leader.put(value, value));
    await all.group.clock.pass(MINUTE);
    expect(all.standby.storage.rowsWritten).toBe(1);
  }
  expect([stored(all.standby, "first"), stored(all.standby, "third")]).toEqual(["first", "third"]);
});

test.each([1, 3])("a new standby gets a snapshot from %i replicas that have hibernated, without a write", async (n) => {
  const group = new ShardGroup({ replicas: n, checkpoints: OFTEN, regions: HOME });
  const all = { group, standby: group.startReadReplica("eeur"), leader: await group.lead(0) };
  await load(all);
  await group.clock.pass(MINUTE);
  await load(all);
  await group.clock.pass(MINUTE);
  // The same name with an empty disk stands for another region.
  group.readReplicaHosts.length = 0;
  const standby = group.startReadReplica("eeur");
  for (const host of group.hosts) expect(restarted(host).replica.standbyChanged()).toBe(true);
  expect(all.leader.replica.status().standby?.behindMs).toBeGreaterThanOrEqual(MINUTE);
  await group.clock.pass(MINUTE);
  expect(stored(standby, "key-39")).toBe("39");
  expect(group.clock.pending).toBe(0);
});

/** Lets time pass as on the platform: a replica without timers or calls loses its memory after ten seconds. */
async function passHibernating({ group }: Scene, minutes: number): Promise<void> {
  for (let step = 0; step < 6 * minutes; step++) {
    const calls = group.network.calls.length;
    await group.clock.pass(10 * SECOND);
    if (group.network.calls.length === calls) group.hosts.forEach(restarted);
  }
}

/** Makes each call of the standby take longer than an election in the home. */
function moveFarAway({ group, standby }: Scene): void {
  const { calls } = group.network;
  group.network.jitterMs = () => (calls.at(-1)?.to === standby.member ? 100 : 0);
}

test.each([
  ["near", 60],
  ["far", 60],
  ["near", 600],
  ["far", 600],
])("after one write to a hibernated group, a %s standby (%i s) gets it, and all calls end", async (where, seconds) => {
  const all = await scene();
  all.group.standbySeconds = seconds;
  if (where === "far") moveFarAway(all);
  await passHibernating(all, 2);
  await all.group.clock.until(all.leader.put("key", "only"));
  await passHibernating(all, seconds / 60);
  expect(stored(all.standby)).toBe("only");
  await passHibernating(all, seconds / 60);
  all.group.network.calls.length = 0;
  await passHibernating(all, 30);
  expect(all.group.network.calls).toEqual([]);
  expect(all.group.clock.pending).toBe(0);
});

test("a standby that is down causes no elections", async () => {
  const all = await scene();
  await passHibernating(all, 2);
  await all.group.clock.until(all.leader.put("key", "only"));
  all.group.network.fault(all.standby.member, "refused");
  all.group.network.calls.length = 0;
  await passHibernating(all, 3);
  expect(all.group.network.calls.filter(({ kind }) => kind === "vote")).toEqual([]);
});

test("a hibernated group sends a snapshot in one round of log shipping, so that it cannot hibernate before each retry", async () => {
  const all = await scene(OFTEN);
  await load(all);
  await all.group.clock.pass(MINUTE);
  await load(all);
  await all.group.clock.pass(MINUTE);
  all.group.standbySeconds = 600;
  all.group.readReplicaHosts.length = 0;
  const standby = all.group.startReadReplica("eeur");
  all.group.hosts.forEach(restarted);
  all.leader.replica.standbyChanged();
  await passHibernating(all, 2);
  expect(stored(standby, "key-39")).toBe("39");
  expect(all.group.clock.pending).toBe(0);
});

test("the lag stays true during a flood, in which the followers compact the entries that it lacks", async () => {
  const all = await scene({ ...OFTEN, logBytes: 20 });
  const lags = () => all.group.hosts.map(({ replica }) => replica.status().standby?.behindMs ?? 0);
  const write = async (second: number) => {
    await all.group.clock.until(all.leader.put(`key-${second % 40}`, String(second)));
    await all.group.clock.pass(SECOND);
  };
  for (let second = 0; second < 180; second++) {
    await write(second);
    expect(Math.max(...lags())).toBeLessThanOrEqual(MINUTE);
  }
  all.group.network.fault(all.standby.member, "refused");
  for (let second = 0; second < 120; second++) await write(second);
  expect(Math.min(...lags())).toBeGreaterThanOrEqual(2 * MINUTE);
});
