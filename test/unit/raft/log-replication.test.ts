// The replicated log: Raft sections 5.3 and 5.4.2.

import { describe, expect, test } from "vitest";
import { append, bytes, CoreGroup, entry, only, T } from "./core-group.ts";

describe("log matching", () => {
  test("all members receive and apply the leader's entries in order", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    for (const text of ["x", "y", "z"]) leader.propose(text);
    group.deliver();
    group.pass(T.heartbeatMs);
    for (const node of group.nodes.values()) {
      expect(node.log).toBe("1:noop 1:x 1:y 1:z");
      expect(node.appliedTexts).toEqual(["noop", "x", "y", "z"]);
    }
  });

  test("an append whose previous entry is missing is refused with a hint where the logs may agree", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(append({ from: "a", to: "b", term: 3, entries: [entry(1, 1, "x"), entry(2, 3, "y")] }));
    group.outbox = [];
    follower.step(
      append({ from: "a", to: "b", term: 3, sequence: 2, prevIndex: 9, prevTerm: 3, entries: [entry(10, 3, "z")] }),
    );
    expect(only(group.take("append_reply"))).toMatchObject({ success: false, index: 2, hintTerm: 3 });
    expect(follower.log).toBe("1:x 3:y");
  });

  test("a conflicting tail is replaced by the leader's, a matching one is kept", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(
      append({ from: "c", to: "b", term: 2, entries: [entry(1, 1, "x"), entry(2, 2, "old"), entry(3, 2, "older")] }),
    );
    follower.step(append({ from: "a", to: "b", term: 3, prevIndex: 1, prevTerm: 1, entries: [entry(2, 3, "new")] }));
    expect(follower.log).toBe("1:x 3:new");
    expect(follower.disk.content.rows.map((row) => row.entry.term)).toEqual([1, 3]);
    follower.step(
      append({ from: "a", to: "b", term: 3, sequence: 2, prevIndex: 1, prevTerm: 1, entries: [entry(2, 3, "new")] }),
    );
    expect(follower.log).toBe("1:x 3:new");
  });

  test("a delayed append with fewer entries does not remove later ones", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    const first = append({ from: "a", to: "b", term: 1, sequence: 1, entries: [entry(1, 1, "x")] });
    const both = { ...first, sequence: 2, entries: [entry(1, 1, "x"), entry(2, 1, "y")] };
    follower.step(both);
    follower.step(first);
    follower.step(first);
    expect(follower.log).toBe("1:x 1:y");
    expect(follower.disk.appended).toHaveLength(2);
  });

  test.each([
    [{ term: 3, index: 2 }, ["x", "y"]],
    // At these positions, other leaders have written other entries, or there is none yet.
    [{ term: 2, index: 1 }, []],
    [{ term: 2, index: 2 }, []],
    [{ term: 3, index: 4 }, []],
  ])("a leader that names %j as committed in its reply to a pre-vote commits %j", (committed, applied) => {
    const follower = new CoreGroup().node("b");
    const entries = [entry(1, 1, "x"), entry(2, 3, "y"), entry(3, 3, "z")];
    follower.step(append({ from: "a", to: "b", term: 3, entries }));
    const refusal = { kind: "pre_vote_reply", granted: false, grantRemainingMs: 0, leads: true } as const;
    follower.step({ ...refusal, v: 1, isNonMember: false, from: "c", to: "b", term: 4, committed });
    expect(follower.appliedTexts).toEqual(applied);
  });

  test("entries are durable before they are acknowledged", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(append({ from: "a", to: "b", term: 1, entries: [entry(1, 1, "x")] }));
    expect(follower.journal).toEqual(["persist state", "persist log", "send append_reply a"]);
  });

  test("the leader sends before it writes, and writes before its own copy counts", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.journal = [];
    leader.propose("x");
    expect(leader.journal.slice(0, 3)).toEqual(["send append b", "send append c", "persist log"]);
    expect(leader.core.status.stableIndex).toBe(2);
  });

  test("the leader's own copy counts only after the driver has written it, however fast a follower answers", () => {
    const group = new CoreGroup();
    const { core } = group.elect("a");
    core.propose("batch", bytes("x"), group.nowMs);
    const ready = core.ready();
    const sent = ready?.requests.find(({ to }) => to === "b");
    if (ready === undefined || sent === undefined) throw new Error("nothing was sent");
    group.node("b").step(sent);
    core.step(only(group.take("append_reply")), group.nowMs);
    expect(core.status.commitIndex).toBe(1);
    core.advance(ready);
    expect(core.status.commitIndex).toBe(2);
  });

  test("an outdated instance acknowledges nothing, not even a heartbeat", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    const follower = group.node("b");
    follower.disk.open();
    leader.heartbeat();
    expect(() => group.deliver((message) => message.to === "c")).toThrow("superseded");
    expect(group.take("append_reply")).toEqual([]);
  });

  test("a follower whose log differs by whole terms is corrected one term at a time", () => {
    const group = new CoreGroup();
    const [a, b] = [group.node("a"), group.node("b")];
    const stale = Array.from({ length: 20 }, (_, at) => entry(at + 2, 2, `stale ${at}`));
    b.step(append({ from: "c", to: "b", term: 2, entries: [entry(1, 1, "x"), ...stale] }));
    const good = Array.from({ length: 20 }, (_, at) => entry(at + 2, 3, `good ${at}`));
    a.step(append({ from: "c", to: "a", term: 3, entries: [entry(1, 1, "x"), ...good] }));
    group.outbox = [];
    group.nowMs += T.leaseMs;
    group.elect("a");
    group.cut("c");
    group.pass(T.heartbeatMs);
    expect(b.log).toBe(a.log);
    expect(b.journal.filter((line) => line.startsWith("send append_reply")).length).toBeLessThan(6);
  });

  test("a message of a deposed leader is refused, changes nothing and tells it the term", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    group.cut("a");
    group.elect("b");
    const follower = group.node("c");
    const before = follower.log;
    const { term } = follower.core.status;
    group.outbox = [];
    follower.step(append({ from: "a", to: "c", term: 1, sequence: 99, prevIndex: 1, prevTerm: 1 }));
    const refusal = only(group.take("append_reply"));
    expect(refusal).toMatchObject({ success: false, term });
    expect(follower.log).toBe(before);
    old.step(refusal);
    expect(old.view).toMatchObject({ role: "follower", term });
  });

  test("two leaders in one term break an invariant", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(append({ from: "a", to: "b", term: 1 }));
    expect(() => follower.step(append({ from: "c", to: "b", term: 1, sequence: 2 }))).toThrow("two leaders in term 1");
  });
});

describe("commitment", () => {
  test("an entry is committed once a majority holds it, and not before", () => {
    const group = new CoreGroup(["a", "b", "c", "d", "e"]);
    const leader = group.elect("a");
    group.cut("c", "d", "e");
    leader.propose("x");
    group.deliver();
    expect(leader.core.status.commitIndex).toBe(1);
    group.heal();
    group.cut("d", "e");
    leader.act((core, nowMs) => core.reportUnreachable("c", nowMs));
    group.pass(T.heartbeatMs);
    expect(leader.core.status.commitIndex).toBe(2);
  });

  test("an acknowledgement from an earlier term of the same leader does not count", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.propose("x");
    group.node("b").step(only(group.take("append", "b")));
    const late = only(group.take("append_reply"));
    // b may have followed another leader in between. Its earlier acknowledgements say nothing about its log now.
    leader.step(append({ from: "c", to: "a", term: 2, prevIndex: 1, prevTerm: 1 }));
    group.outbox = [];
    group.elect("a");
    const before = leader.member("b");
    leader.step({ ...late, sequence: 1_000, index: leader.core.status.lastIndex, sentAtMs: group.nowMs + 1 });
    expect(leader.core.status.term).toBeGreaterThan(late.term);
    expect(leader.member("b")).toEqual(before);
  });

  test("an entry of an earlier term on a majority is not committed by counting (Raft, figure 8)", () => {
    const group = new CoreGroup(["a", "b", "c", "d", "e"]);
    // Parts (a) and (b) of the figure: a leads term 2, and only a and b have its entry. e led term 3 alone.
    for (const id of ["a", "b", "c", "d", "e"]) {
      group.node(id).step(append({ from: "x", to: id, term: 1, entries: [entry(1, 1, "first")], commit: 1 }));
    }
    for (const id of ["a", "b"]) {
      group
        .node(id)
        .step(append({ from: "y", to: id, term: 2, prevIndex: 1, prevTerm: 1, entries: [entry(2, 2, "figure 8")] }));
    }
    group
      .node("e")
      .step(append({ from: "z", to: "e", term: 3, prevIndex: 1, prevTerm: 1, entries: [entry(2, 3, "other")] }));
    group.outbox = [];
    group.nowMs += T.leaseMs;
    // Part (c): a leads again, in term 3 or later. It copies the entry of term 2 to c, but not its own new entry.
    const leader = group.node("a");
    group.cut("e");
    leader.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.nowMs += T.leaseMs;
    leader.tick();
    group.deliver((message) => message.kind === "append");
    expect(leader.core.status.role).toBe("leader");
    const noop = leader.core.status.lastIndex;
    for (let round = 0; round < 4; round++) {
      for (const sent of group.take("append").filter(({ to }) => to === "b" || to === "c")) {
        group.node(sent.to).step({ ...sent, entries: sent.entries.filter(({ index }) => index < noop) });
      }
      group.deliver((message) => message.kind === "append");
    }
    expect(leader.member("c")?.match).toBe(2);
    expect(group.node("c").log).toBe("1:first 2:figure 8");
    expect(leader.core.status.commitIndex).toBe(1);
    // Part (e): once a majority has an entry of the current term, the earlier one is committed with it.
    group.outbox = [];
    leader.act((core, nowMs) => {
      for (const id of ["b", "c", "d"]) core.reportUnreachable(id, nowMs);
    });
    group.pass(T.heartbeatMs);
    expect(leader.core.status.commitIndex).toBe(noop);
    expect(leader.appliedTexts).toContain("figure 8");
  });

  test("a follower commits only entries that are known to match the leader's log", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(
      append({ from: "c", to: "b", term: 1, entries: [entry(1, 1, "x"), entry(2, 1, "stale"), entry(3, 1, "stale")] }),
    );
    follower.step(append({ from: "a", to: "b", term: 2, prevIndex: 1, prevTerm: 1, commit: 3 }));
    expect(follower.core.status.commitIndex).toBe(1);
    expect(follower.appliedTexts).toEqual(["x"]);
  });

  test("the commit index never falls, whatever a delayed message says", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    const both = [entry(1, 1, "x"), entry(2, 1, "y")];
    follower.step(append({ from: "a", to: "b", term: 1, sequence: 2, entries: both, commit: 2 }));
    follower.step(append({ from: "a", to: "b", term: 1, sequence: 1, entries: both.slice(0, 1), commit: 1 }));
    expect(follower.core.status.commitIndex).toBe(2);
  });

  test("a committed entry is never replaced", () => {
    const group = new CoreGroup();
    const follower = group.node("b");
    follower.step(append({ from: "a", to: "b", term: 1, entries: [entry(1, 1, "x")], commit: 1 }));
    follower.step(append({ from: "c", to: "b", term: 2, entries: [entry(1, 2, "impostor")] }));
    expect(follower.log).toBe("1:x");
    expect(follower.appliedTexts).toEqual(["x"]);
  });

  test("a follower learns of a commit at once if no other append is under way to it", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.propose("x");
    group.deliver();
    for (const { core } of group.nodes.values()) expect(core.status.commitIndex).toBe(2);
  });

  test("a restarted replica applies its log from the checkpoint to the stored commit index", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    for (const text of ["x", "y"]) {
      leader.propose(text);
      group.deliver();
    }
    const follower = group.node("b");
    follower.restart();
    follower.tick();
    // When the newest row was written, only the entries before it were known to be committed.
    expect(follower.appliedTexts).toEqual(["noop", "x"]);
    expect(follower.log).toBe("1:noop 1:x 1:y");
  });

  test("acknowledged entries survive the leader, whichever replica is elected next", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    leader.propose("acknowledged");
    group.deliver();
    expect(leader.appliedTexts).toContain("acknowledged");
    group.heal();
    group.cut("a");
    for (const id of ["c", "b"]) group.node(id).suspectLeader();
    group.pass(T.electionMaxMs * 3);
    const successor = [...group.nodes.values()].find(({ id, core }) => id !== "a" && core.status.role === "leader");
    expect(successor?.id).toBe("b");
    expect(group.node("c").appliedTexts).toContain("acknowledged");
  });
});

describe("limits", () => {
  test("proposals are refused while too many bytes are uncommitted, and accepted again afterwards", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { uncommittedBytesMax: 100 });
    const leader = group.elect("a");
    group.cut("b", "c");
    expect(leader.propose("x".repeat(90))).toBeDefined();
    expect(leader.propose("y")).toBeUndefined();
    group.heal();
    group.deliver();
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    group.pass(T.heartbeatMs);
    expect(leader.propose("y")).toBeDefined();
  });

  test("only a leader accepts proposals", () => {
    const group = new CoreGroup();
    group.elect("a");
    expect(group.node("b").propose("x")).toBeUndefined();
  });
});
