// Elections, one rule per test: Raft sections 5.2 and 5.4.1, Ongaro's dissertation sections 3.10, 6.4.1 and 9.6.

import { describe, expect, test } from "vitest";
import { LEADER_ANSWER_MS_MIN, PRE_VOTE_LEAD } from "../../../durable/raft/config.ts";
import { append, CoreGroup, entry, only, T } from "./core-group.ts";

function vote(from: string, to: string, term: number, log: readonly [lastIndex: number, lastTerm: number]) {
  const [lastIndex, lastTerm] = log;
  return { v: 1, kind: "vote", from, to, term, lastIndex, lastTerm, transfer: false } as const;
}

describe("winning", () => {
  test("the first client wakes a quiescent group and the replica that it asked is elected without any timeout", () => {
    const group = new CoreGroup();
    const startMs = group.nowMs;
    const leader = group.elect("b");
    expect(group.nowMs).toBe(startMs);
    expect(leader.core.status.term).toBe(1);
    for (const { core } of group.nodes.values()) expect(core.status.leader).toBe("b");
  });

  test("a new leader appends an entry of its own term, and with it everything before is committed", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    expect(leader.log).toBe("1:noop");
    expect(leader.core.status.commitIndex).toBe(1);
    group.pass(T.heartbeatMs);
    expect(group.node("c").core.status.commitIndex).toBe(1);
  });

  test("race: a candidate grants no pre-vote while its own votes are on their way, because that would depose it", () => {
    const group = new CoreGroup();
    const candidate = group.node("a");
    const isGranted = () => {
      candidate.step({ v: 1, kind: "pre_vote", from: "b", to: "a", term: 2, lastIndex: 0, lastTerm: 0 });
      return only(group.take("pre_vote_reply")).granted;
    };
    candidate.act((core, nowMs) => core.wake(nowMs));
    candidate.tick();
    group.deliver(({ kind }) => kind === "vote");
    expect(candidate.view).toMatchObject({ role: "candidate", term: 1 });
    expect(isGranted()).toBe(false);
    group.cut("a");
    group.pass(T.campaignMs);
    expect([candidate.view.role, isGranted()]).toEqual(["candidate", true]);
  });

  test("race: a rival for the same term has refused its vote, and asks for pre-votes before the deciding vote arrives", () => {
    const group = new CoreGroup();
    const candidate = group.node("a");
    candidate.act((core, nowMs) => core.wake(nowMs));
    candidate.tick();
    group.deliver(({ kind }) => kind === "vote");
    group.take("vote", "b");
    candidate.step({ v: 1, kind: "vote_reply", from: "b", to: "a", term: 1, granted: false, grantRemainingMs: 0 });
    candidate.step({ v: 1, kind: "pre_vote", from: "b", to: "a", term: 2, lastIndex: 0, lastTerm: 0 });
    expect(only(group.take("pre_vote_reply")).granted).toBe(false);
    group.deliver();
    expect(candidate.view).toMatchObject({ role: "leader", term: 1 });
  });

  test("a candidate without replies does not win", () => {
    const group = new CoreGroup();
    group.cut("b", "c");
    const alone = group.node("a");
    alone.act((core, nowMs) => core.wake(nowMs));
    group.pass(T.campaignMs * 4);
    expect(alone.core.status.role).toBe("pre_candidate");
    expect(alone.core.status.term).toBe(0);
  });

  test("followers of a silent leader elect another one as soon as it is suspected, and not before", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.cut("a");
    group.pass(60_000);
    const follower = group.node("b");
    expect(follower.view).toMatchObject({ role: "follower", leader: "a", term: 1 });
    follower.suspectLeader();
    group.pass(LEADER_ANSWER_MS_MIN);
    expect(follower.view).toMatchObject({ role: "leader", term: 2 });
  });

  test("a replica that knows no leader campaigns after the election timeout", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.silence("a");
    const restarted = group.node("b");
    restarted.draw = 0;
    restarted.restart();
    group.pass(T.electionMinMs - 1);
    expect(restarted.core.status.role).toBe("follower");
    group.pass(1);
    // The silent voter may be a leader that lives.
    group.pass(LEADER_ANSWER_MS_MIN - 1);
    expect(restarted.view).toMatchObject({ role: "pre_candidate", term: 1 });
    group.pass(LEADER_ANSWER_MS_MIN);
    expect(restarted.view).toMatchObject({ role: "leader", term: 2 });
  });

  test("race: a replica that lost sight of an idle leader follows it, although another voter answered first", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.pass(T.leaseMs * 2);
    const restarted = group.node("b");
    restarted.restart();
    group.nowMs += T.leaseMs;
    restarted.act((core, nowMs) => core.wake(nowMs));
    group.nowMs = restarted.core.status.nextDeadlineMs;
    restarted.tick();
    group.deliver(({ from }) => from === "a");
    expect(restarted.view).toMatchObject({ role: "pre_candidate", term: 1 });
    group.deliver();
    expect(restarted.view).toMatchObject({ leader: "a", term: 1 });
    expect(leader.core.status.role).toBe("leader");
  });

  test("two candidates that split the votes try again at different times until one wins", () => {
    const group = new CoreGroup();
    const [b, c] = [group.node("b"), group.node("c")];
    b.draw = 0;
    c.draw = 0.9;
    // Each has the pre-vote of `a`, which then dies, and neither has heard of the other.
    for (const node of [b, c]) node.suspectLeader();
    for (const node of [b, c]) node.tick();
    group.deliver(({ from, to }) => from !== "a" && to !== "a");
    group.outbox = [];
    group.cut("a");
    group.nowMs += LEADER_ANSWER_MS_MIN;
    for (const node of [b, c]) node.tick();
    group.deliver();
    for (const { view } of [b, c]) expect(view).toMatchObject({ term: 1, vote: view.id, leader: undefined });
    group.pass(T.campaignMs);
    for (const { view } of [b, c]) expect(view).toMatchObject({ term: 2, leader: "b" });
  });
});

describe("voting", () => {
  test("a replica votes once in a term, and repeats its reply if asked again", () => {
    const group = new CoreGroup();
    const voter = group.node("c");
    voter.step(vote("a", "c", 1, [0, 0]));
    voter.step(vote("b", "c", 1, [0, 0]));
    voter.step(vote("a", "c", 1, [0, 0]));
    expect(group.take("vote_reply").map(({ to, granted }) => [to, granted])).toEqual([
      ["a", true],
      ["b", false],
      ["a", true],
    ]);
  });

  test("a restarted replica still refuses the other candidate of the same term", () => {
    const group = new CoreGroup();
    const voter = group.node("c");
    voter.step(vote("a", "c", 1, [0, 0]));
    voter.restart();
    group.nowMs += T.leaseMs;
    voter.step(vote("b", "c", 1, [0, 0]));
    expect(group.take("vote_reply").map(({ granted }) => granted)).toEqual([true, false]);
  });

  test("the vote is persisted before the answer leaves", () => {
    const group = new CoreGroup();
    const voter = group.node("c");
    voter.step(vote("a", "c", 1, [0, 0]));
    expect(voter.journal).toEqual(["persist state", "send vote_reply a"]);
    expect(voter.disk.content.hardState).toMatchObject({ term: 1, vote: "a" });
  });

  test("a candidate persists its term and its own vote before it asks for votes", () => {
    const group = new CoreGroup(["a", "b", "c"]);
    const candidate = group.node("a");
    candidate.act((core, nowMs) => core.wake(nowMs));
    candidate.tick();
    group.deliver((message) => message.kind === "vote");
    const { journal } = candidate;
    expect(journal.slice(-3)).toEqual(["persist state", "send vote b", "send vote c"]);
  });

  test("an outdated instance cannot vote: its reply is never sent", () => {
    const group = new CoreGroup();
    const voter = group.node("c");
    voter.step(vote("a", "c", 1, [0, 0]));
    group.take("vote_reply");
    voter.disk.open();
    expect(() => voter.step(vote("a", "c", 1, [0, 0]))).toThrow("superseded");
    expect(group.take("vote_reply")).toEqual([]);
  });

  test("a candidate whose log is shorter, or ends in an earlier term, is refused", () => {
    const group = new CoreGroup();
    const voter = group.node("c");
    voter.step(append({ from: "a", to: "c", term: 2, entries: [entry(1, 1, "x"), entry(2, 2, "y")] }));
    group.nowMs += T.leaseMs;
    group.take("append_reply");
    const granted = (term: number, log: readonly [number, number]) => {
      voter.step(vote("b", "c", term, log));
      return only(group.take("vote_reply")).granted;
    };
    expect(granted(3, [1, 1])).toBe(false);
    expect(granted(4, [9, 1])).toBe(false);
    expect(granted(5, [1, 2])).toBe(false);
    expect(granted(6, [2, 2])).toBe(true);
    expect(granted(7, [1, 3])).toBe(true);
  });

  test("learners are not asked for votes, and their votes do not count", () => {
    const group = new CoreGroup(["a", "b", "c"], ["d"]);
    group.cut("b", "c");
    const candidate = group.node("a");
    candidate.act((core, nowMs) => core.wake(nowMs));
    candidate.tick();
    expect(group.outbox.map(({ to }) => to)).toEqual(["b", "c"]);
    candidate.step({
      v: 1,
      kind: "pre_vote_reply",
      from: "d",
      to: "a",
      term: 1,
      granted: true,
      grantRemainingMs: 0,
      isNonMember: false,
    });
    expect(candidate.core.status.role).toBe("pre_candidate");
  });
});

describe("PreVote", () => {
  test("a replica that was cut off does not disturb the group when it comes back", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    const cutOff = group.node("c");
    cutOff.suspectLeader();
    for (let second = 0; second < 4; second++) {
      leader.propose("x");
      group.deliver();
      group.pass(1_000);
    }
    expect(cutOff.core.status.role).toBe("pre_candidate");
    group.heal();
    group.pass(1_000);
    expect(leader.core.status.role).toBe("leader");
    expect(leader.core.status.term).toBe(1);
    expect(cutOff.core.status.leader).toBe("a");
    expect(cutOff.log).toBe(leader.log);
  });

  test("a leader that was only silent refuses, and the candidate follows it again", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.pass(T.leaseMs * 2);
    const candidate = group.node("c");
    candidate.suspectLeader();
    group.nowMs = candidate.core.status.nextDeadlineMs;
    candidate.tick();
    // The refusal overtakes the leader's append.
    group.deliver(({ kind }) => kind === "append");
    expect(candidate.view).toMatchObject({ role: "follower", leader: "a", quiescent: true });
    group.deliver();
    expect(candidate.view).toMatchObject({
      leader: "a",
      quiescent: false,
      heardMs: group.nowMs,
    });
    expect(leader.view).toMatchObject({ role: "leader", term: 1 });
  });

  test("asking for a pre-vote changes no term on either side", () => {
    const group = new CoreGroup();
    group.node("b").step({ v: 1, kind: "pre_vote", from: "a", to: "b", term: 1, lastIndex: 0, lastTerm: 0 });
    expect(only(group.take("pre_vote_reply")).granted).toBe(true);
    expect(group.node("b").core.status.term).toBe(0);
    expect(group.node("b").journal).toEqual(["send pre_vote_reply a"]);
  });

  test("is refused to a candidate with a shorter log, which could not win", () => {
    const group = new CoreGroup();
    const voter = group.node("b");
    voter.step(append({ from: "a", to: "b", term: 1, entries: [entry(1, 1, "x")] }));
    group.outbox = [];
    group.nowMs += T.leaseMs;
    const granted = (lastIndex: number, lastTerm: number) => {
      voter.step({ v: 1, kind: "pre_vote", from: "c", to: "b", term: 2, lastIndex, lastTerm });
      return only(group.take("pre_vote_reply")).granted;
    };
    expect([granted(0, 0), granted(1, 1)]).toEqual([false, true]);
  });

  test("a replica that hears its leader refuses a pre-vote and tells for how long", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.nowMs += 100;
    group.node("b").step({ v: 1, kind: "pre_vote", from: "c", to: "b", term: 2, lastIndex: 9, lastTerm: 1 });
    const reply = only(group.take("pre_vote_reply"));
    expect(reply).toMatchObject({ granted: false, grantRemainingMs: T.leaseMs - 100 });
  });

  test("a candidate that was refused because of a lease asks again as soon as the lease has ended", () => {
    const group = new CoreGroup();
    group.cut("a");
    const [candidate, voter] = [group.node("b"), group.node("c")];
    voter.step(append({ from: "a", to: "c", term: 1 }));
    candidate.step({ ...append({ from: "a", to: "b", term: 1 }), sentAtMs: 0 });
    group.outbox = [];
    group.nowMs += 200;
    voter.step(append({ from: "a", to: "c", term: 1, sequence: 2 }));
    group.outbox = [];
    group.nowMs += 100;
    candidate.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.pass(T.leaseMs - 101);
    expect(candidate.core.status.role).toBe("pre_candidate");
    group.pass(1);
    expect(candidate.core.status.role).toBe("leader");
  });

  test("a late refusal from an earlier, quiescent leader does not make it the leader of this term", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    group.pass(T.quiesceAfterMs * 2);
    expect(old.core.status.quiescent).toBe(true);
    const candidate = group.node("c");
    candidate.restart();
    candidate.act((core, nowMs) => core.wake(nowMs));
    candidate.tick();
    group.deliver((message) => message.kind === "pre_vote_reply");
    const late = only(group.outbox.filter(({ from }) => from === "a"));
    group.outbox = [];
    // In the meantime another leader has been elected, and c asks for pre-votes again in the new term.
    group.cut("a");
    const leader = group.elect("b");
    group.cut("b");
    candidate.suspectLeader();
    group.pass(T.electionMaxMs);
    expect(candidate.view).toMatchObject({ role: "pre_candidate", term: leader.core.status.term });
    candidate.step(late);
    candidate.step(
      append({ from: "b", to: "c", term: leader.core.status.term, sequence: 99, prevIndex: 2, prevTerm: 2 }),
    );
    expect(candidate.core.status.leader).toBe("b");
  });

  test("a quiescent replica wakes if a candidate with a shorter log asks for its vote", () => {
    const group = new CoreGroup();
    const longer = group.node("c");
    longer.step(append({ from: "a", to: "c", term: 1, entries: [entry(1, 1, "x")] }));
    group.outbox = [];
    group.cut("a", "b");
    longer.suspectLeader();
    group.pass(T.quiesceAfterMs * 3);
    expect(longer.core.status.quiescent).toBe(true);
    group.heal();
    group.cut("a");
    const shorter = group.node("b");
    shorter.act((core, nowMs) => core.wake(nowMs));
    group.pass(T.campaignMs);
    expect(longer.core.status.role).toBe("leader");
  });
});

describe("lease grants", () => {
  test("a replica refuses votes while a lease that it granted may be in force, and keeps its term", () => {
    const group = new CoreGroup();
    group.elect("a");
    const voter = group.node("b");
    group.nowMs += T.leaseMs - 1;
    voter.step(vote("c", "b", 7, [9, 1]));
    expect(only(group.take("vote_reply"))).toMatchObject({ granted: false, grantRemainingMs: 1 });
    expect(voter.core.status.term).toBe(1);
    group.nowMs += 1;
    voter.step(vote("c", "b", 7, [9, 1]));
    expect(only(group.take("vote_reply")).granted).toBe(true);
  });

  test("a restarted replica that granted long leases waits for the longest one, unless its group has quiesced since", () => {
    const group = new CoreGroup();
    const voter = group.node("b");
    const grantedMs = () => {
      voter.restart();
      return voter.core.status.leaseGrantedUntilMs - group.nowMs;
    };
    voter.step(append({ from: "a", to: "b", term: 1, leaseMs: T.leaseMs }));
    expect(grantedMs()).toBe(T.leaseMs);
    voter.step(append({ from: "a", to: "b", term: 1, leaseMs: T.leaseMs + 1 }));
    expect(grantedMs()).toBe(T.electionMinMs);
    const { instance } = voter.core.status;
    voter.step(append({ from: "a", to: "b", term: 1, sequence: 2, quiesce: true, echoInstance: instance }));
    voter.step(append({ from: "a", to: "b", term: 1, sequence: 3, leaseMs: T.leaseMs }));
    expect(grantedMs()).toBe(T.leaseMs);
  });

  test("a restarted replica does not know which leases it granted, and refuses votes for one lease", () => {
    const group = new CoreGroup();
    group.elect("a");
    const voter = group.node("b");
    voter.restart();
    group.nowMs += T.leaseMs - 1;
    voter.step(vote("c", "b", 2, [1, 1]));
    expect(only(group.take("vote_reply")).granted).toBe(false);
    group.nowMs += 1;
    voter.step(vote("c", "b", 3, [1, 1]));
    expect(only(group.take("vote_reply")).granted).toBe(true);
  });

  test("a restarted leader refuses votes too, because its earlier instance may still answer from memory", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.restart();
    leader.step(vote("c", "a", 2, [1, 1]));
    expect(only(group.take("vote_reply"))).toMatchObject({ granted: false, grantRemainingMs: T.leaseMs });
  });

  test("a restarted leader does not lead in its old term again, and campaigns only after one lease", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.restart();
    group.outbox = [];
    leader.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
    leader.act((core, nowMs) => {
      core.suspect(core.status.term, nowMs);
      core.tick(nowMs);
    });
    expect(leader.core.status.role).toBe("follower");
    group.pass(T.leaseMs - 1);
    expect(leader.view).toMatchObject({ role: "pre_candidate", term: 1 });
    group.pass(T.campaignMs * 2);
    expect(leader.view).toMatchObject({ role: "leader", term: 2 });
  });

  test("a leader with a lease votes for no other candidate", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.step(vote("c", "a", 2, [9, 9]));
    const reply = only(group.take("vote_reply"));
    expect(reply.granted).toBe(false);
    expect(leader.leaseHeld).toBe(true);
  });
});

describe("suspicion", () => {
  test("followers that suspect the leader wait until their lease grants end, and the first in the list wins", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.cut("a");
    for (const id of ["b", "c"]) group.node(id).act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.pass(T.leaseMs - 1);
    expect(group.node("b").view).toMatchObject({ role: "pre_candidate", term: 1 });
    group.pass(1);
    expect(group.node("b").view).toMatchObject({ role: "leader", term: 2 });
    expect(group.node("c").view).toMatchObject({ role: "follower", leader: "b", term: 2 });
  });

  test("repeated reports do not delay the election", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.cut("a", "b");
    const follower = group.node("c");
    group.pass(T.leaseMs);
    for (let ms = 0; ms < 100; ms += 5) {
      follower.act((core, nowMs) => core.suspect(core.status.term, nowMs));
      group.pass(5);
    }
    expect(follower.core.status.role).toBe("pre_candidate");
  });

  test("any message from the leader clears the suspicion", () => {
    const group = new CoreGroup();
    group.elect("a");
    const follower = group.node("b");
    follower.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    expect(follower.view.leader).toBeUndefined();
    group.node("a").heartbeat();
    group.deliver();
    expect(follower.view).toMatchObject({ leader: "a", nextDeadlineMs: Number.POSITIVE_INFINITY });
  });

  // Race: the dead leader's last append reached only one follower, and cleared its suspicion.
  test("a follower with a longer log than the candidate campaigns itself, without waiting for the election timeout", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    const [shorter, longer] = [group.node("b"), group.node("c")];
    leader.propose("x");
    group.deliver(({ to }) => to === "b");
    group.outbox = [];
    group.cut("a");
    const deadMs = group.nowMs;
    shorter.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.pass(T.electionMinMs - T.heartbeatMs);
    expect(longer.view).toMatchObject({ role: "leader", term: 2 });
    expect(shorter.core.status.leader).toBe("c");
    expect(group.nowMs - deadMs).toBeLessThan(T.electionMinMs);
  });

  test("a follower that hears its leader does not depose it in place of a candidate", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.propose("x");
    group.deliver(({ to }) => to === "b");
    group.outbox = [];
    group.cut("b");
    group.pass(2 * T.heartbeatMs - 1);
    const follower = group.node("c");
    follower.step({ v: 1, kind: "pre_vote", from: "b", to: "c", term: 2, lastIndex: 1, lastTerm: 1 });
    expect(only(group.take("pre_vote_reply")).granted).toBe(false);
    group.node("a").heartbeat();
    group.pass(T.electionMaxMs);
    expect(follower.view).toMatchObject({ role: "follower", leader: "a", term: 1 });
  });

  test("a report about the leader of an earlier term has no effect", () => {
    const group = new CoreGroup();
    group.elect("a");
    const follower = group.node("b");
    follower.act((core, nowMs) => core.suspect(core.status.term - 1, nowMs));
    expect(follower.view).toMatchObject({ leader: "a", nextDeadlineMs: Number.POSITIVE_INFINITY });
  });

  test("a follower asks for pre-votes before its lease grant ends, but votes for no candidate before, not even itself", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.cut("a");
    const follower = group.node("b");
    follower.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.pass(T.leaseMs * (1 - PRE_VOTE_LEAD));
    expect(follower.view).toMatchObject({ role: "pre_candidate", vote: "a" });
    expect(follower.core.status.nextDeadlineMs).toBe(
      group.nowMs + group.node("b").core.status.leaseGrantedUntilMs - follower.nowMs,
    );
    expect(group.outbox.filter(({ kind }) => kind === "vote")).toEqual([]);
  });

  test("a pre-vote is refused by a follower that heard the leader within two heartbeats, and by the leader", () => {
    const group = new CoreGroup();
    group.elect("a");
    const ask = (to: string) => {
      const { lastIndex, lastTerm } = group.node("c").core.status;
      group.node(to).step({ v: 1, kind: "pre_vote", from: "c", to, term: 2, lastIndex, lastTerm });
      return only(group.take("pre_vote_reply"));
    };
    group.cut("a");
    group.nowMs += 2 * T.heartbeatMs - 1;
    expect(ask("b")).toMatchObject({ granted: false, grantRemainingMs: T.leaseMs - 2 * T.heartbeatMs + 1 });
    group.nowMs += 1;
    expect(ask("a").granted).toBe(false);
    expect(ask("b")).toMatchObject({ granted: true, grantRemainingMs: T.leaseMs - 2 * T.heartbeatMs });
  });
});

describe("leadership transfer", () => {
  test("the chosen successor is elected at once, although all replicas have granted the old leader a lease", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    const startMs = group.nowMs;
    expect(old.act((core, nowMs) => core.transferLeadership("c", nowMs))).toBe(true);
    const [told] = group.take("timeout_now");
    if (told === undefined) throw new Error("no replica was told");
    // The old leader is gone, so the successor needs the other follower's vote.
    group.cut("a");
    group.node("c").step(told);
    group.deliver();
    expect(group.nowMs).toBe(startMs);
    expect(group.node("c").view).toMatchObject({ role: "leader", term: 2 });
    expect(group.node("b").view).toMatchObject({ role: "follower", leader: "c" });
  });

  test("the lease is forfeited before the successor is told, and for the rest of the term", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    expect(old.leaseHeld).toBe(true);
    old.act((core, nowMs) => core.transferLeadership("c", nowMs));
    expect(only(group.take("timeout_now")).to).toBe("c");
    expect(old.leaseHeld).toBe(false);
    // The message is lost. The transfer is given up, and the leader has no lease for the rest of the term.
    group.cut("c");
    group.pass(T.electionMinMs * 2);
    expect(old.view).toMatchObject({ role: "leader", term: 1, canPropose: true, leaseHeld: false });
  });

  test("a leader accepts no proposals while it transfers its leadership", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    group.cut("c");
    old.propose("x");
    group.deliver();
    old.act((core, nowMs) => core.transferLeadership("c", nowMs));
    expect(old.propose("y")).toBeUndefined();
    expect(group.take("timeout_now")).toEqual([]);
  });

  test("the successor cannot be removed during the transfer", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    old.act((core, nowMs) => core.transferLeadership("c", nowMs));
    const refusal = old.act((core, nowMs) => core.changeMembership({ kind: "remove", id: "c" }, nowMs));
    expect(refusal).toEqual({ ok: false, reason: expect.stringContaining("transferring") });
    expect(old.view.membership.voters).toEqual(["a", "b", "c"]);
  });

  test("a successor that lacks entries gets them before it is told to campaign", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    group.cut("c");
    old.propose("x");
    group.deliver();
    group.heal();
    old.act((core, nowMs) => core.reportUnreachable("c", nowMs));
    old.act((core, nowMs) => core.transferLeadership("c", nowMs));
    expect(group.take("timeout_now")).toEqual([]);
    group.pass(T.heartbeatMs);
    expect(group.node("c").core.status.role).toBe("leader");
    expect(group.node("c").log).toBe("1:noop 1:x 2:noop");
  });

  test("leadership can only be transferred to another voter", () => {
    const group = new CoreGroup(["a", "b", "c"], ["d"]);
    const leader = group.elect("a");
    for (const id of ["a", "d", "z"]) {
      expect(leader.act((core, nowMs) => core.transferLeadership(id, nowMs))).toBe(false);
    }
  });

  test("a timeout_now of an earlier term is ignored", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.node("c").step({ v: 1, kind: "timeout_now", from: "b", to: "c", term: 0 });
    expect(group.node("c").view).toMatchObject({ role: "follower", term: 1 });
  });
});

describe("a restarted replica with a client waiting", () => {
  test("campaigns as soon as the lease that its earlier instance granted has ended, without waiting for the election timeout", () => {
    const group = new CoreGroup();
    group.elect("a");
    const node = group.node("b");
    node.restart();
    node.act((core, nowMs) => core.wake(nowMs));
    group.cut("a");
    group.pass(T.leaseMs - 1);
    expect(node.view).toMatchObject({ role: "pre_candidate", term: 1 });
    group.pass(1);
    expect(node.view).toMatchObject({ role: "leader", term: 2 });
  });
});
