// The driver's own rules: turns do not nest, writes and messages keep their order, there is one timer, and a failure
// ends the instance.

import { describe, expect, test } from "vitest";
import { DEFAULT_TIMING } from "../../../common/time/replica-timing.ts";
import { DEFAULT_LIMITS } from "../../../durable/raft/config.ts";
import { RaftNode } from "../../../durable/raft/raft-node.ts";
import { Driver, type DriverHooks } from "../../../durable/shard/driver/driver.ts";
import type { PeerMessage } from "../../../durable/wire/peer-message.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { MemoryDisk } from "../../support/memory-disk.ts";

interface Rig {
  readonly clock: ManualClock;
  readonly disk: MemoryDisk;
  readonly driver: Driver;
  readonly sent: PeerMessage[];
  readonly failures: unknown[];
  hooks: Partial<DriverHooks>;
}

function rig(
  answer: (message: PeerMessage) => Promise<readonly PeerMessage[]> = () => new Promise(() => undefined),
): Rig {
  const clock = new ManualClock();
  const disk = new MemoryDisk({ voters: ["a", "b", "c"], learners: [] });
  const storage = disk.open();
  const config = { ...DEFAULT_TIMING, ...DEFAULT_LIMITS, roundTripMsMax: 0, id: "a", random: () => 0.5 };
  const core = new RaftNode(config, storage, 0, clock.nowMs);
  const sent: PeerMessage[] = [];
  const failures: unknown[] = [];
  const made: { hooks: Partial<DriverHooks> } = { hooks: {} };
  const driver = new Driver(
    core,
    storage,
    {
      send: (message) => {
        sent.push(message);
        return answer(message);
      },
      sendSnapshotPart: () => Promise.resolve({ status: "ok" }),
      ping: () => Promise.resolve({ term: 0, lastIndex: 0 }),
    },
    clock,
    {
      apply: (entry) => made.hooks.apply?.(entry),
      readConfirmed: (id, index) => made.hooks.readConfirmed?.(id, index),
      snapshotNeeded: (id) => made.hooks.snapshotNeeded?.(id),
      outgoing: (message) => message,
      incoming: () => {},
      turnEnded: () => made.hooks.turnEnded?.(),
      isBusy: () => made.hooks.isBusy?.() ?? false,
      fatal: (error) => failures.push(error),
    },
  );
  return Object.assign(made, { clock, disk, driver, sent, failures });
}

const HEARTBEAT: PeerMessage = {
  v: 1,
  kind: "append",
  from: "b",
  to: "a",
  term: 1,
  prevIndex: 0,
  prevTerm: 0,
  entries: [],
  commit: 0,
  sequence: 1,
  sentAtMs: 0,
  leaseMs: 300,
  leaseHeld: false,
  echoMs: 0,
  quiesce: false,
};

// Race: a sync continues in the turn that handles a call of the standby. The standby would not store a reply.
test("a durable append is a call of its own, also during a call of its receiver", () => {
  const made = rig();
  made.hooks = { turnEnded: () => made.driver.replication.shipper.syncStandby("b", 1, made.clock.nowMs) };
  expect(made.driver.receive(HEARTBEAT)).toMatchObject([{ kind: "append_reply" }]);
  expect(made.sent).toMatchObject([{ kind: "ship_append", to: "b", ack: "durable" }]);
});

describe("turns", () => {
  test("do not nest", () => {
    const { driver, failures } = rig();
    expect(() => driver.turn(() => driver.turn(() => undefined))).toThrow("turns do not nest");
    expect(failures).toHaveLength(1);
  });

  test("end with a failure: the instance is about to restart", () => {
    const { driver, disk, failures, clock } = rig();
    disk.open();
    expect(() => driver.receive(HEARTBEAT)).toThrow("superseded");
    expect(() => driver.receive(HEARTBEAT)).toThrow("has failed");
    driver.backgroundTurn(() => {
      throw new Error("it ran");
    });
    expect(failures).toHaveLength(1);
    expect(clock.pending).toBe(0);
  });

  test("without a caller report a failure only to the hook `fatal`", () => {
    const { driver, failures } = rig();
    driver.backgroundTurn(() => {
      throw new Error("broken");
    });
    expect(failures).toMatchObject([{ message: "broken" }]);
  });

  test("may propose entries at their end, which leave in the same turn", () => {
    const made = rig();
    made.hooks = { turnEnded: () => made.driver.core.wake(made.clock.nowMs) };
    made.driver.turn(() => undefined);
    made.driver.turn((nowMs) => made.driver.core.tick(nowMs));
    expect(made.sent.map(({ kind }) => kind)).toEqual(["pre_vote", "pre_vote"]);
  });
});

describe("the order of writes and messages", () => {
  /** Runs an election in which all peers vote yes, and notes what was on disk when each message left. */
  async function electionOn(made: Rig): Promise<void> {
    made.driver.turn((nowMs) => {
      made.driver.core.wake(nowMs);
      made.driver.core.tick(nowMs);
    });
    await made.clock.pass(0);
  }

  test.each([
    ["fails", {}, "candidate"],
    ["is shed, because it may be a busy leader", { overloaded: true }, "pre_candidate"],
  ])("race: a candidate waits only for a voter that may lead: its pre-vote %s", async (_, flags, role) => {
    const made = rig(({ kind, to, term }) => {
      if (to === "b") return Promise.reject(Object.assign(new Error("the call failed"), flags));
      if (kind !== "pre_vote") return new Promise(() => undefined);
      const grant = { granted: true, grantRemainingMs: 0, isNonMember: false };
      return Promise.resolve([{ v: 1, kind: "pre_vote_reply", from: to, to: "a", term, ...grant }]);
    });
    await electionOn(made);
    expect(made.driver.core.status.role).toBe(role);
  });

  test("a request for votes leaves after the own vote is stored, and an append before its entry is", async () => {
    const atSend: string[] = [];
    const made = rig((message) => {
      const { hardState, lastIndex } = made.disk.content;
      atSend.push(`${message.kind} to ${message.to}: vote ${hardState.vote ?? "none"}, log ${lastIndex}`);
      if (message.kind !== "pre_vote" && message.kind !== "vote") return new Promise(() => undefined);
      const kind = message.kind === "vote" ? "vote_reply" : "pre_vote_reply";
      return Promise.resolve([
        {
          v: 1,
          kind,
          from: message.to,
          to: "a",
          term: message.term,
          granted: true,
          grantRemainingMs: 0,
          isNonMember: false,
        },
      ]);
    });
    await electionOn(made);
    expect(made.driver.core.status.role).toBe("leader");
    expect(atSend).toEqual([
      "pre_vote to b: vote none, log 0",
      "pre_vote to c: vote none, log 0",
      "vote to b: vote a, log 0",
      "vote to c: vote a, log 0",
      "append to b: vote a, log 0",
      "append to c: vote a, log 0",
    ]);
    expect(made.disk.content.lastIndex).toBe(1);
  });
});

describe("messages", () => {
  test("to the peer that is calling are returned as the reply to its call", () => {
    const { driver, sent } = rig();
    expect(driver.receive(HEARTBEAT).map(({ kind, to }) => [kind, to])).toEqual([["append_reply", "b"]]);
    expect(sent).toEqual([]);
  });

  test("are handled in the same way if they come as replies", async () => {
    const { driver, clock } = rig((message) => {
      if (message.kind !== "pre_vote") return new Promise(() => undefined);
      return Promise.resolve([
        {
          v: 1,
          kind: "pre_vote_reply",
          from: message.to,
          to: "a",
          term: message.term,
          granted: true,
          grantRemainingMs: 0,
          isNonMember: false,
        },
      ]);
    });
    driver.turn((nowMs) => {
      driver.core.wake(nowMs);
      driver.core.tick(nowMs);
    });
    await clock.pass(0);
    expect(driver.core.status.role).toBe("candidate");
  });
});

describe("the timer", () => {
  test("is the only one, and is off while the core awaits nothing and no client waits", async () => {
    const { driver, clock } = rig();
    driver.turn(() => undefined);
    expect(clock.pending).toBe(0);
    driver.receive(HEARTBEAT);
    expect(clock.pending).toBe(0);
    for (let at = 0; at < 10; at++) driver.turn((nowMs) => driver.core.suspect(HEARTBEAT.term, nowMs));
    expect(clock.pending).toBe(1);
    driver.receive({ ...HEARTBEAT, sequence: 99, quiesce: true, echoInstance: driver.core.status.instance });
    expect(clock.pending).toBe(0);
  });

  test("keeps running while a client waits, so that deadlines are checked", async () => {
    const made = rig();
    let turns = 0;
    made.hooks = { isBusy: () => turns < 5, turnEnded: () => turns++ };
    made.driver.turn(() => undefined);
    await made.clock.pass(2_000);
    expect(turns).toBe(5);
    expect(made.clock.pending).toBe(0);
  });
});
