// Replicas with a wrong state: how the group finds them, and that all replicas hold the same state in the end.

import { describe, expect, test } from "vitest";
import { DamagedStorageError } from "../../../durable/persistence/port/damage.ts";
import { DEFAULT_CHECKPOINT_LIMITS } from "../../../durable/shard/host/checkpoint-limits.ts";
import { StateChecks } from "../../../durable/shard/maintenance/state-checks.ts";
import { RangeHashes } from "../../../durable/store/range-hashes.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import { type Host, ShardGroup, T, textIn } from "./shard-group.ts";

/** Takes a checkpoint after a few keys, and keeps no log before it. */
const SMALL = { ...DEFAULT_CHECKPOINT_LIMITS, dirtyKeys: 4, entriesKept: 0 };

async function putMany(group: ShardGroup, leader: Host, count: number): Promise<void> {
  for (let at = 0; at < count; at++) await group.clock.until(leader.put(`k${at}`, `v${at}`));
  await group.clock.pass(4 * T.heartbeatMs);
}

/** Three replicas with a checkpoint each. The first leads, and they compare their states every other entry. */
async function checkedGroup(): Promise<ShardGroup> {
  const group = new ShardGroup({ checkpoints: SMALL });
  group.checkEntries = 2;
  for (const host of group.hosts) host.restart();
  await putMany(group, await group.lead(0), 20);
  return group;
}

/** Changes a row as a bug would: all checksums are right. */
function makeDiffer(host: Host, key: string, text: string): void {
  const { content } = host.disk;
  const row = content.tables.entries.get(key);
  if (row === undefined) throw new Error(`no row ${key}`);
  const other = { ...row, value: new TextEncoder().encode(text) };
  const ranges = new RangeHashes(content.checkpointState.ranges);
  ranges.removed(row);
  ranges.added(other);
  content.tables.insert({ entries: [other], idempotency: [], shardMetadata: [] });
  content.checkpointState = { ...content.checkpointState, ranges: ranges.all() };
  host.crash();
  host.restart();
}

/** Changes a row as a faulty disk would. */
function damage(host: Host, key: string): void {
  const { entries } = host.storage.content.tables;
  const row = entries.get(key);
  if (row === undefined) throw new Error(`no row ${key}`);
  entries.set(key, { ...row, value: new Uint8Array([0]) });
}

async function expectSame(group: ShardGroup, key: string, text: string): Promise<void> {
  for (const host of group.hosts) {
    await group.clock.when(() => host.replica.status().appliedIndex === group.host(0).replica.status().appliedIndex);
    expect(textIn(await group.clock.until(Promise.resolve(host.read(key, "eventual"))))).toBe(text);
  }
}

describe("a replica whose state differs from its leader's", () => {
  test("is found without extra calls, rebuilds its state, and then holds the same state as the others", async () => {
    const group = await checkedGroup();
    const [leader, follower] = [group.host(0), group.host(1)];
    expect(leader.replica.status().counters.states_compared).toBeGreaterThan(0);
    expect(group.diverged).toEqual([]);
    makeDiffer(follower, "k3", "wrong");
    await putMany(group, leader, 4);
    expect(group.diverged).toMatchObject([{ member: follower.member, isRebuilt: true }]);
    expect(leader.replica.status().counters).toMatchObject({ divergences: 1, rebuilds: 1 });
    expect(follower.failures).toMatchObject([{ name: "DamagedStorageError" }]);
    follower.restart();
    expect(follower.storage.recovered).toMatchObject({ kind: "begin_anew" });
    await putMany(group, leader, 4);
    await expectSame(group, "k3", "v3");
  });

  test("is found too if it is a read replica", async () => {
    const group = await checkedGroup();
    const leader = group.host(0);
    const reader = group.startReadReplica("oc");
    const readThere = async () => textIn(await group.clock.until(Promise.resolve(reader.read("k3", "eventual"))));
    await readThere();
    await group.clock.pass(500);
    expect(await readThere()).toBe("v3");
    makeDiffer(reader, "k3", "wrong");
    expect(await readThere()).toBe("wrong");
    await putMany(group, leader, 4);
    await putMany(group, leader, 4);
    expect(group.diverged).toMatchObject([{ member: reader.member, isRebuilt: true }]);
    reader.restart();
    await readThere().catch(() => undefined);
    await group.clock.pass(500);
    expect(await readThere()).toBe("v3");
    expect(group.diverged).toHaveLength(1);
  });

  test("rebuilds its state even if it leads, when a majority holds another state", async () => {
    const group = await checkedGroup();
    makeDiffer(group.host(0), "k3", "wrong");
    const leader = await group.lead(0);
    // The leader fails as soon as both followers have answered. By then the next write may have begun.
    for (let at = 0; at < 10 && leader.failures.length === 0; at++) {
      leader.put(`k${at}`, `v${at}`).catch(() => undefined);
      await group.clock.pass(T.heartbeatMs);
    }
    expect(leader.failures[0]).toBeInstanceOf(DamagedStorageError);
    for (const host of group.hosts.slice(1)) expect(host.failures).toEqual([]);
    leader.crash();
    const next = await group.newLeader(group.hosts.slice(1));
    leader.restart();
    await putMany(group, next, 4);
    await expectSame(group, "k3", "v3");
  });

  test("only raises an alarm if no majority holds the same state, because the right one is unknown", async () => {
    const group = await checkedGroup();
    makeDiffer(group.host(1), "k3", "one");
    makeDiffer(group.host(2), "k3", "another");
    await putMany(group, await group.lead(0), 4);
    expect(new Set(group.diverged.map(({ member }) => member))).toEqual(new Set(group.members.slice(1)));
    expect(group.diverged.every(({ isRebuilt }) => !isRebuilt)).toBe(true);
    for (const host of group.hosts) expect(host.failures).toEqual([]);
  });

  test("is not rebuilt again and again if it differs again at once", async () => {
    const group = await checkedGroup();
    const [leader, follower] = [group.host(0), group.host(1)];
    makeDiffer(follower, "k3", "wrong");
    await putMany(group, leader, 4);
    follower.restart();
    await putMany(group, leader, 20);
    makeDiffer(follower, "k3", "wrong again");
    await putMany(group, leader, 4);
    expect(leader.replica.status().counters).toMatchObject({ rebuilds: 1 });
    expect(group.diverged.at(-1)).toMatchObject({ isRebuilt: false });
  });
});

test.each([
  { kind: "append_reply", carries: true },
  { kind: "ship_subscribe", carries: true },
  { kind: "ship_ack", carries: true },
  { kind: "ship_ack", ack: "durable", carries: false },
  { kind: "vote_reply", carries: false },
])("a state hash is reported once a term, and only to the leader: %o", ({ carries, ...fields }) => {
  const deps = { options: { checkEntries: 1 }, core: { status: {} }, store: { stateHash: () => 7, state: {} } };
  const checks = new StateChecks(deps as unknown as ConstructorParameters<typeof StateChecks>[0]);
  checks.applied(1);
  const hashes = [1, 1, 2].map((term) => checks.outgoing({ ...fields, term } as PeerMessage).check?.hash);
  expect(hashes).toEqual(carries ? [7, undefined, 7] : [undefined, undefined, undefined]);
});

describe("a replica that finds its storage damaged", () => {
  test("serves none of the damaged data, and gets its state from the leader", async () => {
    const group = await checkedGroup();
    const follower = group.host(1);
    follower.restart();
    await group.clock.pass(4 * T.heartbeatMs);
    damage(follower, "k0");
    const reply = group.clock.until(Promise.resolve(follower.read("k0", "eventual")));
    await expect(reply).rejects.toThrow(DamagedStorageError);
    follower.crash();
    follower.restart();
    // The new instance has no data yet, and refuses reads instead of answering that the key does not exist.
    expect(follower.read("k0", "eventual")).toMatchObject({ status: "not_leader" });
    await putMany(group, group.host(0), 4);
    await expectSame(group, "k0", "v0");
    expect(follower.replica.status().counters.snapshots_installed).toBe(1);
  });
});

describe("a snapshot part that is damaged on its way", () => {
  test("is not staged, and is sent again", async () => {
    const group = await checkedGroup();
    const follower = group.host(1);
    follower.storage.markDamaged();
    let damaged = 0;
    group.onPart = (part) => (damaged++ === 0 ? { ...part, bytes: part.bytes.map((byte) => byte ^ 1) } : part);
    follower.crash();
    follower.restart();
    await putMany(group, group.host(0), 4);
    await expectSame(group, "k0", "v0");
    expect(follower.replica.status().counters).toMatchObject({ parts_damaged: 1, snapshots_installed: 1 });
  });

  test("ends the stream if it stays damaged, and is never installed", async () => {
    const group = await checkedGroup();
    const follower = group.host(1);
    follower.storage.markDamaged();
    group.onPart = (part) => ({ ...part, bytes: part.bytes.map((byte) => byte ^ 1) });
    follower.crash();
    follower.restart();
    await putMany(group, group.host(0), 4);
    expect(follower.replica.status().counters.snapshots_installed).toBe(0);
    expect(follower.read("k0", "eventual")).toMatchObject({ status: "not_leader" });
    group.onPart = (part) => part;
    await putMany(group, group.host(0), 4);
    await expectSame(group, "k0", "v0");
  });
});
