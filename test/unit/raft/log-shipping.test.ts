// Log shipping: read replicas and the standby get the log without being members. Node `o` is outside a group of three.

import { describe, expect, test, vi } from "vitest";
import { CLOCK_DRIFT_MAX } from "../../../common/time/replica-timing.ts";
import { LogShipper } from "../../../durable/shard/log-shipping/shipper.ts";
import { SUBSCRIPTION_MS } from "../../../durable/wire/shipping-protocol.ts";
import { CoreGroup, only, T } from "./core-group.ts";

/** A group led by `a`. `o` has subscribed, and got the answer. */
function subscribedGroup(): CoreGroup {
  const group = new CoreGroup(["a", "b", "c"], [], {}, ["o"]);
  group.elect("a");
  ask(group);
  return group;
}

function ask(group: CoreGroup, to = "a"): void {
  group.node("o").replication.receiver.subscribe(to, group.node("o").nowMs);
  group.deliver();
}

describe("a read replica", () => {
  test("gets the whole log with the answer to its first request, and is then as fresh as the request", () => {
    const group = new CoreGroup(["a", "b", "c"], [], {}, ["o"]);
    group.elect("a").propose("x");
    group.deliver();
    const reader = group.node("o");
    reader.replication.receiver.subscribe("a", reader.nowMs);
    const askedMs = group.nowMs;
    group.nowMs += 40;
    group.deliver();
    expect(reader.appliedTexts).toEqual(["noop", "x"]);
    expect(reader.core.status.freshAsOfMs).toBe(askedMs);
  });

  test("gets each commit at once, in one message", () => {
    const group = subscribedGroup();
    group.node("a").propose("x");
    group.deliver((message) => message.to === "o");
    expect(group.outbox).toHaveLength(1);
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", "x"]);
  });

  test("is fresh again with each commit, whatever its clock shows and however long it has said nothing", () => {
    const group = subscribedGroup();
    group.node("o").clockOffsetMs = 50_000;
    ask(group);
    group.pass(4_000);
    group.node("a").propose("x");
    group.deliver();
    const ageMs = group.node("o").nowMs - group.node("o").core.status.freshAsOfMs;
    expect(ageMs).toBeGreaterThanOrEqual(0);
    expect(ageMs).toBeLessThanOrEqual(4_000 * CLOCK_DRIFT_MAX);
  });

  test("never gets an entry that is not committed", () => {
    const group = subscribedGroup();
    group.cut("b", "c");
    group.node("a").propose("x");
    group.deliver();
    expect(group.node("o").core.status.lastIndex).toBe(1);
  });

  test("counts for no majority", () => {
    const group = subscribedGroup();
    group.cut("b", "c");
    group.node("a").propose("x");
    ask(group);
    expect(group.node("a").core.status.commitIndex).toBe(1);
  });

  test("never campaigns, however long it hears nothing", () => {
    const group = subscribedGroup();
    group.cut("a", "b", "c");
    group.pass(60_000);
    expect(group.node("o").core.status.role).toBe("follower");
    expect(group.node("o").core.status.nextDeadlineMs).toBe(Number.POSITIVE_INFINITY);
  });

  test("is not fresh by the word of a leader without a lease", () => {
    const group = subscribedGroup();
    const { freshAsOfMs } = group.node("o").core.status;
    group.cut("b", "c");
    group.nowMs += T.leaseMs;
    ask(group);
    expect(group.node("o").core.status.freshAsOfMs).toBe(freshAsOfMs);
  });

  test("is not fresh by the word of a deposed leader whose clock has jumped back before its last confirmation", () => {
    const group = subscribedGroup();
    group.pass(2 * T.quiesceAfterMs);
    group.node("a").tick();
    group.cut("a");
    group.elect("b").propose("x");
    group.deliver();
    group.heal();
    group.cut("b", "c");
    group.node("a").clockOffsetMs = -60_000;
    const { freshAsOfMs } = group.node("o").core.status;
    ask(group);
    expect(group.node("o").core.status.freshAsOfMs).toBe(freshAsOfMs);
  });

  test("gets a fresh append as soon as a leader that was quiescent has its lease again", () => {
    const group = subscribedGroup();
    group.pass(2 * T.quiesceAfterMs);
    expect(group.node("a").core.status.quiescent).toBe(true);
    const askedMs = group.nowMs;
    ask(group);
    expect(group.node("o").core.status.freshAsOfMs).toBe(askedMs);
  });

  test("is sent to the leader by any other member", () => {
    const group = subscribedGroup();
    ask(group, "b");
    expect(group.node("o").core.status.leader).toBe("a");
    expect(group.node("b").replication.shipper.isSubscribed("o")).toBe(false);
  });

  test("wakes a group without a leader, and is served by the one that it has woken", () => {
    const group = subscribedGroup();
    group.pass(2 * T.quiesceAfterMs);
    for (const id of ["a", "b", "c"]) group.node(id).restart();
    const askedMs = group.nowMs;
    ask(group, "b");
    group.pass(T.leaseMs);
    expect(group.node("b").core.status.role).toBe("leader");
    expect(group.node("o").core.status.freshAsOfMs).toBeGreaterThanOrEqual(askedMs);
  });

  test("does not keep its group awake without reads", () => {
    const group = subscribedGroup();
    group.pass(2 * T.quiesceAfterMs);
    expect(group.node("a").core.status.quiescent).toBe(true);
  });

  test("says that no client reads there, and gets nothing more", () => {
    const group = subscribedGroup();
    group.pass(SUBSCRIPTION_MS - 1);
    group.node("a").propose("x");
    group.deliver();
    group.nowMs += 1;
    group.node("a").propose("y");
    group.deliver();
    group.node("a").propose("z");
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", "x", "y"]);
    expect(group.node("a").replication.shipper.isSubscribed("o")).toBe(false);
  });

  test("that does not answer is forgotten, and costs the leader nothing more", () => {
    const group = subscribedGroup();
    group.node("a").replication.reportUnreachable("o", group.nowMs);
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
    group.node("o").replication.receiver.subscribe("a", group.node("o").nowMs);
    group.deliver(({ kind }) => kind === "ship_append");
    expect(group.outbox).toHaveLength(4);
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", ..."abcdefghi"]);
    expect(group.node("o").core.status.freshAsOfMs).toBe(group.nowMs);
  });

  test("does not count repeated entries towards its freshness, and is fresh only when it has the rest", () => {
    const group = new CoreGroup(["a", "b", "c"], [], { appendBytesMax: 1 }, ["o"]);
    group.elect("a").propose("x");
    group.deliver();
    const reader = group.node("o");
    // Two reads subscribe before the first answer arrives, so the leader sends the backlog twice.
    for (let read = 0; read < 2; read++) reader.replication.receiver.subscribe("a", reader.nowMs);
    group.deliver(({ kind }) => kind === "ship_append");
    expect(group.outbox).toMatchObject([0, 1, 0, 1].map((prevIndex) => ({ prevIndex })));
    // Both appends with the entry "x" are delayed.
    group.deliver((message) => message.kind !== "ship_append" || message.prevIndex > 0);
    expect(reader.appliedTexts).toEqual(["noop"]);
    expect(reader.core.status.freshAsOfMs).toBe(Number.NEGATIVE_INFINITY);
    group.deliver();
    expect(reader.appliedTexts).toEqual(["noop", "x"]);
    expect(reader.core.status.freshAsOfMs).toBe(group.nowMs);
  });

  test("gets entries again that were lost on their way", () => {
    const group = subscribedGroup();
    group.node("a").propose("x");
    group.deliver((message) => message.to === "o");
    group.outbox = [];
    group.node("a").propose("y");
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["noop", "x", "y"]);
  });

  test("begins anew if its history is another one", () => {
    const group = subscribedGroup();
    group.node("o").step({
      ...{ v: 1, kind: "ship_append", from: "a", to: "o", term: 9, prevIndex: 1, prevTerm: 8, entries: [] },
      ...{ firstIndex: 1, ack: "gap" },
    });
    expect(group.node("o").replication.receiver.status.hasDiverged).toBe(true);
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
    leader.act((_, nowMs) => leader.replication.reportUnreachable("o", nowMs));
    ask(group);
    expect(leader.snapshotsNeeded).toEqual(["o"]);
    group.node("o").install({ index: 2, term: 1, membership: leader.core.status.membership }, { id: "a", term: 1 });
    leader.propose("y");
    leader.act((_, nowMs) => leader.replication.snapshotFinished("o", 2, nowMs));
    group.deliver();
    expect(group.node("o").appliedTexts).toEqual(["y"]);
  });

  test("keeps the entries that it still needs in the leader's log, but only while it is read", () => {
    const group = subscribedGroup();
    expect(Math.min(...group.node("a").replication.indexesNeeded(group.nowMs))).toBe(2);
    group.nowMs += SUBSCRIPTION_MS;
    group.node("a").tick();
    expect(group.node("a").replication.indexesNeeded(group.nowMs)).toEqual([]);
  });
});

describe("a subscription", () => {
  test("costs no acknowledgement if the leader's reply brings everything", () => {
    const group = subscribedGroup();
    group.node("o").replication.receiver.subscribe("a", group.nowMs);
    group.deliver(({ kind }) => kind === "ship_append");
    expect(group.take("ship_append")).toMatchObject([{ ack: "gap" }]);
  });

  test("loses freshness to clock drift only since its latest acknowledgement", () => {
    const group = subscribedGroup();
    for (const text of "xyz") {
      group.pass(4_000);
      group.node("o").replication.receiver.noteRead(group.nowMs);
      group.node("a").propose(text);
      group.deliver();
    }
    expect(group.nowMs - group.node("o").core.status.freshAsOfMs).toBeLessThanOrEqual(4_000 * CLOCK_DRIFT_MAX);
  });

  test("a late append does not set back the leader's clock at the read replica", () => {
    const group = subscribedGroup();
    group.node("a").propose("x");
    group.deliver(({ to }) => to === "o");
    const late = only(group.take("ship_append"));
    group.nowMs += 40;
    ask(group);
    const newest = { sentAtMs: group.nowMs, receivedMs: group.nowMs };
    group.nowMs += 40;
    group.node("o").step(late);
    expect(group.node("o").core.status.leaderClock).toEqual(newest);
  });

  test("replaces the one that expires first if the leader has too many", () => {
    const ids = Array.from({ length: 17 }, (_, at) => `o${at}`);
    const group = new CoreGroup(["a", "b", "c"], [], {}, ids);
    const { shipper } = group.elect("a").replication;
    for (const id of [...ids.slice(0, -1), "o0", "o16"]) {
      group.node(id).replication.receiver.subscribe("a", ++group.nowMs);
      group.deliver();
    }
    expect(ids.filter((id) => !shipper.isSubscribed(id))).toEqual(["o1"]);
  });
});

describe("the standby", () => {
  function written(): CoreGroup {
    const group = new CoreGroup(["a", "b", "c"], [], {}, ["o"]);
    group.elect("a").propose("x");
    group.deliver();
    return group;
  }

  function sync(group: CoreGroup, id: string, from: number): void {
    const node = group.node(id);
    node.act((_, nowMs) => node.replication.shipper.syncStandby("o", from, nowMs));
    group.deliver();
  }

  test("gets committed entries from a quiescent follower, also earlier ones that it lacks, and wakes no replica", () => {
    const group = written();
    group.pass(2 * T.quiesceAfterMs);
    sync(group, "b", 2);
    expect(group.node("o").appliedTexts).toEqual(["noop", "x"]);
    expect(group.node("b").replication.shipper).toMatchObject({ isSyncing: false, standbyIndex: 2 });
    for (const { view } of group.nodes.values()) expect(view.quiescent).toBe(true);
  });

  test("is not made fresh by a sync, because the sender need not lead", () => {
    const group = written();
    sync(group, "b", 1);
    expect(group.node("o").view).toMatchObject({ leader: undefined, freshAsOfMs: Number.NEGATIVE_INFINITY });
  });

  test("ends its sync if it is unreachable, but not if another replica is", () => {
    const group = written();
    const { shipper } = group.node("a").replication;
    shipper.syncStandby("o", 1, group.nowMs);
    shipper.reportUnreachable("b");
    expect(shipper.isSyncing).toBe(true);
    shipper.reportUnreachable("o");
    expect(shipper.isSyncing).toBe(false);
  });

  test.for([
    ["wakes a leader without", 1, 1],
    ["does not wake a leader with", 2, 0],
  ] as const)("that waits for a commit %s an entry of its own term", ([, lastTerm, wakes]) => {
    const status = { role: "leader", term: 2, lastTerm, firstIndex: 1, commitIndex: 1, lastIndex: 2, config: {} };
    const core = { status, metaAt: () => ({ term: 1 }), entries: () => [], wake: vi.fn() };
    const shipper = new LogShipper(core as never, vi.fn(), vi.fn());
    shipper.syncStandby("o", 2, 0);
    shipper.step({ kind: "ship_ack", ack: "durable", from: "o", index: 1 } as never, 0);
    expect([shipper.isSyncing, core.wake.mock.calls.length]).toEqual([true, wakes]);
  });

  // Race: a second snapshot would replace the first at the receiver.
  test("gets one snapshot if its subscription and a sync both need one, and both continue after it", () => {
    const group = written();
    const leader = group.node("a");
    leader.act((core) => core.compactTo(2));
    ask(group);
    sync(group, "a", 1);
    expect(leader.snapshotsNeeded).toEqual(["o"]);
    group.node("o").install(leader.snapshot, { id: "a", term: 1 });
    leader.act((_, nowMs) => leader.replication.snapshotFinished("o", 2, nowMs));
    group.deliver();
    expect(leader.replication.shipper).toMatchObject({ isSyncing: false, standbyIndex: 2 });
    expect(group.node("o").view.freshAsOfMs).toBe(group.nowMs);
  });
});
