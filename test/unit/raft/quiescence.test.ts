// Groups that fall quiescent and wake up. An idle group costs nothing, and no lease grant is broken.

import { describe, expect, test } from "vitest";
import { append, CoreGroup, entry, only, T } from "./core-group.ts";

/** A leader and two followers that quiesced together. */
function quiescentGroup(): CoreGroup {
  const group = new CoreGroup();
  group.elect("a");
  group.pass(T.quiesceAfterMs + T.heartbeatMs);
  return group;
}

describe("falling quiescent", () => {
  test("after some seconds without a client the whole group quiesces and has no deadline left", () => {
    const group = quiescentGroup();
    for (const { core } of group.nodes.values()) {
      expect(core.status.quiescent).toBe(true);
      expect(core.status.nextDeadlineMs).toBe(Number.POSITIVE_INFINITY);
    }
    expect(group.node("a").core.status.role).toBe("leader");
    expect(group.outbox).toEqual([]);
  });

  test("a leader that serves reads from its lease stays awake, and renews the lease", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    for (let passedMs = 0; passedMs < T.quiesceAfterMs * 2; passedMs += T.heartbeatMs) {
      group.pass(T.heartbeatMs);
      expect(leader.core.serveFromLease(group.nowMs)).toBe(true);
    }
    expect(leader.core.status.quiescent).toBe(false);
  });

  test("a leader that stays awake for longer calls its followers before they would hibernate", () => {
    const group = new CoreGroup(undefined, undefined, { quiesceAfterMs: 60_000 });
    group.elect("a");
    for (let second = 0; second < 50; second++) {
      group.pass(1_000);
      for (const id of ["b", "c"]) expect(group.nowMs - group.node(id).core.status.heardMs).toBeLessThan(10_000);
    }
  });

  test("a suspected leader does not do that, because the grants for its calls could prevent an election", () => {
    const group = new CoreGroup(undefined, undefined, { quiesceAfterMs: 60_000 });
    const leader = group.elect("a");
    group.pass(1_000);
    group.node("b").suspectLeader();
    group.pass(1_000);
    const { heardMs } = group.node("c").core.status;
    group.pass(30_000);
    expect([leader.core.status.role, group.node("c").core.status.heardMs]).toEqual(["leader", heardMs]);
  });

  test("the leader gives up its lease before it quiesces the group", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.pass(T.quiesceAfterMs - 1);
    group.nowMs += 1;
    leader.tick();
    expect(group.take("append").map(({ quiesce, leaseHeld }) => [quiesce, leaseHeld])).toEqual([
      [true, false],
      [true, false],
    ]);
    expect(leader.leaseHeld).toBe(false);
    expect(leader.core.serveFromLease(group.nowMs)).toBe(false);
  });

  test("the end of all leases is persisted, so that a quiescent replica can vote at once after a restart", () => {
    const group = quiescentGroup();
    for (const node of group.nodes.values()) {
      expect(node.disk.content.hardState).toMatchObject({ quiesced: true, commit: node.core.status.commitIndex });
      node.restart();
    }
    const startMs = group.nowMs;
    expect(group.elect("b").core.status.term).toBe(2);
    expect(group.nowMs).toBe(startMs);
  });

  test("a group stays awake while an entry is uncommitted or a follower lacks entries", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    leader.propose("x");
    group.deliver();
    group.pass(T.quiesceAfterMs + 1_000);
    expect(leader.core.status.quiescent).toBe(false);
  });

  test("an unreachable follower does not keep the group awake for ever", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    leader.propose("x");
    group.deliver();
    group.pass(T.quiesceAfterMs * 4);
    for (const { core } of group.nodes.values()) expect(core.status.nextDeadlineMs).toBe(Number.POSITIVE_INFINITY);
  });

  test("replicas with neither leader nor client stop campaigning and quiesce", () => {
    const group = new CoreGroup();
    group.elect("a");
    group.cut("a", "b", "c");
    for (const id of ["b", "c"]) group.node(id).suspectLeader();
    group.pass(T.quiesceAfterMs - 1);
    expect(group.node("b").core.status.role).toBe("pre_candidate");
    group.pass(T.quiesceAfterMs);
    for (const id of ["b", "c"]) {
      expect(group.node(id).view).toMatchObject({ quiescent: true, role: "follower" });
      expect(group.node(id).core.status.nextDeadlineMs).toBe(Number.POSITIVE_INFINITY);
    }
  });

  test("race: a candidate that never wins and its voter with a shorter log do not keep each other awake", () => {
    const group = new CoreGroup();
    const longest = group.elect("a");
    for (const behind of ["c", "b"]) {
      group.cut(behind);
      longest.propose("x");
      group.deliver();
    }
    group.heal();
    longest.restart();
    const nodes = [...group.nodes.values()];
    for (const node of nodes) node.suspectLeader();
    // `a` refuses both others, but its own calls fail. The votes of `c` are too late to count.
    for (const endMs = group.nowMs + 4 * T.quiesceAfterMs; group.nowMs < endMs; group.nowMs += 10) {
      for (const node of nodes) node.tick();
      group.deliver(({ kind, from }) => (kind === "vote_reply" ? from === "c" : kind === "pre_vote" && from === "a"));
      group.outbox = [];
    }
    expect(group.node("c").view.vote).toBe("b");
    for (const { view } of nodes) expect(view).toMatchObject({ role: "follower", quiescent: true });
  });

  test("a follower that missed the quiesce message quiesces when it asks the quiescent leader for a vote", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.pass(T.quiesceAfterMs - 1);
    group.nowMs += 1;
    leader.tick();
    group.outbox = group.outbox.filter(({ to }) => to !== "c");
    group.deliver();
    const missed = group.node("c");
    expect(missed.view).toMatchObject({ quiescent: false, nextDeadlineMs: Number.POSITIVE_INFINITY });
    missed.suspectLeader();
    group.pass(T.electionMaxMs);
    expect(missed.view).toMatchObject({ quiescent: true, leader: "a" });
    expect(leader.view).toMatchObject({ role: "leader", term: 1, quiescent: true });
  });
});

describe("waking up", () => {
  test("a client's request to a quiescent leader wakes the group with one round of messages, without an election", () => {
    const group = quiescentGroup();
    const leader = group.node("a");
    const startMs = group.nowMs;
    leader.propose("x");
    group.deliver();
    expect(group.nowMs).toBe(startMs);
    for (const { view } of group.nodes.values())
      expect(view).toMatchObject({ quiescent: false, term: 1, commitIndex: 2 });
  });

  test("a follower that was out of reach when its group fell quiescent gets what it lacks when it asks for votes", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    leader.propose("x");
    group.deliver();
    group.pass(T.quiesceAfterMs * 4);
    expect(leader.core.status.quiescent).toBe(true);
    group.heal();
    const late = group.node("c");
    late.suspectLeader();
    group.pass(T.electionMaxMs);
    expect(late.log).toBe(leader.log);
    expect(leader.view).toMatchObject({ role: "leader", term: 1 });
  });

  test("after waking the lease must be earned anew, by appends sent since then", () => {
    const group = quiescentGroup();
    const leader = group.node("a");
    group.nowMs += 1;
    leader.act((core, nowMs) => core.wake(nowMs));
    expect(leader.leaseHeld).toBe(false);
    group.nowMs += 1;
    leader.propose("x");
    group.deliver();
    expect(leader.leaseHeld).toBe(true);
  });

  test("a follower persists that it is awake before it grants a lease, so that it knows of the lease after a restart", () => {
    const group = quiescentGroup();
    group.node("a").propose("x");
    group.deliver();
    for (const { disk } of group.nodes.values()) expect(disk.content.hardState.quiesced).toBe(false);
  });

  test("a restarted follower that a client wakes follows the quiescent leader, and names it to its clients", () => {
    const group = quiescentGroup();
    const follower = group.node("b");
    group.cut("c");
    follower.restart();
    follower.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
    group.deliver();
    expect(follower.view).toMatchObject({ leader: "a", quiescent: true });
  });

  test("a restarted leader that a client wakes campaigns at once: the group was quiescent, so there is no lease", () => {
    const group = quiescentGroup();
    const leader = group.node("a");
    leader.restart();
    const startMs = group.nowMs;
    group.elect("a");
    expect(group.nowMs).toBe(startMs);
    expect(leader.view).toMatchObject({ role: "leader", term: 2 });
  });

  /** The former leader restarts, and a client calls it. No message is delivered yet. */
  function askAnew(group: CoreGroup, id: string) {
    const node = group.node(id);
    node.restart();
    node.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
    return node;
  }

  test("the leader of the quiescent group asks for votes at once; other replicas ask for pre-votes first", () => {
    const group = quiescentGroup();
    for (const node of group.nodes.values()) node.restart();
    askAnew(group, "a");
    expect(group.outbox.map(({ kind, term }) => [kind, term])).toEqual([
      ["vote", 2],
      ["vote", 2],
    ]);
    group.outbox = [];
    askAnew(group, "b");
    expect(group.outbox.map(({ kind }) => kind)).toEqual(["pre_vote", "pre_vote"]);
  });

  test("a former leader without replies asks again in the same term, so its term does not keep rising", () => {
    const group = quiescentGroup();
    group.cut("a");
    const alone = askAnew(group, "a");
    group.pass(T.campaignMs * 8);
    expect(alone.core.status.role).toBe("candidate");
    expect(alone.core.status.term).toBe(2);
  });

  test("a former leader that was replaced while it was quiescent does not depose its successor", () => {
    const group = quiescentGroup();
    group.cut("a");
    for (const id of ["b", "c"]) group.node(id).restart();
    const next = group.elect("b");
    for (const isAwake of [true, false]) {
      if (!isAwake) group.pass(T.quiesceAfterMs + T.heartbeatMs);
      group.heal();
      const former = askAnew(group, "a");
      expect(group.outbox.map(({ kind }) => kind)).toContain("vote");
      group.deliver();
      expect(former.core.status.role).not.toBe("leader");
      expect(next.view).toMatchObject({ role: "leader", term: 2 });
      group.cut("a");
      former.disk.content.hardState = { term: 1, vote: "a", quiesced: true };
    }
  });

  test("a leader that was deposed while it was quiescent does not lead when it wakes", () => {
    const group = quiescentGroup();
    group.cut("a");
    for (const id of ["b", "c"]) group.node(id).act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.pass(T.campaignMs);
    group.heal();
    const old = group.node("a");
    old.act((core, nowMs) => core.readIndex(1, nowMs));
    group.deliver();
    expect(old.core.status.role).toBe("follower");
    expect(old.reads).toEqual([]);
  });
});

describe("a quiesce message that arrives late", () => {
  function goodNight(group: CoreGroup) {
    const leader = group.node("a");
    group.pass(T.quiesceAfterMs - 1);
    group.nowMs += 1;
    leader.tick();
    const late = only(group.outbox.filter(({ to }) => to === "b"));
    group.outbox = group.outbox.filter(({ to }) => to !== "b");
    group.deliver();
    // The leader wakes and gets a new lease.
    leader.propose("x");
    group.deliver();
    leader.heartbeat();
    group.deliver();
    expect(leader.leaseHeld).toBe(true);
    return late;
  }

  test("after a later append is ignored", () => {
    const group = new CoreGroup();
    group.elect("a");
    const late = goodNight(group);
    const follower = group.node("b");
    follower.step(late);
    expect(follower.view).toMatchObject({ quiescent: false });
    expect(follower.disk.content.hardState.quiesced).toBe(false);
    expect(follower.core.status.leaseGrantedUntilMs).toBeGreaterThan(group.nowMs);
  });

  test("does not end the lease that an earlier instance of the follower granted", () => {
    const group = new CoreGroup();
    group.elect("a");
    const late = goodNight(group);
    const follower = group.node("b");
    follower.restart();
    follower.step(late);
    expect(follower.disk.content.hardState.quiesced).toBe(false);
    expect(follower.core.status.leaseGrantedUntilMs - group.nowMs).toBe(T.leaseMs);
    expect(follower.disk.content.hardState.quiesced).toBe(false);
  });

  test("does not do so either if the new instance's clock is behind the earlier one's", () => {
    const group = new CoreGroup();
    group.elect("a");
    const late = goodNight(group);
    const follower = group.node("b");
    follower.clockOffsetMs = -5_000;
    follower.restart();
    follower.step(late);
    expect(follower.disk.content.hardState.quiesced).toBe(false);
    expect(follower.core.status.leaseGrantedUntilMs - follower.nowMs).toBe(T.leaseMs);
  });

  test("has no further effect the second time", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.pass(T.quiesceAfterMs - 1);
    group.nowMs += 1;
    leader.tick();
    const messages = [...group.outbox];
    group.deliver();
    for (const message of messages) group.node(message.to).step(message);
    group.deliver();
    for (const { view, disk } of group.nodes.values())
      expect([view.quiescent, disk.content.hardState.quiesced]).toEqual([true, true]);
  });

  test("of an earlier term does nothing", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(append({ from: "a", to: "b", term: 2, entries: [entry(1, 2, "x")] }));
    follower.step(append({ from: "c", to: "b", term: 1, sequence: 9, quiesce: true }));
    expect(follower.core.status.quiescent).toBe(false);
    expect(follower.core.status.leaseGrantedUntilMs).toBe(group.nowMs + T.leaseMs);
  });
});
