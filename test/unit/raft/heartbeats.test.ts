// When a leader sends an append without entries. Each one costs a call, so there is always a reason: a member has not
// answered, a client uses the lease, the replicas are far apart, or the members are about to change.

import { describe, expect, test } from "vitest";
import { FAR_ROUND_TRIP_MS } from "../../../durable/raft/config.ts";
import { CoreGroup, type Node, T } from "./core-group.ts";

/** A group of three without clients. All messages so far are answered, and the journals are empty. */
function idleGroup(): { readonly group: CoreGroup; readonly leader: Node } {
  const group = new CoreGroup();
  const leader = group.elect("a");
  for (const node of group.nodes.values()) node.journal = [];
  return { group, leader };
}

function sentBy({ journal }: Node): readonly string[] {
  return journal.filter((line) => line.startsWith("send "));
}

describe("a leader without clients", () => {
  test("sends one message to each follower in a minute: the one that quiesces the group", () => {
    const { group, leader } = idleGroup();
    group.pass(T.quiesceAfterMs - 1);
    expect([...group.nodes.values()].flatMap(sentBy)).toEqual([]);
    group.pass(60_000);
    expect(sentBy(leader)).toEqual(["send append b", "send append c"]);
    for (const id of ["b", "c"]) expect(sentBy(group.node(id))).toEqual(["send append_reply a"]);
  });

  test("repeats an append until the follower has answered", () => {
    const { group, leader } = idleGroup();
    group.cut("b");
    leader.propose("x");
    group.deliver();
    leader.journal = [];
    group.pass(T.heartbeatMs * 3);
    expect(sentBy(leader)).toEqual(["send append b", "send append b", "send append b"]);
    group.heal();
    leader.journal = [];
    group.pass(T.heartbeatMs * 10);
    expect(group.node("b").log).toBe(leader.log);
    expect(sentBy(leader).length).toBeLessThanOrEqual(3);
  });

  test("renews a lease once after a client has used it", () => {
    const { group, leader } = idleGroup();
    group.nowMs += 10;
    expect(leader.core.serveFromLease(group.nowMs)).toBe(true);
    group.pass(T.heartbeatMs * 10);
    expect(sentBy(leader)).toEqual(["send append b", "send append c"]);
  });

  test("keeps in touch with its members while they are about to change", () => {
    const { group, leader } = idleGroup();
    leader.core.adjustTiming({ watchesMembers: true });
    group.pass(T.heartbeatMs * 3);
    expect(sentBy(leader)).toHaveLength(6);
  });

  test("renews its lease all the time if the round trips are long, but not between a suspicion and its next client", () => {
    const group = new CoreGroup();
    const leader = group.node("a");
    leader.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
    const answerLate = () => {
      group.deliver(({ kind }) => kind === "append_reply");
      group.nowMs += FAR_ROUND_TRIP_MS;
      group.deliver(({ kind }) => kind === "append");
    };
    answerLate();
    answerLate();
    expect(group.outbox).toEqual([]);
    for (let beat = 0; beat < 3; beat++) {
      group.nowMs += T.heartbeatMs;
      leader.tick();
      expect(group.outbox.map(({ to }) => to)).toEqual(["b", "c"]);
      answerLate();
    }
    const countBeats = () =>
      Array.from({ length: 5 }, () => {
        group.nowMs += T.heartbeatMs;
        leader.tick();
        const { length } = group.outbox;
        answerLate();
        return length;
      });
    group.node("b").act((core, nowMs) => core.suspect(core.status.term, nowMs));
    expect(countBeats()).toEqual([2, 0, 0, 0, 0]);
    leader.propose("x");
    answerLate();
    answerLate();
    expect(countBeats()).toEqual([2, 2, 2, 2, 2]);
    // A suspected leader still checks its quorum: it resigns if its last heartbeats stay unanswered.
    group.node("b").act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.nowMs += T.heartbeatMs;
    leader.tick();
    const reported = group.outbox.splice(0);
    group.nowMs += T.heartbeatMs;
    leader.tick();
    expect(group.outbox.splice(0, Number.POSITIVE_INFINITY, ...reported)).toHaveLength(2);
    answerLate();
    expect(leader.core.status.role).toBe("leader");
    for (let waitedMs = 0; waitedMs < 5_000; waitedMs += T.heartbeatMs) {
      group.nowMs += T.heartbeatMs;
      leader.tick();
    }
    expect(leader.core.status.role).not.toBe("leader");
  });
});
