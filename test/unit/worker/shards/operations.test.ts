// Operations on several keys at the edge: one call for each shard, even if slots move meanwhile.

import { describe, expect, test } from "vitest";
import { compareListed, indexKeyOf, isInRange, rangeOf } from "../../../../common/keys/listing.ts";
import type { BatchReply, BatchRequest, ScanItem, ScanReply, ScanRequest } from "../../../../durable/wire/protocol.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { buildTopology, type Topology } from "../../../../routing/topology/topology.ts";
import { TopologyView } from "../../../../routing/topology/topology-view.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import { type BatchOperation, REPLY_VALUE_BYTES_MAX, VIEWS_MAX } from "../../../../worker/shards/operations.ts";
import { settle } from "../../../support/manual-clock.ts";
import { CLUSTER, createWorld, from } from "../fake-world.ts";

const FOUR = buildTopology({ ...CLUSTER, shards: 4 });
const STRONG = { level: "strong" } as const;

function setUp(topology: Topology = FOUR) {
  const world = createWorld(topology);
  return { ...world, view: new TopologyView(topology), client: createShardClient(world) };
}

/** The same cluster one epoch later, with all slots of one shard moved to another. */
function moved(fromShard: number, to: number, topology: Topology = FOUR): Topology {
  const slots = topology.slots.map((shard) => (shard === fromShard ? to : shard));
  return { ...topology, epoch: topology.epoch + 1, slots };
}

function gets(count: number): BatchOperation[] {
  return Array.from({ length: count }, (_, at) => ({ kind: "get", key: `key-${at}`, slot: slotOf(`key-${at}`) }));
}

function increment(key: string, idempotency?: { id: string; fingerprint: string }): BatchOperation {
  return { kind: "increment", key, slot: slotOf(key), by: "1", idempotency };
}

/** The version of each item identifies its key. */
function answered(shard: number, { operations }: BatchRequest): BatchReply {
  const items = operations.map(({ slot }) => ({
    kind: "entry" as const,
    entry: { version: slot, contentType: "", size: 0, modifiedMs: 0 },
  }));
  return {
    status: "ok",
    items,
    level: shard === 0 ? "eventual" : "strong",
    clockMs: 1,
    from: from(0, "leader", 1, 1, shard),
  };
}

describe("a batch", () => {
  test("is one call for each shard that owns a key, and the answers are in the order of the operations", async () => {
    const { client, port, view } = setUp();
    const calls: number[] = [];
    const shares: (number | undefined)[] = [];
    port.onBatch = ({ shard }, request) => {
      calls.push(shard);
      shares.push(request.replyBytesMax);
      expect(request.operations.every(({ slot }) => view.ownerOf(slot).shard === shard)).toBe(true);
      return answered(shard, request);
    };
    const operations = gets(50);
    const { items, from: shards, level } = await client.batch(operations, STRONG);
    expect(items).toMatchObject(operations.map(({ slot }) => ({ entry: { version: slot } })));
    expect(calls.toSorted()).toEqual([0, 1, 2, 3]);
    expect(shards.map(({ shard }) => shard).sort()).toEqual([0, 1, 2, 3]);
    // The weakest level of the shards applies to the whole answer.
    expect(level).toBe("eventual");
    expect(shares.reduce<number>((sum, share) => sum + (share ?? Number.NaN), 0)).toBeLessThanOrEqual(
      REPLY_VALUE_BYTES_MAX,
    );
  });

  test("follows a key whose slot has moved before a topology records it, and repeats no other key", async () => {
    const { client, port } = setUp({ ...FOUR, epoch: 1 });
    const operations = gets(50);
    const slot = operations.map((operation) => operation.slot).filter((one) => FOUR.slots[one] === 0)[3] ?? 0;
    const asked: string[] = [];
    port.onBatch = ({ shard }, request) => {
      const hasIt = request.operations.some((operation) => operation.slot === slot);
      if (shard === 0 && hasIt) {
        return { status: "wrong_owner", topology: FOUR, moved: [{ slot, shard: 2, epoch: 1 }] };
      }
      asked.push(...request.operations.map((operation) => `${shard} ${operation.slot}`));
      return answered(shard, request);
    };
    const { items } = await client.batch(operations, STRONG);
    expect(items).toMatchObject(operations.map((operation) => ({ entry: { version: operation.slot } })));
    expect(asked).toContain(`2 ${slot}`);
    expect(asked.length).toBe(operations.length);
  });

  test("asks the new owner only for operations whose slot was given away during the batch", async () => {
    const { client, port } = setUp({ ...FOUR, epoch: 1 });
    const operations = gets(50);
    const slot = operations.map((operation) => operation.slot).filter((one) => FOUR.slots[one] === 0)[3] ?? 0;
    const asked: string[] = [];
    port.onBatch = ({ shard }, request) => {
      asked.push(...request.operations.map((operation) => `${shard} ${operation.slot}`));
      const reply = answered(shard, request);
      if (reply.status !== "ok" || shard !== 0) return reply;
      const moved = { slot, shard: 2, epoch: 1 };
      const items = reply.items.map((item, at) =>
        request.operations[at]?.slot === slot ? { kind: "not_done" as const, reason: "moved", moved } : item,
      );
      return { ...reply, items };
    };
    const { items } = await client.batch(operations, STRONG);
    expect(items).toMatchObject(operations.map((operation) => ({ entry: { version: operation.slot } })));
    const times = operations.filter((operation) => operation.slot === slot).length;
    expect(asked.filter((one) => one === `2 ${slot}`)).toHaveLength(times);
    expect(asked.length).toBe(operations.length + times);
  });

  test("stops asking for an operation that its shard keeps calling moved", async () => {
    const { client, port } = setUp();
    let calls = 0;
    port.onBatch = ({ shard }, request) => {
      calls++;
      const reply = answered(shard, request);
      if (reply.status !== "ok") return reply;
      const items = reply.items.map(() => ({
        kind: "not_done" as const,
        reason: "moved",
        moved: "elsewhere" as const,
      }));
      return { ...reply, items };
    };
    const { items } = await client.batch(gets(1), STRONG);
    expect(items).toMatchObject([{ kind: "not_done", reason: "moved" }]);
    expect(calls).toBe(VIEWS_MAX);
  });

  test("asks the new owners of moved keys, and does not repeat the other operations", async () => {
    const { client, port } = setUp();
    const later = moved(0, 1);
    const asked: string[] = [];
    port.onBatch = ({ shard }, request) => {
      asked.push(...request.operations.map(({ key }) => `${shard} ${key}`));
      return shard === 0 ? { status: "wrong_owner", topology: later } : answered(shard, request);
    };
    const operations = gets(40);
    const { items } = await client.batch(operations, STRONG);
    expect(items).toMatchObject(operations.map(({ slot }) => ({ entry: { version: slot } })));
    const twice = operations.filter(({ key }) => asked.filter((one) => one.endsWith(` ${key}`)).length > 1);
    expect(twice.every(({ slot }) => FOUR.slots[slot] === 0)).toBe(true);
  });

  test("gives up on keys whose owner keeps changing, and says that nothing was changed", async () => {
    const { client, port, clock } = setUp();
    port.onBatch = ({ shard }, request) =>
      shard === 0 ? { status: "wrong_owner", topology: FOUR } : answered(shard, request);
    const operations = gets(20);
    const pending = client.batch(operations, STRONG);
    await clock.pass(10_000);
    const { items } = await pending;
    for (const [at, { slot }] of operations.entries()) {
      const expected = FOUR.slots[slot] === 0 ? { status: "unavailable" } : { kind: "entry" };
      expect(items[at]).toMatchObject(expected);
    }
  });

  test("with a write that cannot be repeated is sent once; the write ends as unknown, a read as unavailable", async () => {
    const { client, port, clock } = setUp(buildTopology(CLUSTER));
    let sent = 0;
    port.onBatch = () => {
      sent++;
      return "silence";
    };
    const pending = client.batch([increment("a"), { kind: "get", key: "a", slot: slotOf("a") }], STRONG);
    await clock.pass(10_000);
    expect((await pending).items).toMatchObject([{ kind: "unknown" }, { status: "unavailable" }]);
    expect(sent).toBe(1);
  });

  test("is sent once if only some of its writes have an idempotency key: the others would be done twice", async () => {
    const { client, port, clock } = setUp(buildTopology(CLUSTER));
    let sent = 0;
    port.onBatch = ({ shard }, request) => (++sent === 1 ? "silence" : answered(shard, request));
    const pending = client.batch([increment("a", { id: "once", fingerprint: "f" }), increment("b")], STRONG);
    await clock.pass(10_000);
    expect((await pending).items).toMatchObject([{ kind: "unknown" }, { kind: "unknown" }]);
    expect(sent).toBe(1);
  });

  test("is repeated if every write in it has an idempotency key", async () => {
    const { client, port, clock } = setUp(buildTopology(CLUSTER));
    let sent = 0;
    port.onBatch = ({ shard }, request) => (++sent === 1 ? "silence" : answered(shard, request));
    const pending = client.batch([increment("a", { id: "once", fingerprint: "f" })], STRONG);
    await clock.pass(10_000);
    expect((await pending).items).toMatchObject([{ kind: "entry" }]);
    expect(sent).toBeGreaterThan(1);
  });

  test("that was repeated reports a write without capacity as unknown: the first attempt may have found capacity", async () => {
    const { client, port, clock } = setUp(buildTopology(CLUSTER));
    let sent = 0;
    port.onBatch = (address, request) => {
      if (++sent === 1) return "silence";
      const reply = answered(address.shard, request);
      return reply.status === "ok" ? { ...reply, items: [{ kind: "full", reason: "no room" }] } : reply;
    };
    const operations = [increment("a", { id: "once", fingerprint: "f" })];
    const pending = client.batch(operations, STRONG);
    await clock.pass(10_000);
    expect((await pending).items).toEqual([{ kind: "unknown", reason: "no room" }]);
    expect(sent).toBe(2);
    expect((await client.batch(operations, STRONG)).items).toEqual([{ kind: "full", reason: "no room" }]);
  });

  test("after wrong_owner asks the same shard again only if the topology is unchanged", async () => {
    const operations = gets(50).filter(({ slot }) => FOUR.slots[slot] === 0);
    for (const [topology, shards] of [
      [FOUR, [0, 0]],
      [moved(0, 1), [0, 1]],
    ] as const) {
      const { client, port, clock } = setUp();
      const asked: number[] = [];
      port.onBatch = ({ shard }, request) =>
        asked.push(shard) === 1 ? { status: "wrong_owner", topology } : answered(shard, request);
      const pending = client.batch(operations, STRONG);
      await clock.pass(2_000);
      expect((await pending).items).toMatchObject(operations.map(() => ({ kind: "entry" })));
      expect(asked).toEqual(shards);
    }
  });

  test("without operations makes no calls", async () => {
    const { client } = setUp();
    expect(await client.batch([], STRONG)).toEqual({ items: [], from: [], level: undefined, clockMs: 0 });
  });
});

describe("a scan", () => {
  const rows = Array.from({ length: 60 }, (_, at): ScanItem => {
    const key = `key-${at}`;
    return { slot: slotOf(key), key, version: at, contentType: "", size: 0, modifiedMs: 0 };
  }).sort((left, right) => compareListed(left.key, right.key));

  /** The answer of a replica whose shard owns the slots that `topology` gives it. */
  function served(topology: Topology, shard: number, request: ScanRequest): ScanReply {
    const { limit, what } = request;
    const own = rows.filter((row) => topology.slots[row.slot] === shard);
    const after = own.filter(({ key }) => isInRange(indexKeyOf(key), rangeOf(request)));
    const items = after.slice(0, what === "count" ? 7 : limit);
    const following = after[items.length];
    const next = following && indexKeyOf(following.key);
    const by = from(0, "leader", 1, 1, shard);
    return {
      status: "ok",
      items: what === "count" ? [] : items,
      revision: 0,
      count: items.length,
      next,
      level: "strong",
      clockMs: 1,
      from: by,
    };
  }

  test("merges the shards' pages: every key once, in order, and no next position on the last page", async () => {
    const { client, port } = setUp();
    port.onScan = ({ shard }, request) => served(FOUR, shard, request);
    const seen: ScanItem[] = [];
    let position: string | undefined;
    let pages = 0;
    do {
      const page = await client.scan({ ...STRONG, namespace: "", prefix: "", position, limit: 7, withValues: false });
      if (page.status !== "ok") throw new Error(page.status);
      expect(page.items.length).toBeLessThanOrEqual(7);
      seen.push(...page.items);
      position = page.next;
      pages++;
    } while (position !== undefined);
    expect(seen).toEqual(rows);
    expect(pages).toBe(Math.ceil(rows.length / 7));
    expect(await client.count({ ...STRONG, namespace: "", prefix: "" })).toBe(rows.length);
  });

  test("asks each shard for its own slots, and starts again if a slot has moved", async () => {
    const planned: Topology = { ...FOUR, epoch: 1 };
    const { client, port } = setUp(planned);
    const slot = rows[30]?.slot ?? 0;
    const from = planned.slots[slot] ?? 0;
    const moved = { slot, shard: (from + 1) % 4, epoch: 1 };
    const later = { ...planned, slots: planned.slots.with(slot, moved.shard) };
    let current = planned;
    port.onScan = ({ shard }, request) => {
      const wanted = slotsIn(request.slots);
      const missing = wanted.find((one) => current.slots[one] !== shard);
      if (missing !== undefined) return { status: "wrong_owner", topology: planned, moved: [moved] };
      const shown = served(current, shard, request);
      if (shown.status !== "ok") return shown;
      return { ...shown, items: shown.items.filter((row) => wanted.includes(row.slot)) };
    };
    const query = { ...STRONG, namespace: "", prefix: "", limit: 20, withValues: false };
    const first = await client.scan(query);
    // The slot moves during the scan, before a topology records it.
    current = later;
    const second = await client.scan({ ...query, position: first.status === "ok" ? first.next : undefined });
    const third = await client.scan({ ...query, position: second.status === "ok" ? second.next : undefined });
    const seen = [first, second, third].flatMap((page) => (page.status === "ok" ? page.items : []));
    expect(seen).toEqual(rows);
  });

  test.each([0, 1, 2])(
    "follows slots that move before call %i of their owner, and keeps the pages so far",
    async (at) => {
      const planned: Topology = { ...FOUR, epoch: 1 };
      const leaving = rows.filter(({ slot }, row) => planned.slots[slot] === 0 && row % 2 === 0);
      const moves = leaving.map(({ slot }, row) => ({ slot, shard: 1 + (row % 2), epoch: 1 }));
      const movedTo = new Map(moves.map(({ slot, shard }) => [slot, shard]));
      const moving = (othersLimit: number) => {
        const { client, port } = setUp(planned);
        const sent: ScanItem[] = [];
        let calls = 0;
        port.onScan = ({ shard }, request) => {
          const wanted = slotsIn(request.slots);
          const gone = shard === 0 && calls++ >= at ? moves.filter(({ slot }) => wanted.includes(slot)) : [];
          const isCovered = (slot: number) => wanted.includes(slot) && !(gone.length > 0 && movedTo.has(slot));
          const slots = planned.slots.map((_, slot) => (isCovered(slot) ? shard : -1));
          const limit = shard === 0 ? 2 : othersLimit;
          const page = served({ ...planned, slots }, shard, { ...request, what: "keys", limit });
          if (page.status !== "ok") return page;
          sent.push(...page.items);
          return gone.length === 0 ? page : { ...page, moved: gone };
        };
        return { client, sent };
      };
      const query = { ...STRONG, namespace: "", prefix: "" };
      for (const limit of [1, 2, 3, 60]) expect(await moving(limit).client.count(query)).toBe(rows.length);
      const { client, sent } = moving(60);
      const page = await client.scan({ ...query, limit: 100, withValues: false });
      if (page.status !== "ok") throw new Error(page.status);
      expect(page.items.length).toBeGreaterThan(20);
      expect(page.items).toEqual(rows.slice(0, page.items.length));
      expect(new Set(sent).size).toBe(sent.length);
    },
  );

  function slotsIn(set: Uint8Array | undefined): readonly number[] {
    if (set === undefined) throw new Error("a scan says for which slots it is");
    return Array.from({ length: 1_024 }, (_, slot) => slot).filter(
      (slot) => ((set[slot >> 3] ?? 0) >> (slot & 7)) % 2 === 1,
    );
  }

  test("is complete if every shard has answered for its slots, even if slots have moved since", async () => {
    const { client, port, topology } = setUp();
    let calls = 0;
    port.onScan = ({ shard }, request) => {
      calls++;
      // During the page, other requests learn of one new topology after another.
      topology.maybeInstall({ ...FOUR, epoch: topology.view.epoch + 1 });
      return served(FOUR, shard, request);
    };
    const page = await client.scan({ ...STRONG, namespace: "", prefix: "", limit: 100, withValues: false });
    expect(page).toMatchObject({ status: "ok", items: rows });
    expect(await client.count({ ...STRONG, namespace: "", prefix: "" })).toBe(rows.length);
    expect(calls).toBeLessThanOrEqual(4 + rows.length / 7 + 4);
  });

  test("starts its page again if slots move during it: with two topologies, keys would be missed or repeated", async () => {
    const { client, port } = setUp();
    const later = moved(0, 1);
    port.onScan = ({ shard }, request) => {
      if (request.epoch === later.epoch) return served(later, shard, request);
      // Shard 1 knows the new topology already. The others do not.
      return shard === 1 ? { status: "wrong_owner", topology: later } : served(FOUR, shard, request);
    };
    const page = await client.scan({ ...STRONG, namespace: "", prefix: "", limit: 100, withValues: true });
    expect(page).toMatchObject({ status: "ok", items: rows });
  });

  test("is refused after a limited number of tries if slots move during every page", async () => {
    const { client, port, clock } = setUp();
    let current = FOUR;
    let calls = 0;
    port.onScan = ({ shard }, request) => {
      calls++;
      if (shard === 1 || request.epoch === 0) {
        current = moved(3, 3, current);
        return { status: "wrong_owner", topology: current };
      }
      return served(current, shard, request);
    };
    const pending = client.scan({ ...STRONG, namespace: "", prefix: "", limit: 100, withValues: false });
    await clock.pass(20_000);
    expect(await pending).toMatchObject({ status: "unavailable" });
    expect(calls).toBeLessThanOrEqual(6 * VIEWS_MAX);
  });

  test("is refused as a whole if a shard does not answer, because a page with a gap would look complete", async () => {
    const { client, port, clock } = setUp();
    port.onScan = ({ shard }, request) => (shard === 2 ? "silence" : served(FOUR, shard, request));
    const pending = client.scan({ ...STRONG, namespace: "", prefix: "", limit: 100, withValues: false });
    await clock.pass(20_000);
    expect(await pending).toMatchObject({ status: "unavailable" });
  });
});

describe("a purge", () => {
  const scopes = [{ kind: "tag", namespace: "", tag: "t" }] as const;

  test("goes to every shard, even those of a topology that the edge did not know yet", async () => {
    const three: Topology = { ...moved(3, 0), epoch: 0 };
    const { client, port } = setUp(three);
    const later: Topology = { ...FOUR, epoch: 1 };
    const purgedAt: number[] = [];
    port.onPurge = ({ shard }, request) => {
      if (request.epoch !== later.epoch) return { status: "wrong_owner", topology: later };
      purgedAt.push(shard);
      return { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0, "leader", 1, 1, shard) };
    };
    const reports = await client.purge(scopes, false);
    expect(reports.map(({ shard, result }) => [shard, result.status])).toEqual(
      [0, 1, 2, 3].map((shard) => [shard, "ok"]),
    );
    expect(new Set(purgedAt)).toEqual(new Set([0, 1, 2, 3]));
  });

  test("also goes to the targets of moving slots, and once more after the sources have answered", async () => {
    // Shard 3 is new. It owns no slots yet, and will get one from shard 0.
    const slot = FOUR.slots.indexOf(0);
    const planned: Topology = { ...moved(3, 0), moves: [{ slot, from: 0, to: 3, epoch: 1 }] };
    const { client, port } = setUp(planned);
    const purged: string[] = [];
    let answerSource: () => void = () => {};
    const attempts: unknown[] = [];
    port.onPurge = ({ shard }, { attempt }) => {
      purged.push(`${shard} asked`);
      if (shard === 3) attempts.push(attempt);
      const reply = {
        status: "ok",
        outcomes: [{ kind: "purged", revision: 1 }],
        from: from(0, "leader", 1, 1, shard),
      } as const;
      if (shard !== 0) return reply;
      return new Promise((resolve) => {
        answerSource = () => {
          purged.push("0 answered");
          resolve(reply);
        };
      });
    };
    const pending = client.purge(scopes, false);
    await settle();
    expect(purged.toSorted()).toEqual(["0 asked", "1 asked", "2 asked", "3 asked"]);
    answerSource();
    expect((await pending).map(({ shard }) => shard).sort()).toEqual([0, 1, 2, 3]);
    expect(purged.slice(-2)).toEqual(["0 answered", "3 asked"]);
    // In the same round, the target would take the second call for a duplicate.
    expect(attempts).toMatchObject([{ round: 2 * planned.epoch }, { round: 2 * planned.epoch + 1 }]);
  });

  test("is repeated on all shards if one of them no longer owns slots that the edge expected there", async () => {
    const { client, port } = setUp();
    const slot = FOUR.slots.indexOf(2);
    const planned: Topology = { ...FOUR, epoch: 1, moves: [{ slot, from: 2, to: 1, epoch: 1 }] };
    const purged: string[] = [];
    port.onPurge = ({ shard }, { epoch }) => {
      if (shard === 2 && epoch < 1)
        return { status: "wrong_owner", topology: planned, moved: [{ slot, shard: 1, epoch: 1 }] };
      purged.push(`${shard} in ${epoch}`);
      return { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0, "leader", 1, 1, shard) };
    };
    const reports = await client.purge(scopes, false);
    expect(reports.every(({ result }) => result.status === "ok")).toBe(true);
    expect(purged.filter((one) => one.endsWith("in 1")).toSorted()).toEqual([
      "0 in 1",
      "1 in 1",
      "1 in 1",
      "2 in 1",
      "3 in 1",
    ]);
  });

  test("carries the epoch by which its shards were chosen, even if another request learns a newer one meanwhile", async () => {
    const { client, port, clock, topology } = setUp();
    const slot = FOUR.slots.indexOf(2);
    const planned: Topology = { ...FOUR, epoch: 1, moves: [{ slot, from: 2, to: 1, epoch: 1 }] };
    const purged: string[] = [];
    let isLeaderless = true;
    port.onPurge = ({ shard }, { epoch }) => {
      if (shard === 2 && isLeaderless) return { status: "not_leader", leader: undefined, term: 1 };
      // A shard that has given a slot away sends its newer topology to edges with an older one.
      if (shard === 2 && epoch < 1) return { status: "wrong_owner", topology: planned };
      purged.push(`${shard} in ${epoch}`);
      return { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0, "leader", 1, 1, shard) };
    };
    const pending = client.purge(scopes, false);
    await settle();
    topology.maybeInstall(planned);
    isLeaderless = false;
    await clock.pass(2_000);
    expect((await pending).every(({ result }) => result.status === "ok")).toBe(true);
    expect(purged).toContain("1 in 1");
    expect(purged.filter((one) => one.startsWith("2"))).toEqual(["2 in 1"]);
  });

  test("race: starts over if a cancelled resize removes a target between the two passes", async () => {
    const three = moved(3, 0);
    const { client, port, topology } = setUp({
      ...three,
      moves: [{ slot: three.slots.indexOf(0), from: 0, to: 3, epoch: 1 }],
    });
    const firstPass = Promise.withResolvers<void>();
    const purged: string[] = [];
    port.onPurge = async ({ shard }, { epoch }) => {
      purged.push(`${shard} in ${epoch}`);
      if (shard === 0) await firstPass.promise;
      return { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0, "leader", 1, 1, shard) };
    };
    const pending = client.purge(scopes, false);
    await settle();
    expect(purged.splice(0)).toContain("3 in 1");
    topology.maybeInstall({ ...three, epoch: 2, shards: three.shards.slice(0, 3) });
    firstPass.resolve();
    expect((await pending).map(({ result }) => result.status)).toEqual(["ok", "ok", "ok"]);
    expect(purged).toEqual(["0 in 2", "1 in 2", "2 in 2"]);
  });

  test("returns the result of each shard", async () => {
    const { client, port, clock } = setUp();
    port.onPurge = ({ shard }) =>
      shard === 2
        ? "silence"
        : { status: "ok", outcomes: [{ kind: "purged", revision: 1 }], from: from(0, "leader", 1, 1, shard) };
    const pending = client.purge(scopes, false);
    await clock.pass(20_000);
    expect((await pending).map(({ result }) => result.status)).toEqual(["ok", "ok", "unknown", "ok"]);
  });
});

describe("a fill", () => {
  const wish = { slot: slotOf("k"), key: "k", leaseMs: 1_000, waitMs: 5_000, isEarly: false, holder: "me" };

  test("waits at the leader for the value, and that wait does not count as silence", async () => {
    const { client, port, clock } = setUp(buildTopology(CLUSTER));
    const granted = { state: "granted", token: 7, untilMs: 1 } as const;
    let asked = 0;
    port.onFill = () => {
      asked++;
      return new Promise((resolve) => {
        clock.after(4_000, () => resolve({ status: "ok", level: "strong", clockMs: 1, from: from(0), fill: granted }));
      });
    };
    const pending = client.fill(wish);
    await clock.pass(4_000);
    expect(await pending).toMatchObject({ fill: granted });
    expect(asked).toBe(1);
  });

  test("is repeated with the same holder if its reply is lost", async () => {
    const { client, port, clock } = setUp(buildTopology(CLUSTER));
    const granted = { state: "granted", token: 7, untilMs: 1 } as const;
    const holders: (string | undefined)[] = [];
    port.onFill = (_address, { holder }) => {
      holders.push(holder);
      if (holders.length === 1) return "silence";
      return { status: "ok", level: "strong", clockMs: 1, from: from(0), fill: granted };
    };
    const pending = client.fill(wish);
    await clock.pass(20_000);
    expect(await pending).toMatchObject({ fill: granted });
    expect(new Set(holders)).toEqual(new Set(["me"]));
    expect(holders.length).toBeGreaterThan(1);
  });

  test("follows a change of leadership while it waits", async () => {
    const { client, port } = setUp(buildTopology(CLUSTER));
    const asked: number[] = [];
    port.onFill = ({ replica }) => {
      asked.push(replica);
      if (replica !== 2) return { status: "not_leader", leader: 2, term: 2 };
      return { status: "ok", level: "strong", clockMs: 1, from: from(2, "leader", 2) };
    };
    expect(await client.fill(wish)).toMatchObject({ status: "ok", from: { replica: 2 } });
    expect(asked).toEqual([0, 2]);
  });
});
