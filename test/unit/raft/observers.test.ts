// Observers: read replicas follow the log without being members. Node `o` observes a group of three.

import { describe, expect, test } from "vitest";
import { OBSERVED_MS } from "../../../durable/raft/read-replicas/observers.ts";
import { CLOCK_DRIFT_MAX } from "../../../settings/timing.ts";
import { CoreGroup, T } from "./core-group.ts";

/** A group led by `a`. `o` has asked for news once, and got them. */
function observedGroup(): CoreGroup {
  const group = new CoreGroup(["a", "b", "c"], [], {}, ["o"]);
  group.elect("a");
  ask(group);
  return group;
}

function ask(group: CoreGroup, to = "a"): void {
  group.node("o").act((core, nowMs) => core.follow(to, nowMs));
  group.deliver();
}

describe("an observer", () => {
  test("gets the whole log with the answer to its first question, and is then as fresh as the question", () => {
    const group = new CoreGroup(["a", "b", "c"], [], {}, ["o"]);
    group.elect("a").propose("x");
    group.deliver();
    const observer = group.node("o");
    observer.act((core, nowMs) => core.follow("a", nowMs));
    const askedMs = group.nowMs;
    group.nowMs += 40;
    group.deliver();
    expect(observer.appliedTexts).toEqual(["noop", "x"]);
    expect(observer.core.freshAsOfMs).toBe(askedMs);
  });

  test("gets each commit at once, in one message", () => {
    const group = observedGroup();
    group.node("a").propose("x");
    group.deliver((message) => message.to === "o");
    expect(group.outbox).toHaveLength(1);
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", "x"]);
  });

  test("is fresh again with each commit, whatever its clock shows and however long it has said nothing", () => {
    const group = observedGroup();
    group.node("o").clockOffsetMs = 50_000;
    ask(group);
    group.pass(4_000);
    group.node("a").propose("x");
    group.deliver();
    const ageMs = group.node("o").nowMs - group.node("o").core.freshAsOfMs;
    expect(ageMs).toBeGreaterThanOrEqual(0);
    expect(ageMs).toBeLessThanOrEqual(4_000 * CLOCK_DRIFT_MAX);
  });

  test("never gets an entry that is not committed", () => {
    const group = observedGroup();
    group.cut("b", "c");
    group.node("a").propose("x");
    group.deliver();
    expect(group.node("o").core.log.lastIndex).toBe(1);
  });

  test("counts for no majority", () => {
    const group = observedGroup();
    group.cut("b", "c");
    group.node("a").propose("x");
    ask(group);
    expect(group.node("a").core.commitIndex).toBe(1);
  });

  test("never campaigns, however long it hears nothing", () => {
    const group = observedGroup();
    group.cut("a", "b", "c");
    group.pass(60_000);
    expect(group.node("o").core.role).toBe("follower");
    expect(group.node("o").core.nextDeadlineMs).toBe(Number.POSITIVE_INFINITY);
  });

  test("is not fresh by the word of a leader without a lease", () => {
    const group = observedGroup();
    const { freshAsOfMs } = group.node("o").core;
    group.cut("b", "c");
    group.nowMs += T.leaseMs;
    ask(group);
    expect(group.node("o").core.freshAsOfMs).toBe(freshAsOfMs);
  });

  test("gets fresh news as soon as a leader that slept has its lease again", () => {
    const group = observedGroup();
    group.pass(2 * T.quiesceAfterMs);
    expect(group.node("a").core.asleep).toBe(true);
    const askedMs = group.nowMs;
    ask(group);
    expect(group.node("o").core.freshAsOfMs).toBe(askedMs);
  });

  test("is sent to the leader by any other member", () => {
    const group = observedGroup();
    ask(group, "b");
    expect(group.node("o").core.leader).toBe("a");
    expect(group.node("b").core.observers.size).toBe(0);
  });

  test("wakes a group without a leader, and is served by the one that it has woken", () => {
    const group = observedGroup();
    group.pass(2 * T.quiesceAfterMs);
    for (const id of ["a", "b", "c"]) group.node(id).restart();
    const askedMs = group.nowMs;
    ask(group, "b");
    group.pass(T.leaseMs);
    expect(group.node("b").core.role).toBe("leader");
    expect(group.node("o").core.freshAsOfMs).toBeGreaterThanOrEqual(askedMs);
  });

  test("does not keep its group awake without reads", () => {
    const group = observedGroup();
    group.pass(2 * T.quiesceAfterMs);
    expect(group.node("a").core.asleep).toBe(true);
  });

  test("says that nobody reads there, and gets nothing more", () => {
    const group = observedGroup();
    group.pass(OBSERVED_MS - 1);
    group.node("a").propose("x");
    group.deliver();
    group.nowMs += 1;
    group.node("a").propose("y");
    group.deliver();
    group.node("a").propose("z");
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", "x", "y"]);
    expect(group.node("a").core.observers.size).toBe(0);
  });

  test("that does not answer is forgotten, and costs the leader nothing more", () => {
    const group = observedGroup();
    group.node("a").act((core, nowMs) => core.reportUnreachable("o", nowMs));
    group.node("a").propose("x");
    group.deliver((message) => message.to === "o");
    expect(group.outbox).toEqual([]);
  });

  test("that lacks much gets it in several messages, and no more of them at once than fit into one reply", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { appendBytesMax: 1 }, ["o"]);
    group.elect("a");
    for (const text of "abcdefghi") {
      group.node("a").propose(text);
      group.deliver();
    }
    group.node("o").act((core, nowMs) => core.follow("a", nowMs));
    group.deliver(({ kind }) => kind === "news");
    expect(group.outbox).toHaveLength(4);
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", ..."abcdefghi"]);
    expect(group.node("o").core.freshAsOfMs).toBe(group.nowMs);
  });

  test("gets entries again that were lost on their way", () => {
    const group = observedGroup();
    group.node("a").propose("x");
    group.deliver((message) => message.to === "o");
    group.outbox = [];
    group.node("a").propose("y");
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", "x", "y"]);
  });

  test("begins anew if its history is another one", () => {
    const group = observedGroup();
    group.node("o").step({
      ...{ v: 1, kind: "news", from: "a", to: "o", term: 9, prevIndex: 1, prevTerm: 8, entries: [], commit: 1 },
      ...{ firstIndex: 1, sentAtMs: 0, freshAsOfMs: 0, instance: "", wantsReply: false },
    });
    expect(group.node("o").core.mustBeginAnew).toBe(true);
  });

  test("needs a snapshot if the leader has compacted what it lacks", () => {
    const group = new CoreGroup(["a", "b", "c"], [], {}, ["o"]);
    const leader = group.elect("a");
    leader.propose("x");
    group.deliver();
    leader.act((core) => core.compactTo(2));
    ask(group);
    expect(leader.snapshotsNeeded).toEqual(["o"]);
    // Calls from before the transfer fail late. Another transfer would replace the one under way.
    leader.act((core, nowMs) => core.reportUnreachable("o", nowMs));
    ask(group);
    expect(leader.snapshotsNeeded).toEqual(["o"]);
    group.node("o").install({ index: 2, term: 1, membership: leader.core.membership }, { id: "a", term: 1 });
    leader.propose("y");
    leader.act((core, nowMs) => core.snapshotFinished("o", 2, nowMs));
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["y"]);
  });

  test("keeps the entries that it still needs in the leader's log, but only while it is read", () => {
    const group = observedGroup();
    expect(group.node("a").core.lowestIndexNeeded).toBe(2);
    group.nowMs += OBSERVED_MS;
    group.node("a").tick();
    expect(group.node("a").core.lowestIndexNeeded).toBe(Number.POSITIVE_INFINITY);
  });
});
