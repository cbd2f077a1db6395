// What an operator sees of the cluster: the views, and the stream of them.

import { describe, expect, test } from "vitest";
import { healthOf } from "../../../../cli/health.ts";
import { VERSION } from "../../../../common/version.ts";
import packageFile from "../../../../package.json" with { type: "json" };
import { slotsToHex } from "../../../../routing/slots.ts";
import type { ClusterView } from "../../../../worker/admin/admin-schemas.ts";
import {
  clusterChangeSchema,
  clusterViewSchema,
  eventsEndSchema,
  slotsViewSchema,
} from "../../../../worker/admin/admin-schemas.ts";
import { EVENT_STREAMS } from "../../../../worker/admin/event-interval.ts";
import { HEARTBEAT_MS, STREAM_CALLS_MAX, STREAM_MS_MAX } from "../../../../worker/admin/routes/events.ts";
import { withChosenMoves } from "../../../support/chosen-moves.ts";
import { type ManualClock, settle } from "../../../support/manual-clock.ts";
import { bearer, scoped, tokensVariable } from "../access/tokens.ts";
import { problemOf, setUp } from "../fake-edge.ts";
import { connectionLost } from "../fake-world.ts";
import { statusOf } from "./statuses.ts";

const ADD = { kind: "resize", epoch: 0, shards: 2 };

function edge(readHealth?: Parameters<typeof setUp>[1], variables: Record<string, string> = {}) {
  const world = setUp({ HALO_SHARDS: "1-2", ...variables }, readHealth);
  world.port.onStatus = (address) => statusOf(address);
  const view = async (): Promise<ClusterView> => {
    const reply = await world.call("GET", "/admin/v1/cluster");
    expect([reply.status, reply.headers.get("Cache-Control")]).toEqual([200, "no-store"]);
    return clusterViewSchema.parse(await reply.json());
  };
  return { ...world, view };
}

describe("while replicas of an earlier format answer during an upgrade", () => {
  function upgrading(...lacking: readonly string[]) {
    const world = edge();
    const absent = Object.fromEntries(lacking.map((name) => [name, undefined]));
    world.port.onStatus = (address) => statusOf(address, absent);
    return world;
  }

  test("the metrics leave out the capacity that format 4 does not report", async () => {
    const reply = await upgrading("capacity", "mayHaveDeadRows").call("GET", "/metrics");
    const text = await reply.text();
    expect(reply.status).toBe(200);
    expect([text.includes("halo_replica_keys{"), text.includes("halo_replica_kept_bytes{")]).toEqual([true, false]);
  });

  test("the view does not call their figures exact", async () => {
    const { shards } = await upgrading("capacity", "mayHaveDeadRows").view();
    expect(shards[0]?.isUpperBound).toBe(true);
  });
});

describe("GET /admin/v1/cluster", () => {
  test("says of every replica what it says of itself, and how far it is behind its leader", async () => {
    const { port, view, clock } = edge();
    port.onStatus = (address, { wantsColo }) =>
      statusOf(address, {
        appliedIndex: 9 - address.replica,
        ...(address.replica === 1 && wantsColo === true ? { colo: "AMS" } : {}),
      });
    const found = await view();
    expect(found).toMatchObject({
      cluster: "test",
      version: VERSION,
      epoch: 0,
      recordedAt: clock.nowMs,
      defaults: { consistency: "strong", balance: "nearest" },
      moves: { pending: [], cancelled: [] },
      underReplicated: [],
      background: { paused: false, resumesAt: null },
    });
    const [shard] = found.shards;
    expect(shard).toMatchObject({ shard: 0, slots: 1_024, state: "active", term: 1, keys: 5, bytes: 700 });
    expect(shard?.leader).toBe("halo:test:s0:r0:g1");
    expect(shard?.replicas.map(({ lag, colo, health }) => [lag, colo, health])).toEqual([
      [0, null, "alive"],
      [1, "AMS", "alive"],
      [2, null, "alive"],
    ]);
  });

  test.for(["leader", "follower"] as const)(
    "names the slots on which a %s's log contradicts the topology",
    async (role) => {
      const { admin, call, port, view } = edge();
      await call("POST", "/admin/v1/topology", {}, JSON.stringify(ADD));
      const moving = new Set(admin.current.moves?.map(({ slot }) => slot));
      const [unowned, conflicting] = [...admin.current.slots.keys()].filter((slot) => !moving.has(slot));
      const logs = (...owns: readonly ((slot: number) => boolean)[]) => {
        port.onStatus = (address) =>
          statusOf(address, { role, ownedSlots: slotsToHex((slot) => owns[address.shard]?.(slot) === true) });
      };
      // The logs have made the moves, and the topology has not recorded them yet.
      logs(
        (slot) => !moving.has(slot),
        (slot) => moving.has(slot),
      );
      expect((await view()).ownership).toBeUndefined();
      logs(
        (slot) => slot !== unowned,
        (slot) => slot === conflicting,
      );
      expect((await view()).ownership).toEqual({ unowned: [unowned], conflicting: [conflicting] });
    },
  );

  test("adds up how many reads found a value, over the replicas that answer", async () => {
    const { port, view } = edge();
    const hits = [{ namespace: "sessions", reads: 4, hits: 3, isolateReads: 1, dataCentreReads: 0 }];
    port.onStatus = (address) => (address.replica === 0 ? connectionLost() : statusOf(address, { hits }));
    expect((await view()).hits).toEqual([
      { namespace: "sessions", reads: 8, hits: 6, isolateReads: 2, dataCentreReads: 0 },
    ]);
  });

  test("keeps a replica that does not answer, with the reason, and counts the shard as under-replicated", async () => {
    const { port, view } = edge();
    port.onStatus = (address) => (address.replica === 0 ? connectionLost() : statusOf(address));
    const found = await view();
    expect(found.underReplicated).toEqual([{ shard: 0, missing: ["halo:test:s0:r0:g1"] }]);
    const [shard] = found.shards;
    expect([shard?.leader, shard?.keys]).toEqual([null, 5]);
    expect(shard?.replicas[0]).toMatchObject({ health: "suspect", role: null, lag: null, keys: null, region: "weur" });
    expect(shard?.replicas[0]?.error).toEqual(expect.any(String));
    expect(shard?.replicas[1]).toMatchObject({ health: "alive", role: "follower", lag: null, error: null });
  });

  test("waits a second for a replica that is silent, and for the Directory, and shows the rest", async () => {
    const { port, call, clock, admin } = edge({ readHealth: () => new Promise(() => undefined) });
    admin.read = () => new Promise(() => undefined);
    port.onStatus = (address) => (address.replica === 2 ? "silence" : statusOf(address));
    const asked = call("GET", "/admin/v1/cluster");
    await clock.pass(2_000);
    const { shards } = clusterViewSchema.parse(await (await asked).json());
    expect(shards[0]?.replicas.map(({ error }) => error)).toEqual([null, null, "no answer within 1000 ms"]);
  });

  test("takes the leader of the highest term, where a deposed one has not heard of it", async () => {
    const { port, view } = edge();
    port.onStatus = (address) =>
      statusOf(address, address.replica === 0 ? {} : { role: address.replica === 1 ? "leader" : "follower", term: 2 });
    expect((await view()).shards[0]).toMatchObject({ leader: "halo:test:s0:r1:g1", term: 2 });
  });

  test("shows a silent replica as suspect, and as dead if the last health check did not reach it either", async () => {
    const unreachable = [0, 1].map((replica) => ({ shard: 0, name: `halo:test:s0:r${replica}:g1`, sinceMs: 1 }));
    const healthCheck = {
      atMs: 1,
      epoch: 0,
      nextShard: 0,
      unreachable,
      underReplicated: [],
      diverged: [],
      faulty: [],
      cannotCommit: [],
      activity: [],
    };
    const { port, view } = edge({ readHealth: async () => ({ healthCheck }) });
    port.onStatus = (address) => (address.replica === 0 ? statusOf(address) : new Error("gone"));
    expect((await view()).shards[0]?.replicas.map(({ health }) => health)).toEqual(["alive", "dead", "suspect"]);
  });

  test.each([
    { now: "cannot be compared", indexes: [8, 8, 9], hashes: [1, 1, 1], faulty: [2] },
    { now: "agrees only at an earlier index", indexes: [6, 6, 6], hashes: [1, 1, 1], faulty: [2] },
    { now: "agrees again", indexes: [7, 7, 7], hashes: [1, 1, 1], faulty: [] },
    { now: "has peers that differ too", indexes: [7, 7, 7], hashes: [1, 2, 3], faulty: [0, 1, 2] },
  ])("shows $faulty as diverged if the replica that the health check has named $now", async (given) => {
    const diverged = [{ shard: 0, index: 7, differing: ["halo:test:s0:r2:g1"] }];
    const lists = { unreachable: [], underReplicated: [], faulty: [], cannotCommit: [], activity: [] };
    const healthCheck = { atMs: 1, epoch: 0, nextShard: 0, diverged, ...lists };
    const { port, view } = edge({ readHealth: async () => ({ healthCheck }) });
    port.onStatus = (address) => {
      const [index = 0, hash = 0] = [given.indexes[address.replica], given.hashes[address.replica]];
      return statusOf(address, { states: [{ index, hash, hashVersion: 1, ranges: [] }] });
    };
    const found = await view();
    const faulty = found.shards[0]?.replicas.filter(({ fault }) => fault === "diverged");
    expect(faulty?.map(({ replica }) => replica)).toEqual(given.faulty);
    expect(healthOf(found)[0]?.[1]).toMatch(given.faulty.length > 0 ? "degraded" : "healthy");
  });

  test("shows a replica that is listed and does not vote", async () => {
    const { port, view } = edge();
    port.onStatus = (address) => statusOf(address, { voters: ["0.1", "1.1"] });
    const { underReplicated } = await view();
    expect(underReplicated).toEqual([{ shard: 0, missing: ["halo:test:s0:r2:g1"] }]);
  });

  test("follows the Directory's document: moves, a new shard, one that is drained", async () => {
    const { call, view, admin, topology } = edge();
    await call("POST", "/admin/v1/topology", {}, JSON.stringify(ADD));
    expect((await view()).moves).toEqual({ pending: [{ from: 0, to: 1, epoch: 1, slots: 512 }], cancelled: [] });
    expect((await view()).shards.map(({ slots, state }) => [slots, state])).toEqual([
      [1_024, "active"],
      [0, "empty"],
    ]);
    admin.current = withChosenMoves({ ...admin.current, moves: [] }, [...admin.current.slots.keys()], 1);
    expect((await view()).shards.map(({ state }) => state)).toEqual(["draining", "empty"]);
    expect(topology.view.epoch).toBe(2);
  });

  test("says which moves wait for a repair, as the sources' leaders do", async () => {
    const { call, view, port } = edge();
    await call("POST", "/admin/v1/topology", {}, JSON.stringify(ADD));
    const waiting = [{ slot: 7, to: 1, reason: "a block is damaged" }];
    port.onStatus = (address) =>
      statusOf(address, address.shard === 0 ? { moves: { pending: 512, longestPauseMs: 0, waiting } } : {});
    expect((await view()).moves.waiting).toEqual([{ slot: 7, from: 0, to: 1, reason: "a block is damaged" }]);
  });

  test("refuses a query", async () => {
    expect(await problemOf(await edge().call("GET", "/admin/v1/cluster?x=1"))).toMatchObject({ status: 400 });
  });
});

describe("GET /admin/v1/slots", () => {
  test("lists the owner of every slot, and what moves", async () => {
    const { call } = edge();
    await call("POST", "/admin/v1/topology", {}, JSON.stringify(ADD));
    const slots = slotsViewSchema.parse(await (await call("GET", "/admin/v1/slots")).json());
    expect([slots.epoch, slots.owners.length, slots.moving.length]).toEqual([1, 1_024, 512]);
    expect(slots.moving[0]).toEqual({ slot: expect.any(Number), from: 0, to: 1 });
  });
});

interface Event {
  readonly name: string;
  readonly data: unknown;
}

/** Reads a stream chunk by chunk, moving the clock on until there is one. */
function eventsOf(response: Response, clock: ManualClock) {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const next = async (): Promise<string | undefined> => {
    let chunk: string | undefined | null = null;
    const reading = reader.read().then(({ value }) => {
      chunk = value === undefined ? undefined : new TextDecoder().decode(value);
    });
    for (await settle(); chunk === null; await settle()) await clock.pass(100);
    await reading;
    return chunk;
  };
  return { next, cancel: () => reader.cancel() };
}

function parse(chunk: string | undefined): Event[] {
  return (chunk ?? "")
    .split("\n\n")
    .filter((block) => block.startsWith("event: "))
    .map((block) => {
      const [, name = "", data = ""] = /^event: (\w+)\ndata: (.*)$/.exec(block) ?? [];
      return { name, data: JSON.parse(data) };
    });
}

describe("GET /admin/v1/events", () => {
  test("sends the view at once, then every interval, and before it what has changed", async () => {
    const { call, port, clock } = edge();
    const response = await call("GET", "/admin/v1/events?interval_ms=500");
    expect(response.headers.get("Content-Type")).toBe("text/event-stream");
    const { next } = eventsOf(response, clock);
    const first = await next();
    expect(first).toMatch(/^retry: \d+\n\n/);
    expect(parse(first).map(({ name, data }) => [name, clusterViewSchema.parse(data).recordedAt])).toEqual([
      ["cluster", clock.nowMs],
    ]);
    const startMs = clock.nowMs;
    port.onStatus = (address) =>
      address.replica === 0
        ? connectionLost()
        : statusOf(address, { role: address.replica === 1 ? "leader" : "follower", term: 2 });
    const events = parse(await next());
    expect(clock.nowMs - startMs).toBe(500);
    expect(events.map(({ name }) => name)).toEqual(["change", "change", "cluster"]);
    expect(events.slice(0, 2).map(({ data }) => clusterChangeSchema.parse(data))).toEqual([
      { recordedAt: clock.nowMs, kind: "leader", shard: 0, text: "halo:test:s0:r1:g1 is the leader in term 2" },
      {
        recordedAt: clock.nowMs,
        kind: "health",
        shard: 0,
        replica: 0,
        text: expect.stringMatching(/r0:g1 is suspect: \w+/),
      },
    ]);
    port.onStatus = (address) => statusOf(address);
    expect(parse(await next()).map(({ data }) => (data as { kind?: string }).kind)).toEqual([
      "leader",
      "health",
      undefined,
    ]);
  });

  test("says that it is alive where views come seldom", async () => {
    const { call, clock } = edge();
    const { next } = eventsOf(await call("GET", "/admin/v1/events?interval_ms=10000"), clock);
    await next();
    const startMs = clock.nowMs;
    expect([await next(), clock.nowMs - startMs]).toEqual([": still here\n\n", HEARTBEAT_MS]);
    expect([await next(), clock.nowMs - startMs]).toEqual([": still here\n\n", 2 * HEARTBEAT_MS]);
    expect([parse(await next()).length, clock.nowMs - startMs]).toEqual([1, 10_000]);
  });

  test("ends within its limits of time and of calls, and says so", async () => {
    for (const intervalMs of [500, 10_000]) {
      const { call, clock, port } = edge();
      let asked = 0;
      port.onStatus = (address) => {
        asked += 1;
        return statusOf(address);
      };
      const { next } = eventsOf(await call("GET", `/admin/v1/events?interval_ms=${intervalMs}`), clock);
      const startMs = clock.nowMs;
      let last: Event | undefined;
      for (let chunk = await next(); chunk !== undefined; chunk = await next()) last = parse(chunk).at(-1) ?? last;
      expect(eventsEndSchema.safeParse(last?.data).success).toBe(true);
      expect(last?.name).toBe("end");
      expect(asked).toBeLessThanOrEqual(STREAM_CALLS_MAX);
      expect(clock.nowMs - startMs).toBeLessThanOrEqual(STREAM_MS_MAX + intervalMs);
    }
  });

  test("asks nothing for a reader that does not read, and leaves nothing behind of one that goes", async () => {
    const { call, clock, port } = edge();
    let asked = 0;
    port.onStatus = (address) => {
      asked += 1;
      return statusOf(address);
    };
    const { next, cancel } = eventsOf(await call("GET", "/admin/v1/events"), clock);
    await clock.pass(60_000);
    expect(asked).toBe(0);
    await next();
    expect(asked).toBe(3);
    const waiting = next();
    await settle();
    await cancel();
    await waiting;
    await clock.pass(60_000);
    expect([asked, clock.pending]).toEqual([3, 0]);
  });

  test("one isolate serves a limited number of streams, and one token a part of them", async () => {
    const { max, ofOneMax } = EVENT_STREAMS;
    const admins = ["one", "two", "three"].map((id) => scoped(id, { scopes: ["admin"] }));
    const { call } = edge({}, tokensVariable(...admins));
    const served: number[] = [];
    for (const { token } of admins) {
      const opened = Array.from({ length: max }, () => call("GET", "/admin/v1/events", bearer(token)));
      served.push((await Promise.all(opened)).filter(({ status }) => status === 200).length);
    }
    expect(served).toEqual([ofOneMax, Math.min(ofOneMax, max - ofOneMax), Math.max(0, max - 2 * ofOneMax)]);
  });

  test("a place is free when a reader goes, or was lost without a word", async () => {
    const { call, clock } = edge();
    const open = () => call("GET", "/admin/v1/events");
    const streams = await Promise.all(Array.from({ length: EVENT_STREAMS.ofOneMax }, open));
    expect(streams.map(({ status }) => status)).toEqual(streams.map(() => 200));
    expect(await problemOf(await open())).toMatchObject({ status: 503, type: "/problems/too-many-streams" });
    await streams[0]?.body?.cancel();
    expect((await open()).status).toBe(200);
    expect((await open()).status).toBe(503);
    await clock.pass(60_000);
    expect((await open()).status).toBe(200);
  });

  test("streams that are read keep their places, however old they are", async () => {
    const { call, clock } = edge();
    const open = () => call("GET", "/admin/v1/events?interval_ms=10000");
    const streams = await Promise.all(Array.from({ length: EVENT_STREAMS.ofOneMax }, open));
    const readers = streams.map((stream) => eventsOf(stream, clock));
    for (let round = 0; round < 6; round++) {
      await clock.pass(10_000);
      for (const { next } of readers) await next();
      expect((await open()).status).toBe(503);
    }
  });

  test.each(["499", "10001", "1e3", "-1", "", "x"])("refuses an interval of %j", async (interval) => {
    const reply = await edge().call("GET", `/admin/v1/events?interval_ms=${interval}`);
    expect(await problemOf(reply)).toMatchObject({ status: 400, type: "/problems/malformed-query" });
  });
});

test("the version that a deployment names is that of the package", () => {
  expect(VERSION).toBe(packageFile.version);
});
