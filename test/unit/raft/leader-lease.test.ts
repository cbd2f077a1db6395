// The leader's lease and its end: Ongaro's dissertation, sections 6.2 (check-quorum) and 6.4.1 (leases by clocks).

import { describe, expect, test } from "vitest";
import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import { FAR_ROUND_TRIP_MS, HEARTBEAT_SKEW_MS } from "../../../durable/raft/config.ts";
import type { AppendReplyMessage } from "../../../durable/raft/message.ts";
import { append, CoreGroup, only, T } from "./core-group.ts";

const LEASE_MS = T.leaseMs * (1 - CLOCK_DRIFT_MAX);

function leaseRemainingMs(group: CoreGroup, id: string): number {
  const { core, nowMs } = group.node(id);
  return core.leaderStatus(nowMs)?.leaseRemainingMs ?? 0;
}

describe("the lease", () => {
  test("counts from the sending of the acknowledged append, not from the arrival of the reply", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.heartbeat();
    group.deliver((message) => message.kind === "append_reply");
    group.nowMs += 150;
    group.deliver();
    expect(leaseRemainingMs(group, "a")).toBe(LEASE_MS - 150);
  });

  test("is shorter than the followers' grants by the clock drift", () => {
    const group = new CoreGroup();
    group.elect("a");
    expect(leaseRemainingMs(group, "a")).toBe(LEASE_MS);
    expect(group.node("b").core.status.leaseGrantedUntilMs - group.nowMs).toBe(T.leaseMs);
  });

  test("is not held before an entry of this term is committed, although a majority answers", () => {
    const group = new CoreGroup();
    const leader = group.node("a");
    leader.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
    group.deliver((message) => message.kind === "append_reply");
    const reply = group.take("append_reply").find(({ from }) => from === "b");
    if (reply === undefined) throw new Error("b did not answer");
    leader.step({ ...reply, success: false, index: 0 });
    expect(leaseRemainingMs(group, "a")).toBeGreaterThan(0);
    expect(leader.leaseHeld).toBe(false);
    expect(leader.act((core, nowMs) => core.serveFromLease(nowMs))).toBe(false);
    leader.step(reply);
    expect(leader.leaseHeld).toBe(true);
  });

  test("needs a majority: one of four others is not enough", () => {
    const group = new CoreGroup(["a", "b", "c", "d", "e"]);
    const leader = group.elect("a");
    group.cut("c", "d", "e");
    group.pass(LEASE_MS + 1);
    expect(leader.core.serveFromLease(group.nowMs)).toBe(false);
    expect(leader.core.status.role).toBe("leader");
  });

  test("expires by the clock alone, and reads notice it", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.nowMs += LEASE_MS - 1;
    expect(leader.core.serveFromLease(group.nowMs)).toBe(true);
    group.nowMs += 1;
    expect(leader.core.serveFromLease(group.nowMs)).toBe(false);
  });

  test("is not renewed by replies to appends from before it was given up", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.pass(T.quiesceAfterMs - 1);
    group.outbox = [];
    group.nowMs += 1;
    leader.tick();
    expect(leader.core.status.quiescent).toBe(true);
    // The replies to the quiesce messages arrive after the leader has woken.
    group.deliver((message) => message.kind === "append_reply");
    const answers = group.take("append_reply");
    expect(answers).toHaveLength(2);
    leader.act((core, nowMs) => core.wake(nowMs));
    group.outbox = [];
    for (const answer of answers) leader.step(answer);
    expect(leader.leaseHeld).toBe(false);
  });

  test("is not prolonged by a clock that jumps back", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.nowMs += 200;
    leader.core.serveFromLease(group.nowMs);
    leader.core.serveFromLease(group.nowMs - 10_000);
    expect(leaseRemainingMs(group, "a")).toBe(LEASE_MS - 200);
  });

  test("cannot be renewed by an outdated instance of the leader: its next append ends it", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.disk.open();
    expect(() => leader.heartbeat()).toThrow("superseded");
  });

  test("is renewed in a group of one by a storage access, so that an outdated instance loses it", () => {
    const group = new CoreGroup(["a"]);
    const leader = group.elect("a");
    leader.journal = [];
    for (let beat = 0; beat < 8; beat++) leader.heartbeat();
    expect(leader.leaseHeld).toBe(true);
    expect(leader.journal).toEqual(Array(8).fill("check fence"));
    group.pass(T.quiesceAfterMs - 1);
    expect(leader.journal).toHaveLength(8);
    leader.disk.open();
    expect(() => leader.heartbeat()).toThrow("superseded");
  });
});

describe("check-quorum", () => {
  test("a leader whose appends no majority answers steps down, so that its clients go elsewhere", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("a");
    leader.propose("x");
    group.pass(T.electionMaxMs - 1);
    expect(leader.core.status.role).toBe("leader");
    group.pass(T.heartbeatMs);
    expect(leader.core.status.role).not.toBe("leader");
    expect(leader.core.status.leader).toBeUndefined();
  });

  test("a leader with a majority stays, although one member is silent", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    leader.propose("x");
    group.pass(T.electionMaxMs * 3);
    expect(leader.core.status.role).toBe("leader");
  });

  test("a leader that has sent nothing stays, because it knows of no member that is silent", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("a");
    group.pass(T.electionMaxMs * 3);
    leader.tick();
    expect(leader.core.status.role).toBe("leader");
    // The time of the silence begins with the first unanswered append.
    leader.propose("x");
    group.pass(T.electionMaxMs - 1);
    expect(leader.core.status.role).toBe("leader");
  });

  test("the pending reads of a leader that steps down are never answered", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("a");
    group.pass(LEASE_MS + 1);
    leader.act((core, nowMs) => core.readIndex(1, nowMs));
    group.pass(T.electionMaxMs);
    group.heal();
    group.pass(T.electionMaxMs * 2);
    expect(leader.reads).toEqual([]);
  });
});

test("a leader that is deposed by a higher term loses its lease at once", () => {
  const group = new CoreGroup();
  const leader = group.elect("a");
  leader.step({ v: 1, kind: "vote_reply", from: "b", to: "a", term: 9, granted: false, grantRemainingMs: 0 });
  expect(leader.view).toMatchObject({ role: "follower", term: 9, leaseHeld: false });
  expect(leader.disk.content.hardState.term).toBe(9);
});

test("a replica votes for the next leader only after the old lease has expired, whatever the delays", () => {
  const group = new CoreGroup();
  group.elect("a");
  group.cut("a");
  group.node("b").act((core, nowMs) => core.suspect(core.status.term, nowMs));
  while (group.node("b").core.status.role !== "leader") {
    group.pass(1);
    const isServing = group.node("a").core.serveFromLease(group.nowMs);
    expect(isServing && group.node("b").core.status.role === "leader").toBe(false);
  }
  expect(only([...group.nodes.values()].filter(({ leaseHeld }) => leaseHeld)).id).toBe("b");
});

describe("the lease of a near group", () => {
  const nearGroup = () => new CoreGroup(undefined, undefined, { nearLeaseMs: T.nearLeaseMs });

  /** A round of heartbeats that are answered after `roundTripMs`. */
  function heartbeat(group: CoreGroup, roundTripMs: number): void {
    group.node("a").heartbeat();
    group.deliver((message) => message.kind === "append_reply");
    group.nowMs += roundTripMs;
    group.deliver();
  }

  test("is the short one as soon as the round trips are known to be short", () => {
    const group = nearGroup();
    group.elect("a");
    heartbeat(group, FAR_ROUND_TRIP_MS - 1);
    group.nowMs += T.leaseMs;
    heartbeat(group, FAR_ROUND_TRIP_MS - 1);
    expect(group.node("b").core.status.leaseGrantedUntilMs - group.nowMs).toBe(T.nearLeaseMs - FAR_ROUND_TRIP_MS + 1);
    expect(leaseRemainingMs(group, "a")).toBe(T.nearLeaseMs * (1 - CLOCK_DRIFT_MAX) - FAR_ROUND_TRIP_MS + 1);
  });

  test("is the long one if no round trip is short", () => {
    const group = nearGroup();
    const leader = group.node("a");
    leader.act((core, nowMs) => {
      core.wake(nowMs);
      core.tick(nowMs);
    });
    group.deliver((message) => message.kind === "append_reply");
    group.nowMs += FAR_ROUND_TRIP_MS;
    for (const reply of group.take("append_reply")) leader.step(reply);
    group.outbox = [];
    heartbeat(group, FAR_ROUND_TRIP_MS);
    expect(group.node("b").core.status.leaseGrantedUntilMs - group.nowMs).toBe(T.leaseMs - FAR_ROUND_TRIP_MS);
    expect(leaseRemainingMs(group, "a")).toBe(LEASE_MS - FAR_ROUND_TRIP_MS);
  });

  test("is not shortened if a shorter grant follows a longer one", () => {
    const group = nearGroup();
    const follower = group.node("b");
    follower.step(append({ from: "a", to: "b", term: 1, leaseMs: T.leaseMs }));
    group.nowMs += 10;
    follower.step(append({ from: "a", to: "b", term: 1, sequence: 2, leaseMs: T.nearLeaseMs }));
    expect(follower.core.status.leaseGrantedUntilMs - group.nowMs).toBe(T.leaseMs - 10);
    expect(group.take("append_reply").map(({ grantedMs }) => grantedMs)).toEqual([T.leaseMs, T.leaseMs - 10]);
  });

  test("counts the time that the member has granted, not the time that the leader asked for", () => {
    const group = nearGroup();
    const leader = group.elect("a");
    group.cut("c");
    heartbeat(group, 0);
    const reply = (fields: Partial<AppendReplyMessage>) => {
      leader.heartbeat();
      group.deliver((message) => message.kind === "append_reply");
      leader.step({ ...only(group.take("append_reply", "a")), ...fields });
      group.outbox = [];
      return leaseRemainingMs(group, "a");
    };
    group.nowMs += T.leaseMs;
    expect(reply({ grantedMs: 40 })).toBeCloseTo(40 * (1 - CLOCK_DRIFT_MAX));
  });

  test.each([
    { askedMs: T.nearLeaseMs, waitsMs: T.nearLeaseMs },
    { askedMs: T.nearLeaseMs + 1, waitsMs: T.leaseMs },
    { askedMs: T.leaseMs + 1, waitsMs: T.electionMinMs },
  ])("of $askedMs ms binds a restarted follower for $waitsMs ms", ({ askedMs, waitsMs }) => {
    const group = nearGroup();
    const follower = group.node("b");
    const grant = (sequence: number, leaseMs: number) =>
      follower.step(append({ from: "a", to: "b", term: 1, sequence, leaseMs }));
    const boundAfterRestartMs = () => {
      follower.restart();
      return follower.core.status.leaseGrantedUntilMs - group.nowMs;
    };
    grant(1, askedMs);
    // Race: a shorter grant must not erase the record of a longer one that is still in force.
    grant(2, T.nearLeaseMs);
    expect(boundAfterRestartMs()).toBe(waitsMs);
    group.nowMs += waitsMs;
    grant(3, T.nearLeaseMs);
    expect(boundAfterRestartMs()).toBe(T.nearLeaseMs);
  });

  test.each([0, FAR_ROUND_TRIP_MS])("binds a restarted leader while its old instance has it: %i ms away", (awayMs) => {
    const group = nearGroup();
    const leader = group.elect("a");
    // The leader forgets the round trips of its election.
    for (let round = 0; round < 130; round++) heartbeat(group, awayMs);
    leader.heartbeat();
    group.deliver();
    const heldMs = leaseRemainingMs(group, "a");
    leader.restart();
    expect(leader.core.status.leaseGrantedUntilMs - group.nowMs).toBeCloseTo(heldMs / (1 - CLOCK_DRIFT_MAX));
  });

  test("is still running when followers that miss the leader ask for pre-votes", () => {
    const group = nearGroup();
    const leader = group.elect("a");
    group.pass(T.leaseMs);
    leader.heartbeat();
    group.deliver();
    group.cut("a");
    const follower = group.node("b");
    const heardMs = follower.core.status.heardMs;
    follower.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    expect(follower.core.status.nextDeadlineMs).toBeGreaterThanOrEqual(heardMs + 2 * T.heartbeatMs + HEARTBEAT_SKEW_MS);
    expect(follower.core.status.nextDeadlineMs).toBeLessThan(follower.core.status.leaseGrantedUntilMs);
    group.pass(follower.core.status.leaseGrantedUntilMs - follower.nowMs);
    expect(follower.view).toMatchObject({ role: "leader", term: 2 });
    expect(group.nowMs - heardMs).toBe(T.nearLeaseMs);
  });
});
