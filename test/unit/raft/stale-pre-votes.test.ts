// The winner of a quiescent election sends no appends, so it must end the campaign of a rival that asked before the win
// (durable/REPLICATION.md, "Elections").

import { describe, expect, test } from "vitest";
import { LEADER_ANSWER_MS_MIN } from "../../../durable/raft/config.ts";
import { CoreGroup, type Node, only, T } from "./core-group.ts";

/** `a` has led term 1, and the group has hibernated. A client makes `a` ask `c` for its vote in term 2. */
function wake() {
  const group = new CoreGroup(undefined, [], { quiescentRequestsMax: 40, roundTripMsMax: 12 });
  group.elect("a");
  group.pass(4 * T.quiesceAfterMs);
  const [a, b, c] = ["a", "b", "c"].map((id) => group.node(id)) as [Node, Node, Node];
  for (const node of [a, b, c]) {
    node.restart();
    node.journal = [];
  }
  a.act((core, nowMs) => core.wake(nowMs));
  return { group, a, b, c };
}

function timeOut(node: Node): void {
  node.group.nowMs = Math.max(node.group.nowMs, node.view.nextDeadlineMs);
  node.tick();
}

/** `c` has stood in term 2 as well. It now has the pre-vote of `b` for term 3, and waits because `a` has refused. */
function afterSplitVote() {
  const { group, a, b, c } = wake();
  c.step({ v: 1, kind: "timeout_now", from: "a", to: "c", term: 1 });
  group.cut("b");
  group.deliver();
  group.heal();
  // `b` refuses, as it does during a lease grant, and so keeps its vote.
  c.step({ v: 1, kind: "vote_reply", from: "b", to: "c", term: 1, granted: false, grantRemainingMs: 1 });
  timeOut(c);
  group.deliver();
  expect([a, c].map(({ view }) => `${view.role} ${view.term}`)).toEqual(["candidate 2", "pre_candidate 2"]);
  return { group, a, b, c, standsMs: group.nowMs + LEADER_ANSWER_MS_MIN };
}

/** Returns the vote of `b` for `a`, which has not arrived. */
function lastVote(group: CoreGroup) {
  timeOut(group.node("a"));
  group.deliver(({ kind }) => kind === "vote_reply");
  return only(group.take("vote_reply"));
}

describe("after a split vote in a quiescent group", () => {
  test.for(["in time", "late"])("race: pre-votes from before a win do not depose the winner (vote: %s)", (vote) => {
    const { group, a, c } = afterSplitVote();
    const reply = lastVote(group);
    if (vote === "late") {
      a.step({ v: 1, kind: "vote_reply", from: "b", to: "a", term: 1, granted: false, grantRemainingMs: 1 });
      expect(a.view.role).toBe("follower");
    }
    a.step(reply);
    group.deliver();
    group.pass(2 * T.electionMaxMs);
    expect(a.view).toMatchObject({ role: "leader", term: 2, quiescent: true });
    expect(c.view).toMatchObject({ leader: "a", term: 2, quiescent: true });
  });

  test("the rival stands as planned if the winner dies before its messages leave", () => {
    const { group, a, c, standsMs } = afterSplitVote();
    a.step(lastVote(group));
    group.silence("a");
    group.pass(standsMs - group.nowMs);
    expect(c.view).toMatchObject({ role: "leader", term: 3 });
  });

  test("a caller's report replaces a winner that dies after its messages have left", () => {
    const { group, a, c, standsMs } = afterSplitVote();
    a.step(lastVote(group));
    group.deliver();
    group.cut("a");
    c.suspectLeader();
    group.pass(standsMs - group.nowMs);
    expect(c.view).toMatchObject({ role: "leader", term: 3 });
  });
});

test("a wake sends no further message to a follower that has asked before it knew of the election", () => {
  const { group, a, b } = wake();
  b.suspectLeader();
  b.tick();
  group.deliver();
  expect(a.view).toMatchObject({ role: "leader", term: 2 });
  expect(a.journal.filter((line) => line.startsWith("send"))).toEqual(["send vote c", "send pre_vote_reply b"]);
});
