import { describe, expect, it } from "vitest";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { TopologyView } from "../../../../routing/topology/topology-view.ts";
import { RELAY_LEARNS_EVERY_MS } from "../../../../worker/shards/group/group-member.ts";
import { ShardGroup } from "../../../../worker/shards/group/shard-group.ts";
import { PAUSE_MS_MIN } from "../../../../worker/shards/limit/window.ts";
import { CLUSTER, from, readOk } from "../fake-world.ts";

const NEAR = { cluster: "test", silenceMsMin: 250, nowMs: 0, random: () => 0 };
const PLACE = { term: 2, index: 9 };

function viewOf(cluster: string) {
  const [shard] = new TopologyView(buildTopology({ ...CLUSTER, cluster })).shards;
  if (shard === undefined) throw new Error("no shard");
  return shard;
}

describe("what was acknowledged by a group", () => {
  it("stays known when a new topology keeps the group's replicas", () => {
    const group = new ShardGroup(viewOf("test"), 0, NEAR);
    group.noteAcknowledged(PLACE);
    expect(new ShardGroup(viewOf("test"), 1, NEAR, group).isAcknowledged(PLACE)).toBe(true);
  });

  it("is forgotten when the shard's number is used for a new shard", () => {
    const group = new ShardGroup(viewOf("test"), 0, NEAR);
    group.noteAcknowledged(PLACE);
    expect(new ShardGroup(viewOf("other"), 1, NEAR, group).isAcknowledged(PLACE)).toBe(false);
  });

  it("never goes back", () => {
    const group = new ShardGroup(viewOf("test"), 0, NEAR);
    group.noteAcknowledged(PLACE);
    for (const late of [
      { term: 2, index: 3 },
      { term: 1, index: 50 },
    ])
      group.noteAcknowledged(late);
    expect(group.isAcknowledged(PLACE)).toBe(true);
    group.noteAcknowledged({ term: 3, index: 10 });
    expect([group.isAcknowledged(PLACE), group.isAcknowledged({ term: 3, index: 10 })]).toEqual([false, true]);
  });
});

describe("a leader that did not answer", () => {
  function afterSilence(): ShardGroup {
    const group = new ShardGroup(viewOf("test"), 0, NEAR);
    if (group.leader === undefined) throw new Error("a new group guesses its leader");
    group.observe(group.begin(group.leader, { kind: "read", isRepeatable: true }, 0), "silent", 250);
    return group;
  }

  it("is not guessed again when a new topology arrives", () => {
    const group = afterSilence();
    const next = new ShardGroup(viewOf("test"), 1, NEAR, group);
    expect([next.leader, next.suspectedLeader?.address]).toEqual([undefined, group.suspectedLeader?.address]);
  });

  it("is no reason to suspect the replica that has replaced it", () => {
    const next = new ShardGroup(viewOf("other"), 1, NEAR, afterSilence());
    expect([next.leader?.address.replica, next.suspectedLeader]).toEqual([0, undefined]);
  });
});

describe.each([
  { sender: "an edge", callsOften: false },
  { sender: "a relay", callsOften: true },
])("$sender", ({ callsOften }) => {
  const BOUND_MS = 5_000;
  const LAGS = { status: "not_leader", leader: 0, term: 1 } as const;

  it(`tries a follower that has lagged again after a second: ${callsOften}`, () => {
    const group = new ShardGroup(viewOf("test"), 0, { ...NEAR, callsOften });
    for (const follower of group.members.slice(1)) {
      const attempt = group.begin(follower, { kind: "read", isRepeatable: true, boundMs: BOUND_MS }, 0);
      group.observe(attempt, { kind: "reply", reply: LAGS }, 0);
    }
    const triesAt = (ms: number) => group.freshEnough(group.members, BOUND_MS, ms) !== undefined;
    expect([triesAt(RELAY_LEARNS_EVERY_MS - 1), triesAt(RELAY_LEARNS_EVERY_MS)]).toEqual([false, callsOften]);
  });

  it.each(["busyHeldMs", "hotHeldMs"])(`pauses only briefly after long queues with %s: ${callsOften}`, (mark) => {
    const group = new ShardGroup(viewOf("test"), 0, { ...NEAR, callsOften });
    const need = { kind: "read", isRepeatable: true, flow: "k" } as const;
    for (let ms = 0; ms < 16_000; ms += 4_000) {
      const attempt = group.begin(group.leader ?? expect.unreachable(), need, ms);
      group.observe(attempt, { kind: "reply", reply: { ...readOk(from(0)), [mark]: 0 } }, ms + 4_000);
    }
    expect(group.pauseMs("k", 16_000) <= PAUSE_MS_MIN).toBe(callsOften);
  });
});

const isHandedOver = (): boolean => false;

it.each([
  ["a weaker read that a relay can take over", { isHandedOver }, undefined],
  ["a strong read", { isHandedOver, needsLeader: true }, 1],
  ["a weaker scan", {}, 1],
])("only refusals that more shards would end are reported: %s", (_, more, expected) => {
  const group = new ShardGroup(viewOf("test"), 0, NEAR);
  const begin = () =>
    group.begin(group.members[0] ?? expect.unreachable(), { kind: "read", isRepeatable: true, ...more }, 0);
  const reply = { status: "overloaded", retryAfterMs: 1_000, shedFrom: 0 } as const;
  group.observe(begin(), { kind: "reply", reply }, 0);
  expect(begin().refusals).toBe(expected);
});
