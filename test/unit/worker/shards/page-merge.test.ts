import fc from "fast-check";
import { expect, test } from "vitest";
import { indexKeyOf, isInRange, positionBefore, rangeOf } from "../../../../common/keys/listing.ts";
import { listedBytes } from "../../../../durable/wire/commands.ts";
import type { ScanItem, ScanOk } from "../../../../durable/wire/protocol.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { LAGGING_MAX, PageMerge, type PageRequest, ROUNDS_MAX } from "../../../../worker/shards/client/page-merge.ts";
import type { ScanQuery } from "../../../../worker/shards/operations.ts";
import { scaled } from "../../../support/effort.ts";
import { from } from "../fake-world.ts";

interface Row {
  readonly shard: number;
  readonly bytes: number;
  readonly isDead?: boolean;
}

const QUERY = { level: "strong", namespace: "", prefix: "", withValues: true } as const;
const MIB = 1024 * 1024;
const ZEROS = new Uint8Array(MIB);

const keyAt = (at: number) => `k${String(at).padStart(5, "0")}`;

/** Shards that have these rows, in the order of their keys. Each reads at most `rowsMax` rows for a reply. */
function clusterOf(shards: number, rows: readonly Row[], rowsMax = Number.POSITIVE_INFINITY) {
  const byShard = Map.groupBy(
    rows.map((row, at) => ({ ...row, key: keyAt(at) })),
    ({ shard }) => shard % shards,
  );
  function reply(query: ScanQuery, { shard, position, limit, bytesMax }: PageRequest<number>): ScanOk {
    const range = rangeOf({ ...query, position });
    const own = (byShard.get(shard) ?? []).filter(({ key }) => isInRange(indexKeyOf(key), range));
    const items: ScanItem[] = [];
    const page = { status: "ok", items, revision: 0, count: 0, level: "strong", clockMs: 0, from: from(0) } as const;
    let left = bytesMax;
    for (const [at, { key, bytes, isDead }] of (query.reverse ? own.reverse() : own).entries()) {
      const next = positionBefore(indexKeyOf(key), query.reverse);
      if (at === rowsMax || items.length === limit) return { ...page, next };
      if (isDead) continue;
      const item = {
        slot: 0,
        key,
        version: 1,
        size: 0,
        contentType: "",
        modifiedMs: 0,
        value: ZEROS.subarray(0, bytes),
      };
      left -= listedBytes(item);
      if (left < 0) return { ...page, next, nextBytes: listedBytes(item) };
      items.push(item);
    }
    return page;
  }
  return (query: ScanQuery) => {
    const merge = new PageMerge<number>(query);
    const received: ScanItem[] = [];
    let roundBytes = 0;
    for (let round = merge.firstRound([...Array(shards).keys()]); round.length > 0; ) {
      const replies = round.map((request) => [request.shard, reply(query, request)] as const);
      const items = replies.flatMap(([, page]) => page.items);
      roundBytes = Math.max(roundBytes, bytesOf(items));
      received.push(...items);
      round = merge.add(replies);
    }
    return { ...merge.page, received, roundBytes };
  };
}

function bytesOf(items: readonly ScanItem[]): number {
  return items.reduce((sum, item) => sum + listedBytes(item), 0);
}

function spread(count: number, bytes: number): Row[] {
  return Array.from({ length: count }, (_, at) => ({ shard: slotOf(keyAt(at)), bytes }));
}

test("the pages have every live key once, in order, within their limits of items, bytes and calls", () => {
  const row = fc.record({ shard: fc.nat(39), bytes: fc.constantFrom(0, 0, 0, 30, 200), isDead: fc.boolean() });
  const cases = fc.record({
    shards: fc.constantFrom(1, 2, 5, 40),
    rows: fc.array(row, { maxLength: 120, size: "max" }),
    rowsMax: fc.constantFrom(1, 4, 1_000),
    limit: fc.integer({ min: 1, max: 30 }),
    replyBytesMax: fc.constantFrom(1, 100, 500, MIB),
    reverse: fc.boolean(),
  });
  const property = fc.property(cases, ({ shards, rows, rowsMax, ...query }) => {
    const scan = clusterOf(shards, rows, rowsMax);
    const seen: string[] = [];
    let position: string | undefined;
    do {
      const { items, next, from } = scan({ ...QUERY, ...query, position });
      expect(next === undefined || next !== position, "the scan advances").toBe(true);
      expect(items.length).toBeLessThanOrEqual(query.limit);
      expect(bytesOf(items.slice(1))).toBeLessThanOrEqual(query.replyBytesMax);
      expect(from.length).toBeLessThanOrEqual(shards + (ROUNDS_MAX - 1) * LAGGING_MAX);
      seen.push(...items.map(({ key }) => key));
      position = next;
    } while (position !== undefined);
    const live = rows.flatMap(({ isDead }, at) => (isDead ? [] : keyAt(at)));
    expect(seen).toEqual(query.reverse ? live.reverse() : live);
  });
  fc.assert(property, { numRuns: scaled(200, 15) });
});

test.each([2, 16, 256])(
  "a full page of %i shards takes about one call each, and at most three pages of items",
  (shards) => {
    const page = clusterOf(shards, spread(10_000, 1_536))({ ...QUERY, limit: 1_000, replyBytesMax: 3 * MIB });
    expect(page.items).toHaveLength(1_000);
    expect(page.from.length).toBeLessThanOrEqual(1.1 * shards);
    expect(page.received.length).toBeLessThanOrEqual(3_000);
  },
);

test("a page is full even if a hash tag has put all keys into one shard", () => {
  const page = clusterOf(256, Array(2_000).fill({ shard: 7, bytes: 0 }))({ ...QUERY, limit: 1_000 });
  expect([page.items.length, page.from.length]).toEqual([1_000, 257]);
});

test("256 shards with large values send no more than the page may hold", () => {
  const page = clusterOf(256, spread(1_000, MIB))({ ...QUERY, limit: 1_000, replyBytesMax: 5 * MIB });
  expect(page.items).toHaveLength(4);
  expect(page.roundBytes).toBeLessThanOrEqual(5 * MIB);
});

test("a full last page has no next position", () => {
  expect(clusterOf(4, spread(20, 0))({ ...QUERY, limit: 20 }).next).toBeUndefined();
});
