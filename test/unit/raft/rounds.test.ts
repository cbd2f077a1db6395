// The leader of a near group that is awake: it asks only a majority, the followers in turn, and sends no heartbeats.

import { describe, expect, test } from "vitest";
import { ANSWER_DUE_MS_MIN, DEFAULT_LIMITS } from "../../../durable/raft/config.ts";
import { bytes, CoreGroup, T } from "./core-group.ts";

function awake(voters = ["a", "b", "c"]) {
  const group = new CoreGroup(voters, [], { quiescentRequestsMax: DEFAULT_LIMITS.quiescentRequestsMax });
  const leader = group.elect("a");
  leader.journal = [];
  return {
    group,
    leader,
    /** The receivers of the leader's appends since the last call. */
    asked: () =>
      leader.journal
        .splice(0)
        .flatMap((line) => /^send append (.)/.exec(line)?.[1] ?? [])
        .join(""),
    write(...texts: readonly string[]) {
      for (const text of texts) {
        group.pass(10);
        leader.propose(text);
        group.deliver();
      }
    },
    /** Returns whether the lease has answered the read. */
    read() {
      const isLeased = leader.act((core, nowMs) => core.serveFromLease(nowMs));
      if (!isLeased) leader.act((core, nowMs) => core.readIndex(1, nowMs));
      group.deliver();
      return isLeased;
    },
  };
}

describe("writes", () => {
  test.each([
    { voters: ["a", "b", "c"], turns: "bcbc" },
    { voters: ["a", "b", "c", "d", "e"], turns: "bcdebcde" },
  ])("go to the followers in turn: $turns", ({ voters, turns }) => {
    const { group, leader, asked, write } = awake(voters);
    write("w", "x", "y", "z");
    expect(asked()).toBe(turns);
    expect(leader.appliedTexts.at(-1)).toBe("z");
    expect(group.node("b").log).toBe("1:noop 1:w 1:x 1:y");
  });

  test("reach the skipped follower after a pause, and then the leader is silent", () => {
    const { group, asked, write } = awake();
    write("x");
    group.pass(T.leaseMs);
    for (const node of group.nodes.values()) expect(node.appliedTexts.at(-1)).toBe("x");
    asked();
    group.pass(T.quiesceAfterMs / 2);
    expect(asked()).toBe("");
  });

  test("go to the other follower if the first is late, and without a wait from then on", () => {
    const { group, leader, write } = awake();
    group.cut("b");
    write("x");
    expect(leader.appliedTexts).not.toContain("x");
    group.pass(ANSWER_DUE_MS_MIN);
    expect(leader.appliedTexts).toContain("x");
    for (const text of ["y", "z"]) {
      write(text);
      expect(leader.appliedTexts).toContain(text);
    }
  });

  test.each([
    { answerMs: 24, isQuiescent: false },
    { answerMs: 64, isQuiescent: true },
    { answerMs: 180, isQuiescent: false },
    { answerMs: 180, isQuiescent: true },
  ])("go to one follower if answers take $answerMs ms; quiescent: $isQuiescent", ({ answerMs, isQuiescent }) => {
    const { group, leader, asked } = awake();
    if (isQuiescent) group.pass(2 * T.quiesceAfterMs);
    const write = () => {
      leader.act((core, nowMs) => core.propose("batch", bytes("x"), nowMs, { isClients: !isQuiescent }));
      group.nowMs += answerMs;
      leader.tick();
      group.deliver();
    };
    for (let learning = 0; learning < 10; learning++) write();
    asked();
    for (let count = 0; count < 10; count++) write();
    expect(asked()).toHaveLength(10);
  });

  test("go to the other follower at once if the call to the first fails", () => {
    const { group, leader, write } = awake();
    group.cut("b");
    write("x");
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    group.deliver();
    expect(leader.appliedTexts).toContain("x");
  });
});

test("the follower with the longer log takes over as soon as the lease ends, although it is second in turn", () => {
  const { group, write } = awake();
  write("x", "y");
  group.cut("a");
  const [b, c] = [group.node("b"), group.node("c")];
  expect(c.core.status.lastIndex).toBe(b.core.status.lastIndex + 1);
  for (const follower of [b, c]) follower.suspectLeader();
  group.pass(c.core.status.leaseGrantedUntilMs - group.nowMs);
  expect(c.core.status.role).toBe("leader");
});

describe("strong reads", () => {
  test("renew the lease in its last third, with one follower, so that it never lapses", () => {
    const { group, asked, read } = awake();
    for (let passedMs = 0; passedMs < 10 * T.leaseMs; passedMs += 10) {
      group.pass(10);
      expect(read()).toBe(true);
    }
    expect(asked()).toMatch(/^(bc){7,8}b?$/);
  });

  test("without a lease ask one follower, and the other if that one is late", () => {
    const { group, leader, asked, read } = awake();
    group.pass(3 * T.leaseMs);
    asked();
    group.cut("b");
    expect(read()).toBe(false);
    expect([asked(), leader.reads.length]).toEqual(["b", 0]);
    group.pass(ANSWER_DUE_MS_MIN);
    expect([asked(), leader.reads.length]).toEqual(["c", 1]);
  });

  test.each([
    { perSecond: 2, quiescent: true },
    { perSecond: 20, quiescent: false },
  ])("that come $perSecond times a second leave the group quiescent: $quiescent", ({ perSecond, quiescent }) => {
    const { group, read } = awake();
    for (let passedMs = 0; passedMs < 2 * T.quiesceAfterMs; passedMs += 1_000 / perSecond) {
      group.pass(1_000 / perSecond);
      read();
    }
    for (const { core } of group.nodes.values()) expect(core.status.quiescent).toBe(quiescent);
  });
});
