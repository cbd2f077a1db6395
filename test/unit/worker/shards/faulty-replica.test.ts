// No single faulty replica makes the edge fail a request, and a leader that is only busy gets few checks.

import { describe, expect, it, vi } from "vitest";
import type { KeyMutation } from "../../../../durable/store/command.ts";
import type { WriteReply } from "../../../../durable/wire/protocol.ts";
import { createShardClient, SHARD_CLIENT_DEFAULTS } from "../../../../worker/shards/client/shard-client.ts";
import { COOLDOWN_MS_MAX } from "../../../../worker/shards/group/breaker.ts";
import { LeaderRoute, UNREACHED_MS } from "../../../../worker/shards/group/leader-route.ts";
import { SHED_MS } from "../../../../worker/shards/group/shard-group.ts";
import { target } from "../../../simulation/transactions/requests.ts";
import { settle } from "../../../support/manual-clock.ts";
import { connectionLost, createWorld, from, readOk, shedByPlatform, stored } from "../fake-world.ts";

const ONCE: KeyMutation = { kind: "delete", ...target("k") };
const REPEATABLE: KeyMutation = { ...ONCE, idempotency: { id: "once", fingerprint: "f" } };
const STRONG = { ...target("k"), level: "strong" } as const;
const notLeader = (leader?: number, term = 1) => ({ status: "not_leader", leader, term }) as const;
const quotaError = (name: string) => new Error(`Exceeded allowed ${name} in Durable Objects free tier.`);

/** `isKnown`: whether replica 0 has answered the edge as the leader of term 1. Otherwise the edge only guesses so. */
async function setUp(isKnown = true, ping?: (to: { replica: number }) => Promise<void>) {
  const world = createWorld();
  const { clock, port } = world;
  const client = createShardClient({ ...world, health: ping && { ping, background() {} } });
  port.onWrite = () => stored(from(0));
  if (isKnown) await client.write(ONCE);
  port.calls.length = 0;
  await clock.pass(SHED_MS);
  /** Returns the status of a write, and lets as much time pass as it needs. */
  const write = async (mutation = REPEATABLE) => {
    let status: string | undefined;
    void client.write(mutation).then((result) => {
      status = result.status;
    });
    await settle();
    while (status === undefined) await clock.pass(10);
    return status;
  };
  return { ...world, client, write };
}

const FAULTS: Record<string, (replica: number) => WriteReply | Error | "silence"> = {
  "rejects calls": connectionLost,
  "has all calls shed by the platform": shedByPlatform,
  "sheds all calls itself": () => ({ status: "overloaded", retryAfterMs: 1_000, shedFrom: 0 }),
  hangs: () => "silence",
  "redirects wrongly": (replica) => notLeader((replica + 1) % 3),
  "knows no leader": () => notLeader(),
  "claims to lead, but is never ready": (leader) => ({ status: "unavailable", reason: "not ready", leader, term: 1 }),
};

describe.each(Object.entries(FAULTS))("a replica that %s", (_, fault) => {
  it.each([true, false])("is replaced as leader (known to the edge: %s)", async (isKnown) => {
    const { port, write } = await setUp(isKnown);
    let isReplaced = false;
    port.onWrite = ({ replica }, { suspectedTerm }) => {
      if (replica === 0) return fault(0);
      isReplaced ||= suspectedTerm === 1;
      if (!isReplaced) return notLeader(0);
      return replica === 1 ? stored(from(1, "leader", 2)) : notLeader(1, 2);
    };
    expect(await write()).toBe("ok");
    port.calls.length = 0;
    expect([await write(ONCE), port.asked("write")]).toEqual(["ok", [1]]);
  });

  it.each([0, 1])("fails no write as follower %s, while the others elect a leader", async (faulty) => {
    const { clock, port, write } = await setUp(false);
    const electedAtMs = clock.nowMs + 100;
    port.onWrite = ({ replica }) => {
      if (replica === faulty) return fault(faulty);
      if (clock.nowMs < electedAtMs) return notLeader(undefined, 2);
      return replica === 2 ? stored(from(2, "leader", 2)) : notLeader(2, 2);
    };
    expect(await write()).toBe("ok");
  });
});

it("redirects in a cycle end with a request that has the leader checked", async () => {
  const { port, write } = await setUp(false);
  port.onWrite = ({ replica }, { suspectedTerm }) =>
    suspectedTerm === 4 ? stored(from(replica, "leader", 5)) : notLeader((replica + 1) % 3, 4);
  expect([await write(ONCE), port.asked("write"), port.checks]).toEqual(["ok", [0, 1, 2], [2]]);
});

it.each([
  ["answers", "ok"],
  ["ignores", "unavailable"],
])(
  "race: only a cut-off replica is trusted, and the leader %s one ping: a single attempt is %s",
  async (does, status) => {
    const { clock, port, write } = await setUp(true, async ({ replica }) => {
      if (replica === 2 && does === "ignores") await new Promise(() => undefined);
    });
    port.onWrite = ({ replica }) => (replica === 2 ? connectionLost() : notLeader());
    expect(await write()).not.toBe("ok");
    await clock.pass(COOLDOWN_MS_MAX);
    port.onWrite = ({ replica }) => (replica === 2 ? stored(from(2, "leader", 2)) : notLeader());
    expect(await write(ONCE)).toBe(status);
  },
);

describe("errors of a healthy leader", () => {
  const failing = async (errors: number) => {
    const world = await setUp();
    let left = errors;
    world.port.onWrite = ({ replica }) => {
      if (replica !== 0) return notLeader(0);
      return left-- > 0 ? connectionLost() : stored(from(0));
    };
    return world;
  };

  it("one is repeated at the same replica, and diverts no later request", async () => {
    const { port, write } = await failing(1);
    expect([await write(), await write(ONCE), port.asked("write")]).toEqual(["ok", "ok", [0, 0, 0]]);
  });

  it("two cost one check, and the edge returns to the leader at once", async () => {
    const { clock, port, write } = await failing(2);
    const startedMs = clock.nowMs;
    expect([await write(), await write(ONCE)]).toEqual(["ok", "ok"]);
    expect([port.asked("write"), port.checks]).toEqual([[0, 0, 1, 0, 0], [1]]);
    expect(clock.nowMs - startedMs).toBeLessThan(SHARD_CLIENT_DEFAULTS.backoffMaxMs);
  });

  it("race: a request that always fails is repeated once in a round, although other replies excuse each error", async () => {
    const { client, port } = await setUp();
    port.onRead = () => readOk(from(0));
    port.onWrite = ({ replica }) =>
      replica === 0 ? client.read(STRONG).then(() => Promise.reject(connectionLost())) : "silence";
    void client.write(REPEATABLE);
    await settle();
    expect(port.asked("write")).toEqual([0, 0, 1]);
  });
});

it("a leader that is only busy is checked at most once a second", async () => {
  const { clock, port, write } = await setUp();
  port.onWrite = ({ replica }) => (replica === 0 ? shedByPlatform() : notLeader(0));
  const startedMs = clock.nowMs;
  for (let count = 0; count < 5; count++) expect(await write()).toBe("overloaded");
  expect(port.checks.length).toBeGreaterThan(1);
  expect(port.checks.length).toBeLessThanOrEqual(Math.ceil((clock.nowMs - startedMs) / SHED_MS));
  expect(port.asked("write").filter((replica) => replica !== 0)).toEqual(port.checks);
});

it("race: a leader that wins another term in each call that it fails is checked in that term", async () => {
  const { port, write } = await setUp();
  let term = 1;
  port.onWrite = ({ replica }, { suspectedTerm }) => {
    if (replica !== 0) return suspectedTerm === term ? stored(from(replica, "leader", ++term)) : notLeader(0, term);
    term++;
    return shedByPlatform();
  };
  expect([await write(), port.asked("write").toSorted()]).toEqual(["ok", [0, 1, 2]]);
});

it("a request is refused at once if the platform sheds the calls to all replicas", async () => {
  const { client, port } = await setUp();
  port.onWrite = shedByPlatform;
  expect(await client.write(ONCE)).toMatchObject({ status: "overloaded" });
});

describe("an exhausted quota", () => {
  it.each(["volume of requests", "duration"])("of %s refuses a request after one call", async (name) => {
    const { client, port } = await setUp();
    port.onRead = port.onWrite = () => quotaError(name);
    const refusal = { status: "full", resetsInMs: expect.any(Number) };
    expect([await client.write(REPEATABLE), await client.read(STRONG)]).toMatchObject([refusal, refusal]);
    expect(port.calls).toHaveLength(2);
  });

  it("race: leaves the outcome unknown if an earlier attempt may have been applied", async () => {
    const { port, write } = await setUp();
    port.onWrite = () => (port.calls.length === 1 ? connectionLost() : quotaError("volume of requests"));
    expect(await write()).toBe("unknown");
  });

  it("race: of rows fails no read that was in flight when a write reset the object", async () => {
    const { client, port } = await setUp();
    port.onRead = () => (port.calls.length === 1 ? quotaError("rows written") : readOk(from(0)));
    expect(await client.read(STRONG)).toMatchObject({ status: "ok" });
    port.onRead = () => quotaError("rows read");
    expect(await client.read(STRONG)).toMatchObject({ status: "full" });
  });
});

describe("a caller without subrequests", () => {
  const exhausted = () => new Error("Too many subrequests.");

  it("is refused after one call, and changes no replica's health", async () => {
    const { client, port } = await setUp();
    port.onWrite = exhausted;
    for (const mutation of [REPEATABLE, ONCE, ONCE])
      expect(await client.write(mutation)).toMatchObject({ status: "full", isPlatformLimit: true });
    expect(port.asked("write")).toEqual([0, 0, 0]);
    expect(client.breakers().filter(({ state }) => state !== "closed")).toEqual([]);
  });

  it("race: still gets the answer to its last call", async () => {
    const { clock, port, write } = await setUp();
    const late = () => new Promise<WriteReply>((resolve) => clock.after(800, () => resolve(stored(from(0)))));
    port.onWrite = () => (port.calls.length === 1 ? late() : exhausted());
    expect([await write(), port.calls.length]).toEqual(["ok", 2]);
  });

  it("race: has an unknown outcome if its last call was lost", async () => {
    const { port, write } = await setUp();
    port.onWrite = () => (port.calls.length === 1 ? connectionLost() : exhausted());
    expect(await write()).toBe("unknown");
  });
});

describe("a leader that only its followers reach", () => {
  const cutOff = async (direct: () => Error | "silence") => {
    const world = await setUp();
    const forwarded = vi.fn((): WriteReply | Error => stored(from(0)));
    world.port.onWrite = ({ replica, via }) => (replica !== 0 ? notLeader(0) : via ? forwarded() : direct());
    return { ...world, forwarded };
  };

  it("race: stays behind its follower while pings and older direct calls time out", () => {
    const route = new LeaderRoute();
    const follower = { shard: 0, replica: 1, generation: 0, region: "weur", name: "follower" } as const;
    const silent = (startedMs: number, nowMs: number, isPing = false) => route.onFailure(startedMs, nowMs, isPing);
    silent(0, 0);
    route.onConfirmed(follower, UNREACHED_MS);
    expect(route.via(UNREACHED_MS), "it may only have started slowly").toBeUndefined();
    route.onConfirmed(follower, 1_000);
    expect([silent(0, 2_000), silent(1_000, 2_000, true), route.via(2_000)]).toEqual([false, false, follower]);
    expect([silent(1_000, 2_000), route.via(2_000)]).toEqual([true, undefined]);
  });

  it("gets a write without an idempotency key once, and a lost reply leaves its outcome unknown", async () => {
    const { forwarded, write } = await cutOff(connectionLost);
    expect(await write()).toBe("ok");
    forwarded.mockClear().mockImplementation(connectionLost);
    expect([await write(ONCE), forwarded.mock.calls.length]).toEqual(["unknown", 1]);
  });

  it("gets no forwarded calls while the platform sheds the direct ones", async () => {
    const { clock, forwarded, write } = await cutOff(shedByPlatform);
    for (let second = 0; second < 5; second++) {
      expect(await write()).toBe("overloaded");
      await clock.pass(1_000);
    }
    expect(forwarded).not.toHaveBeenCalled();
  });
});
