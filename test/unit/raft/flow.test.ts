// How the leader sends its log to the followers: windows, probes, broken connections, snapshots.

import { describe, expect, test } from "vitest";
import { CATCH_UP_BYTES_MAX, PROBE_BYTES_MAX } from "../../../durable/raft/leader.ts";
import { wantsSnapshot } from "../../../durable/raft/raft-node.ts";
import { append, CoreGroup, entry, type Node, only, T } from "./core-group.ts";

function progressOf(leader: Node, id: string) {
  const progress = leader.member(id);
  if (progress === undefined) throw new Error(`${leader.id} knows nothing of ${id}`);
  return progress;
}

/** Elects `a`, and drops its first appends. So it has measured no round trip. */
function unanswered(group: CoreGroup): Node {
  const leader = group.node("a");
  leader.act((core, nowMs) => {
    core.wake(nowMs);
    core.tick(nowMs);
  });
  group.deliver(({ kind }) => kind === "append");
  group.take("append");
  return leader;
}

describe("the round trip", () => {
  test("is that of the network to the nearest majority, even if entries are acknowledged slowly", () => {
    const group = new CoreGroup();
    const leader = unanswered(group);
    for (const awayMs of [90, 30, 400]) {
      for (const id of ["b", "c"]) leader.core.reportUnreachable(id, group.nowMs);
      group.nowMs += T.heartbeatMs;
      leader.tick();
      const sent = new Set(group.outbox);
      group.nowMs += awayMs;
      group.deliver((message) => message.kind === "append" && !sent.has(message));
      group.take("append");
    }
    expect(leader.core.leaderStatus(group.nowMs)?.roundTripMs).toBe(30);
  });

  test("is unknown to a leader without replies", () => {
    const group = new CoreGroup();
    const leader = unanswered(group);
    expect(leader.core.leaderStatus(group.nowMs)?.roundTripMs).toBe(Number.POSITIVE_INFINITY);
  });
});

describe("a new leader", () => {
  /** b leads after a, with the vote of c. No message of the new term has arrived yet. */
  function succeed(group: CoreGroup): Node {
    group.heal();
    group.cut("a");
    group.nowMs += 2 * T.leaseMs;
    const leader = group.node("b");
    leader.act((core, nowMs) => core.suspect(core.status.term, nowMs));
    group.nowMs += T.leaseMs;
    leader.tick();
    group.deliver(({ kind }) => kind === "append");
    expect(leader.core.status.role).toBe("leader");
    return leader;
  }

  test("sends its first batch at once to a voter whose log was equal", () => {
    const group = new CoreGroup();
    group.elect("a").propose("x");
    group.deliver();
    const leader = succeed(group);
    leader.propose("y");
    const sent = group.take("append", "c").map(({ prevIndex, entries }) => [prevIndex, entries.length]);
    expect(sent).toEqual([
      [2, 1],
      [3, 1],
    ]);
    expect(progressOf(leader, "c").match).toBe(0);
  });

  test("sends a voter with a shorter log all that it lacks, without a probe", () => {
    const group = new CoreGroup();
    const old = group.elect("a");
    group.cut("c");
    old.propose("x");
    group.deliver();
    succeed(group);
    expect(group.take("append", "c")).toMatchObject([{ prevIndex: 1, entries: { length: 2 } }]);
  });

  test("probes a member that has not voted, one append at a time", () => {
    const group = new CoreGroup();
    group.elect("a");
    succeed(group).propose("y");
    expect(group.take("append", "a")).toHaveLength(1);
  });
});

describe("the window", () => {
  test("limits the number of unanswered appends; further entries wait for replies", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { appendsInFlightMax: 3 });
    const leader = group.elect("a");
    for (let at = 0; at < 10; at++) leader.propose(`${at}`);
    expect(group.outbox.filter(({ to }) => to === "b")).toHaveLength(3);
    group.deliver();
    expect(group.node("b").log.endsWith("1:9")).toBe(true);
  });

  test("has capacity for entries while heartbeats are unanswered", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { appendsInFlightMax: 1 });
    const leader = group.elect("a");
    // A round trip takes longer than the heartbeat interval, so a heartbeat is always unanswered.
    for (let beat = 0; beat < 3; beat++) leader.heartbeat();
    leader.propose("x");
    const carrying = group.outbox.filter((message) => message.kind === "append" && message.entries.length > 0);
    expect(carrying.map(({ to }) => to)).toEqual(["b", "c"]);
  });

  test("limits the bytes of an append, but always sends at least one entry", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { appendBytesMax: 100 });
    const leader = group.elect("a");
    leader.act((core, nowMs) => {
      for (const text of ["x".repeat(500), "y".repeat(30), "z"]) {
        core.propose("batch", new TextEncoder().encode(text), nowMs);
      }
    });
    const sizes = group.outbox.flatMap((message) => {
      return message.kind === "append" && message.to === "b" ? [message.entries.length] : [];
    });
    expect(sizes).toEqual([1, 2]);
  });

  test("a member that is far behind gets a small probe, and then the rest in parts", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    const part = CATCH_UP_BYTES_MAX / PROBE_BYTES_MAX;
    for (let count = 0; count <= 2 * part; count++) leader.propose("x".repeat(PROBE_BYTES_MAX - 1_000));
    group.deliver(({ to }) => to === "b");
    group.take("append", "b");
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    const sizes = new Map<number, number>();
    group.deliver((message) => {
      if (message.kind === "append" && message.to === "b") sizes.set(message.sequence, message.entries.length);
      return false;
    });
    expect([...sizes.values()]).toEqual([1, part, part]);
  });

  test("a member that has not answered a probe gets no second one", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("b");
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    leader.propose("w");
    group.pass(T.heartbeatMs);
    leader.journal = [];
    for (const text of ["x", "y", "z"]) leader.propose(text);
    group.pass(T.heartbeatMs * 4);
    expect(leader.journal.filter((line) => line === "send append b")).toEqual([]);
  });

  test("reads entries from storage for a follower that was away", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { logCacheBytesMax: 64 });
    const leader = group.elect("a");
    group.cut("c");
    for (let at = 0; at < 20; at++) {
      leader.propose(`${at}`);
      group.deliver();
    }
    group.heal();
    leader.act((core, nowMs) => core.reportUnreachable("c", nowMs));
    group.pass(T.heartbeatMs * 2);
    expect(group.node("c").log).toBe(leader.log);
  });
});

describe("a broken connection", () => {
  test("is probed once at once, and then not before the next heartbeat, however often it breaks", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.propose("x");
    group.outbox = [];
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    expect(only(group.take("append", "b")).entries.map(({ index }) => index)).toEqual([2]);
    leader.journal = [];
    for (let failure = 0; failure < 50; failure++) {
      leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    }
    leader.propose("y");
    expect(leader.journal.filter((line) => line === "send append b")).toEqual([]);
    group.nowMs += T.heartbeatMs;
    leader.tick();
    expect(leader.journal.filter((line) => line === "send append b")).toHaveLength(1);
    const probe = group.take("append", "b").at(-1);
    expect(probe?.entries.map(({ index }) => index)).toEqual([2, 3]);
  });

  test("is left out of the round that confirms a read once the probe has failed too", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.nowMs += T.leaseMs;
    for (let failure = 0; failure < 2; failure++) leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    group.outbox = [];
    leader.act((core, nowMs) => core.readIndex(1, nowMs));
    expect(group.outbox.map(({ to }) => to)).toEqual(["c"]);
    group.deliver();
    expect(leader.reads).toHaveLength(1);
  });

  test("no longer matters once the member replies", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    leader.propose("x");
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    group.deliver();
    expect(progressOf(leader, "b")).toMatchObject({ state: "replicate", match: 2 });
    leader.propose("y");
    expect(group.take("append", "b")).toHaveLength(1);
  });

  test("makes the leader resend from where the logs are known to agree", () => {
    const group = new CoreGroup();
    const leader = group.elect("a");
    for (const text of ["x", "y"]) leader.propose(text);
    group.outbox = group.outbox.filter(({ to }) => to !== "b");
    group.deliver();
    leader.act((core, nowMs) => core.reportUnreachable("b", nowMs));
    group.pass(T.heartbeatMs);
    expect(group.node("b").log).toBe("1:noop 1:x 1:y");
  });

  test("does not move a new leader's probe, which stays at the end of its own log", () => {
    const group = new CoreGroup();
    const old = group.elect("b");
    group.cut("c");
    old.act((core, nowMs) => core.transferLeadership("a", nowMs));
    group.deliver();
    const leader = group.node("a");
    leader.act((core, nowMs) => core.reportUnreachable("c", nowMs));
    group.nowMs += T.heartbeatMs;
    leader.tick();
    const probe = only(group.take("append", "c"));
    expect([probe.prevIndex, probe.prevTerm]).toEqual([1, 1]);
  });
});

describe("a member whose entries are compacted away", () => {
  /** a leads, and has compacted entries that c lacks. */
  function compactedGroup(): { readonly group: CoreGroup; readonly leader: Node; readonly lagging: Node } {
    const group = new CoreGroup();
    const leader = group.elect("a");
    group.cut("c");
    for (const text of ["x", "y", "z"]) {
      leader.propose(text);
      group.deliver();
    }
    leader.core.compactTo(3);
    leader.storage.saveCheckpoint(leader.storage.checkpointState, 3);
    leader.storage.compactLog(leader.snapshot);
    group.heal();
    leader.act((core, nowMs) => core.reportUnreachable("c", nowMs));
    group.pass(T.heartbeatMs);
    return { group, leader, lagging: group.node("c") };
  }

  test("gets one snapshot, and still exchanges heartbeats during the transfer", () => {
    const { group, leader, lagging } = compactedGroup();
    expect(leader.snapshotsNeeded).toEqual(["c"]);
    expect(progressOf(leader, "c").state).toBe("snapshot");
    lagging.journal = [];
    group.cut("b");
    group.pass(T.electionMaxMs * 2);
    expect(leader.snapshotsNeeded).toEqual(["c"]);
    expect(lagging.view).toMatchObject({ role: "follower", leader: "a" });
    expect(leader.view).toMatchObject({ role: "leader", leaseHeld: true });
  });

  test("gets the entries after the snapshot once the transfer has ended", () => {
    const { group, leader, lagging } = compactedGroup();
    const meta = leader.snapshot;
    lagging.install(meta, { id: "a", term: 1 });
    leader.act((core, nowMs) => core.snapshotFinished("c", meta.index, nowMs));
    group.deliver();
    expect(lagging.log).toBe("1:z");
    expect(lagging.view).toMatchObject({ commitIndex: 4, appliedIndex: 4 });
    expect(progressOf(leader, "c")).toMatchObject({ state: "replicate", match: 4 });
  });

  test("gets no second snapshot because of a late reply from before the first one", () => {
    const { group, leader, lagging } = compactedGroup();
    const meta = leader.snapshot;
    group.nowMs += T.heartbeatMs;
    leader.tick();
    group.deliver((message) => message.kind === "append_reply" && message.from === "c");
    const late = only(group.take("append_reply"));
    lagging.install(meta, { id: "a", term: 1 });
    leader.act((core, nowMs) => core.snapshotFinished("c", meta.index, nowMs));
    leader.step(late);
    expect(leader.snapshotsNeeded).toEqual(["c"]);
    group.deliver();
    expect(lagging.log).toBe("1:z");
    expect(leader.snapshotsNeeded).toEqual(["c"]);
  });

  test("gets a new snapshot after a failed transfer no sooner than the next heartbeat", () => {
    const { group, leader } = compactedGroup();
    leader.act((core, nowMs) => core.snapshotFinished("c", undefined, nowMs));
    expect(leader.snapshotsNeeded).toEqual(["c"]);
    group.pass(T.heartbeatMs);
    expect(leader.snapshotsNeeded).toEqual(["c", "c"]);
  });

  test("ignores a snapshot whose entries are in its log already", () => {
    const { leader, group } = compactedGroup();
    const upToDate = group.node("b");
    expect(wantsSnapshot(upToDate.core, leader.snapshot)).toBe(false);
    expect(() => {
      upToDate.core.installSnapshot(leader.snapshot, { id: "a", term: 1 }, group.nowMs);
    }).toThrow("must not replace a newer log");
  });

  test("a deposed leader that gets a snapshot of a later term follows its sender", () => {
    const { group, leader } = compactedGroup();
    const meta = { index: 40, term: 7, membership: leader.core.status.membership };
    leader.install(meta, { id: "b", term: 8 });
    expect(leader.view).toMatchObject({ role: "follower", leader: "b", term: 8, commitIndex: 40 });
    expect(leader.disk.content.hardState.term).toBe(8);
    expect(group.node("a").leaseHeld).toBe(false);
  });
});

test("an append that begins with compacted entries is accepted for its new ones", () => {
  const group = new CoreGroup();
  const follower = group.node("b");
  const entries = [entry(1, 1, "x"), entry(2, 1, "y"), entry(3, 1, "z")];
  follower.step(append({ from: "a", to: "b", term: 1, entries, commit: 3 }));
  follower.core.compactTo(2);
  group.outbox = [];
  follower.step(append({ from: "a", to: "b", term: 1, sequence: 2, entries: [...entries, entry(4, 1, "new")] }));
  expect(group.take("append_reply")).toMatchObject([{ success: true, index: 4 }]);
  expect(follower.core.status.lastIndex).toBe(4);
});
