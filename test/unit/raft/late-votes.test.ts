// Votes that arrive after their round has ended, and what a replica remembers of an election that it has lost
// (durable/REPLICATION.md, "Late votes").

import { describe, expect, test } from "vitest";
import { append, CoreGroup, type MessageOf, type Node, T } from "./core-group.ts";

const FIVE = ["a", "b", "c", "d", "e"];

/** Lets `a` stand in term 1. Returns the votes, which have not arrived. */
function stand(group: CoreGroup): readonly MessageOf<"vote_reply">[] {
  const a = group.node("a");
  a.suspectLeader();
  a.tick();
  group.deliver(({ kind }) => kind === "vote_reply");
  expect(a.view).toMatchObject({ role: "candidate", term: 1 });
  return group.take("vote_reply");
}

function timeOut(node: Node): void {
  node.group.nowMs = node.view.nextDeadlineMs;
  node.tick();
  node.group.outbox = [];
}

const ENDINGS = {
  "has asked for pre-votes again"(a: Node, [, refused]: readonly MessageOf<"vote_reply">[]) {
    if (refused !== undefined) a.step({ ...refused, granted: false, lastIndex: undefined, lastTerm: undefined });
    timeOut(a);
    expect(a.view.role).toBe("pre_candidate");
  },
  "has quiesced"(a: Node) {
    while (!a.view.quiescent) timeOut(a);
    expect(a.view.role).toBe("follower");
  },
};

describe.each(Object.entries(ENDINGS))("a candidate that %s", (_, endRound) => {
  function setUp(voters?: readonly string[]) {
    const group = new CoreGroup(voters);
    const votes = stand(group);
    endRound(group.node("a"), votes);
    return { group, a: group.node("a"), vote: votes[0] as MessageOf<"vote_reply">, votes };
  }

  test("wins with a late vote, and has a lease only after a round of appends", () => {
    const { group, a, vote } = setUp();
    a.step(vote);
    expect([a.view.role, a.view.term, a.leaseHeld]).toEqual(["leader", 1, false]);
    a.propose("x");
    group.deliver();
    expect([a.appliedTexts.includes("x"), a.leaseHeld]).toEqual([true, true]);
  });

  test("does not count a late refusal as a vote", () => {
    const { a, vote } = setUp();
    a.step({ ...vote, granted: false, lastIndex: undefined, lastTerm: undefined });
    expect(a.view.role).not.toBe("leader");
  });

  test("needs a majority of different voters", () => {
    const { a, vote, votes } = setUp(FIVE);
    for (const again of [vote, vote]) a.step(again);
    expect(a.view.role).not.toBe("leader");
    a.step(votes[3] as typeof vote);
    expect(a.view.role).toBe("leader");
  });

  test.for<[string, (a: Node) => void]>([
    ["it has restarted", (a) => a.restart()],
    ["it has followed a leader of that term", (a) => a.step(append({ from: "c", to: "a", term: 1 }))],
    [
      "it has installed a snapshot of that term",
      (a) => a.install({ index: 9, term: 1, membership: { voters: ["a", "b"], learners: [] } }, { id: "c", term: 1 }),
    ],
    [
      "it has voted in a later term",
      (a) => a.step({ v: 1, kind: "vote", from: "c", to: "a", term: 2, lastIndex: 0, lastTerm: 0, transfer: false }),
    ],
    ["its storage refuses writes", (a) => a.act((core) => core.setReadOnly(true))],
  ])("does not win once %s", ([, event]) => {
    const { a, vote } = setUp();
    event(a);
    a.step(vote);
    expect(a.view.role).not.toBe("leader");
  });
});

test("race: a leader that has stepped down does not lead its term again with a late vote", () => {
  const group = new CoreGroup();
  const [a, [first, second]] = [group.node("a"), stand(group)];
  if (first === undefined || second === undefined) throw new Error("expected two votes");
  a.step(first);
  group.silence("a");
  group.pass(2 * T.electionMaxMs);
  expect(a.view).toMatchObject({ term: 1, leader: undefined });
  a.step(second);
  expect(a.view.role).not.toBe("leader");
});

describe("after an election", () => {
  const NEAR = { quiescentRequestsMax: 40, roundTripMsMax: 12 };
  const storedStates = (node: Node) => node.journal.filter((line) => line === "persist state").length;

  /** `b` wins term 1 against `a`, for which `e` has voted. Then all replicas but the winner hibernate. */
  function afterSplitVote(limits = NEAR): CoreGroup {
    const group = new CoreGroup(FIVE, [], limits);
    for (const id of ["a", "b"]) group.node(id).step({ v: 1, kind: "timeout_now", from: "c", to: id, term: 0 });
    group.deliver(({ from, to }) => from !== "a" || to !== "e");
    group.deliver(({ from }) => from === "a");
    group.deliver();
    group.pass(4 * T.quiesceAfterMs);
    for (const id of ["a", "c", "d", "e"]) group.node(id).restart();
    return group;
  }

  test("the loser and its voter send their callers to the winner, also after hibernation", () => {
    const group = afterSplitVote();
    const known = ["a", "e"].map((id) => group.node(id).view).map(({ vote, leader }) => ({ vote, leader }));
    expect(known).toEqual([0, 1].map(() => ({ vote: "a", leader: "b" })));
  });

  test.for([12, 100])("the loser does not depose the winner when it needs a leader, %i ms away", (roundTripMsMax) => {
    const group = afterSplitVote({ ...NEAR, roundTripMsMax });
    group.node("a").act((core, nowMs) => core.wake(nowMs));
    group.pass(T.electionMaxMs);
    expect(group.node("b").view).toMatchObject({ role: "leader", term: 1 });
  });

  test("no replica stores a winner for which it has voted, or if it has not voted", () => {
    const group = new CoreGroup(undefined, [], NEAR);
    const [a, b, c] = ["a", "b", "c"].map((id) => group.node(id)) as [Node, Node, Node];
    group.elect("a");
    group.pass(4 * T.quiesceAfterMs);
    for (const node of [a, b, c]) {
      node.restart();
      node.journal = [];
    }
    group.elect("a");
    for (const text of ["x", "y"]) {
      a.propose(text);
      group.deliver();
    }
    expect([a, b, c].map(storedStates)).toEqual([1, 1, 1]);
    expect([a, b, c].map(({ storage }) => storage.hardState.winner)).toEqual([undefined, undefined, undefined]);
  });
});
