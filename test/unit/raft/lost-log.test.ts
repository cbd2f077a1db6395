// A replica whose storage has lost acknowledged entries, which leaders have counted on. It must not help to elect a
// replica without these entries, whatever else fails, and must get them back without an operator.

import { describe, expect, test } from "vitest";
import { entryChecksum } from "../../../durable/raft/log/entry.ts";
import { append, CoreGroup, entry, type Node, only, T } from "./core-group.ts";

/** Flips one bit of a stored entry, as a failing disk does. */
function damage({ disk }: Node, index: number): void {
  const at = index - disk.content.compacted.index - 1;
  const row = disk.content.rows[at];
  if (row === undefined) throw new Error(`no row at ${index}`);
  const data = new Uint8Array(row.entry.data);
  if (data.length === 0) disk.content.rows[at] = { ...row, commitIndex: row.commitIndex ^ 1 };
  else {
    data[0] = (data[0] ?? 0) ^ 1;
    disk.content.rows[at] = { ...row, entry: { ...row.entry, data } };
  }
}

/** a and b have the committed entries x and y. c has been cut off since the term began. */
function groupOfTwo(): CoreGroup {
  const group = new CoreGroup();
  const leader = group.elect("a");
  group.deliver();
  group.pass(T.heartbeatMs);
  group.cut("c");
  for (const text of ["x", "y"]) leader.propose(text);
  group.deliver();
  group.pass(T.heartbeatMs);
  expect(leader.core.status.commitIndex).toBe(3);
  return group;
}

describe("a replica that has lost entries which it had acknowledged", () => {
  test("keeps the entries before the damage, and knows where its log ended", () => {
    const group = groupOfTwo();
    damage(group.node("b"), 2);
    group.node("b").restart();
    expect(group.node("b").log).toBe("1:noop");
    expect(group.node("b").core.status.lost).toEqual({ index: 3, term: 1 });
  });

  test("votes for no replica that never had them", () => {
    const group = groupOfTwo();
    damage(group.node("b"), 2);
    group.node("b").restart();
    group.heal();
    group.cut("a");
    group.node("c").suspectLeader();
    group.pass(20 * T.electionMaxMs);
    for (const id of ["b", "c"]) expect(group.node(id).core.status.role).not.toBe("leader");
    // Once the replica with these entries is back, the group continues and has all committed entries.
    group.heal();
    group.node("a").restart();
    group.elect("a");
    group.pass(4 * T.heartbeatMs);
    for (const node of group.nodes.values()) {
      expect(node.log).toBe(`1:noop 1:x 1:y ${node.core.status.term}:noop`);
      expect(node.core.status.lost).toBeUndefined();
    }
  });

  test("quiesces with a voter that never had them, although each refuses the other's pre-votes", () => {
    const group = groupOfTwo();
    damage(group.node("b"), 2);
    group.node("b").restart();
    group.heal();
    group.cut("a");
    group.node("c").suspectLeader();
    group.pass(2 * (T.quiesceAfterMs + T.electionMaxMs));
    expect(["b", "c"].map((id) => group.node(id).core.status.quiescent)).toEqual([true, true]);
  });

  test("does not campaign itself, not even if the leader transfers its leadership to it", () => {
    const group = groupOfTwo();
    damage(group.node("b"), 3);
    group.node("b").restart();
    group.node("b").step({ v: 1, kind: "timeout_now", from: "a", to: "b", term: group.node("b").core.status.term });
    expect(group.node("b").core.status.role).toBe("follower");
    expect(group.take("vote")).toEqual([]);
  });

  test("asks an idle leader for them, and then counts as before", () => {
    const group = groupOfTwo();
    const b = group.node("b");
    damage(b, 2);
    b.restart();
    group.pass(T.electionMaxMs);
    expect(b.log).toBe("1:noop 1:x 1:y");
    expect(b.core.status.lost).toBeUndefined();
    expect(b.disk.content.hardState.lost).toBeUndefined();
    b.restart();
    expect(b.core.status.lost).toBeUndefined();
  });

  test("remembers the loss across restarts and further damage", () => {
    const group = groupOfTwo();
    const b = group.node("b");
    group.cut("b");
    damage(b, 3);
    b.restart();
    damage(b, 1);
    b.restart();
    expect(b.log).toBe("");
    expect(b.core.status.lost).toEqual({ index: 3, term: 1 });
  });

  test("assumes the highest possible term for a damaged last row", () => {
    const group = groupOfTwo();
    const b = group.node("b");
    damage(b, 3);
    b.disk.content.hardState = { ...b.disk.content.hardState, term: 7 };
    b.restart();
    expect(b.core.status.lost).toEqual({ index: 3, term: 7 });
  });

  test("no longer counts for the entries that it acknowledged before", () => {
    const group = groupOfTwo();
    const b = group.node("b");
    group.cut("b");
    damage(b, 2);
    b.restart();
    group.heal();
    group.cut("c");
    const leader = group.node("a");
    leader.act((core, nowMs) => core.propose("batch", new Uint8Array([122]), nowMs));
    // Its first reply says that it has lost entries.
    group.deliver((message) => message.kind === "append" && message.prevIndex < 3);
    expect(leader.member("b")?.match).toBe(0);
    group.deliver();
    group.pass(2 * T.heartbeatMs);
    expect(leader.core.status.commitIndex).toBe(4);
    expect(b.log).toBe("1:noop 1:x 1:y 1:z");
  });

  test("begins anew if its checkpoint is damaged, and still votes for no replica without the lost entries", () => {
    const group = groupOfTwo();
    const b = group.node("b");
    b.storage.markDamaged();
    b.restart();
    expect(b.log).toBe("");
    expect(b.core.status.appliedIndex).toBe(0);
    expect(b.core.status.lost).toEqual({ index: 3, term: 1 });
    group.pass(T.electionMaxMs);
    expect(b.log).toBe("1:noop 1:x 1:y");
    expect(b.core.status.lost).toBeUndefined();
  });
});

describe("a damaged entry", () => {
  const damaged = { ...entry(2, 1, "y"), checksum: entryChecksum(entry(2, 1, "x")) };

  test("is refused with all later ones; earlier ones are accepted, and the leader is told", () => {
    const follower = new CoreGroup().node("b");
    follower.step(
      append({ from: "a", to: "b", term: 1, commit: 3, entries: [entry(1, 1, "x"), damaged, entry(3, 1, "z")] }),
    );
    expect(follower.log).toBe("1:x");
    expect(follower.core.status.commitIndex).toBe(1);
    expect(only(follower.group.take("append_reply"))).toMatchObject({ success: false, index: 1, damaged: true });
    expect(follower.core.status.damagedEntries).toBe(1);
  });

  test("is sent again with the next heartbeat, not in a loop", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.deliver();
    group.pass(T.heartbeatMs);
    leader.propose("x");
    const [sent] = group.take("append", "b");
    if (sent === undefined) throw new Error("nothing was sent");
    const flipped = sent.entries.map((one) => ({ ...one, data: new Uint8Array([0]) }));
    group.node("b").step({ ...sent, entries: flipped });
    group.deliver();
    expect(group.node("b").log).toBe("1:noop");
    group.pass(2 * T.heartbeatMs);
    expect(group.node("b").log).toBe("1:noop 1:x");
  });

  test("is also detected if it is intact but has another index, term or kind", () => {
    const checksum = entryChecksum(entry(2, 1, "y"));
    for (const other of [entry(3, 1, "y"), entry(2, 2, "y"), { ...entry(2, 1, "y"), kind: "config" as const }]) {
      expect(entryChecksum(other)).not.toBe(checksum);
    }
  });
});
