// The only replica that the edge trusts is cut off from the two others, but still answers the edge. The others are idle, and
// elect a leader only when a request reaches one of them.

import { describe, expect, it } from "vitest";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { WriteReply } from "../../../../durable/wire/protocol.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS } from "../../../../worker/shards/client/shard-client.ts";
import { SILENCE_MS_MAX } from "../../../../worker/shards/group/breaker.ts";
import { target } from "../../../simulation/transactions/requests.ts";
import { settle } from "../../../support/manual-clock.ts";
import { connectionLost, createWorld, from, readOk, shedByPlatform, stored } from "../fake-world.ts";

const ONCE: KeyMutation = { kind: "delete", ...target("k") };
const REPEATABLE: KeyMutation = { ...ONCE, idempotency: { id: "once", fingerprint: "f" } };
const NO_LEADER = { status: "unavailable", reason: "no leader was elected in time", term: 1 } as const;
const NO_MAJORITY = { status: "unknown", reason: "no majority answered before the deadline", term: 1 } as const;
const MARKED_AS_BUSY = { ...NO_MAJORITY, busyHeldMs: 0 } as const;
/** How long the leader holds a write that it cannot commit. The edge suspects it meanwhile. */
const HOLD_MS = 900;
/** The cut-off replica refuses before it counts as silent, so it stays trusted. In a widely spread group, a second is soon enough. */
const REFUSAL_MS = 50;
const [LEADER, FOLLOWER, CUT_OFF] = [0, 1, 2];

type Answer = WriteReply | Error | "silence" | Promise<WriteReply>;

/** Returns an edge that follows the leader, and whose breaker for the follower has just opened, unless `trustsFollower`. */
async function setUp({ trustsFollower = false } = {}) {
  const world = createWorld();
  const { clock, port } = world;
  const pings = { areAnswered: false };
  const ping = () => (pings.areAnswered ? Promise.resolve() : new Promise<void>(() => {}));
  const client = createShardClient({ ...world, health: { ping, background() {} } });
  const held = (reply: WriteReply, forMs = HOLD_MS) =>
    new Promise<WriteReply>((resolve) => clock.after(forMs, () => resolve(reply)));
  /** Returns the status of a write, and lets as much time pass as it needs. */
  const write = async (mutation: KeyMutation) => {
    let status: string | undefined;
    void client.write(mutation).then((result) => {
      status = result.status;
    });
    await settle();
    while (status === undefined) await clock.pass(10);
    return status;
  };
  /** Lets the leader fail one write with `answer`. Afterwards it would serve, and the follower answers only if pings do. */
  const suspectLeader = async (answer: () => Answer) => {
    port.onWrite = ({ replica }) => (replica === LEADER ? answer() : NO_MAJORITY);
    expect(await write(ONCE)).not.toBe("ok");
    await clock.pass(HOLD_MS / 2);
    port.calls.length = 0;
    port.onWrite = ({ replica }) => {
      if (replica === CUT_OFF) return held(NO_LEADER, REFUSAL_MS);
      if (replica === LEADER) return stored(from(LEADER, "leader", 2));
      return pings.areAnswered ? { status: "not_leader", leader: LEADER, term: 2 } : connectionLost();
    };
  };
  port.onRead = ({ replica }) =>
    replica === FOLLOWER && !trustsFollower
      ? connectionLost()
      : readOk(from(replica, replica === LEADER ? "leader" : "follower"));
  for (let count = 0; count < 6; count++) await client.read({ ...target("k"), level: "eventual" });
  return { ...world, client, pings, held, write, suspectLeader };
}

describe.each([
  ["cannot be repeated", ONCE],
  ["can be repeated", REPEATABLE],
])("a write that %s", (_, mutation) => {
  it("goes from the cut-off replica to a suspected leader that has answered its last call", async () => {
    const { port, held, write, suspectLeader } = await setUp();
    await suspectLeader(() => held(NO_MAJORITY));
    expect(await write(mutation)).toBe("ok");
    expect(port.asked("write").filter((replica) => replica !== FOLLOWER)).toEqual([CUT_OFF, LEADER]);
  });

  it.each<[string, (held: (reply: WriteReply) => Answer) => Answer]>([
    ["has not answered its last call", () => "silence"],
    ["has had its last call shed by the platform", shedByPlatform],
    ["sheds requests itself", () => ({ status: "overloaded", retryAfterMs: 60_000, shedFrom: 1_000 })],
    ["has a queue", (held) => held(MARKED_AS_BUSY)],
    [
      "has broken the connection",
      (held) => Promise.resolve(held(NO_MAJORITY)).then(() => Promise.reject(connectionLost())),
    ],
  ])("does not go to a suspected leader that %s", async (_, answer) => {
    const { port, held, write, suspectLeader } = await setUp();
    await suspectLeader(() => answer(held));
    expect(await write(mutation)).not.toBe("ok");
    expect(port.asked("write")).not.toContain(LEADER);
  });

  it("does not go to the suspected leader while two trusted followers elect its successor", async () => {
    const { port, held, write, suspectLeader } = await setUp({ trustsFollower: true });
    await suspectLeader(() => held(NO_MAJORITY));
    port.onWrite = ({ replica }) => (port.calls.length <= 4 ? NO_LEADER : stored(from(replica, "leader", 2)));
    expect(await write(mutation)).toBe("ok");
    expect(port.asked("write")).not.toContain(LEADER);
  });

  it.each<[string, Answer]>([
    ["is silent", "silence"],
    ["is overloaded", { status: "overloaded", retryAfterMs: 1_000 }],
  ])("does not go to the suspected leader because the trusted replica %s", async (_, answer) => {
    const { clock, client, port, held, suspectLeader } = await setUp();
    await suspectLeader(() => held(NO_MAJORITY));
    port.onWrite = ({ replica }) => (replica === CUT_OFF ? answer : connectionLost());
    void client.write(mutation);
    await clock.pass(SILENCE_MS_MAX);
    expect(port.asked("write")[0]).toBe(CUT_OFF);
    expect(port.asked("write")).not.toContain(LEADER);
  });
});

it("a suspected leader that hangs after its last answer gets only one of the waiting writes", async () => {
  const { clock, client, port, held, suspectLeader } = await setUp();
  await suspectLeader(() => held(NO_MAJORITY));
  port.onWrite = ({ replica }) => (replica === CUT_OFF ? held(NO_LEADER, REFUSAL_MS) : "silence");
  for (let count = 0; count < 3; count++) void client.write(ONCE);
  for (let passedMs = 0; passedMs < SHARD_CLIENT_DEFAULTS.deadlineMs; passedMs += 10) await clock.pass(10);
  expect(port.asked("write").filter((replica) => replica === LEADER)).toHaveLength(1);
});

it("if neither of the others has answered since it failed, the write itself pings them and finds the leader", async () => {
  const { clock, port, pings, write, suspectLeader } = await setUp();
  await suspectLeader(() => "silence");
  const startedMs = clock.nowMs;
  const first = write(ONCE);
  pings.areAnswered = true;
  expect([await first, port.asked("write").at(-1)]).toEqual(["ok", LEADER]);
  expect(clock.nowMs - startedMs).toBeLessThan(SHARD_CLIENT_DEFAULTS.deadlineMs - HOLD_MS);
});
