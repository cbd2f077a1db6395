// Which rows a shard keeps, and what it tells a writer when kept data fills a limit.

import { describe, expect, test } from "vitest";
import { FREE_STORAGE_BYTES_MAX, OVERDRAFT_BYTES, STORAGE_BYTES_LIMIT } from "../../../common/keys/budget.ts";
import { partKey, storedKey, systemKey } from "../../../common/keys/keyspace.ts";
import { budgetCure } from "../../../durable/shard/admission/cure.ts";
import { COLLECTION_WAIT_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import type { KeyMutation } from "../../../durable/store/command.ts";
import { mutationProblem } from "../../../durable/store/mutations.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { NamespaceSettings } from "../../../settings/namespace-settings.ts";
import { CollectedShard, cached, put, range } from "./collected-shard.ts";

const LIMIT_BYTES = 100_000;
/** With a key of four characters, a row with this value has a hundredth of the limit. */
const value = new Uint8Array(LIMIT_BYTES / 100 - 64 - 8);
const name = (prefix: string, number: number) => `${prefix}${String(number).padStart(3, "0")}`;
const orders = (count: number, options = {}) => range(count).map((at) => put(name("o", at), { value, ...options }));
const pages = (count: number) => range(count).map((at) => cached(name("p", at), { value }));
const STORED = { kind: "stored" };

function shardWith(limit: "budget" | "quota", settings: NamespaceSettings = {}): CollectedShard {
  const quotaBytesPerShard = limit === "quota" ? LIMIT_BYTES : undefined;
  const namespaces = new Map([["", { ...settings, quotaBytesPerShard }]]);
  return new CollectedShard({ storageBytesMax: limit === "budget" ? LIMIT_BYTES : 1e9, namespaces });
}

/** Writes, and repeats a refused write after the collector has done what it can. */
function retried(shard: CollectedShard, mutation: KeyMutation) {
  const first = shard.write(mutation);
  shard.settle();
  return "status" in first ? shard.write(mutation) : first;
}

describe.each(["budget", "quota"] as const)("a full %s", (limit) => {
  test.each([
    [undefined, { orders: 60, hasPages: true, evicts: true }],
    [false, { orders: 60, hasPages: true, evicts: false }],
  ])("with evict %s keeps the values that were not written as evictable", (evict, expected) => {
    const shard = shardWith(limit, { evict });
    shard.apply(...orders(60), ...pages(60));
    shard.settle();
    expect({
      orders: orders(60).filter(({ key }) => shard.has(key)).length,
      hasPages: pages(60).some(({ key }) => shard.has(key)),
      evicts: shard.counters.rows_evicted > 0,
    }).toEqual(expected);
  });

  test("with evict true evicts any value", () => {
    const shard = shardWith(limit, { evict: true });
    shard.apply(...orders(120));
    shard.settle();
    expect(shard.store.usage.keys).toBe(96);
  });

  test("takes kept writes at once while evictable ones wait, and then gives them all its space", () => {
    const shard = shardWith(limit);
    shard.apply(...pages(100));
    expect(shard.write(cached("late", { value }))).toMatchObject({ status: "overloaded" });
    for (const order of orders(100)) expect(shard.write(order)).toMatchObject(STORED);
    expect(shard.write(put("last", { value }))).toMatchObject({ status: "full" });
    shard.settle();
    expect(shard.store.usage).toMatchObject({ keys: 100, bytes: LIMIT_BYTES });
  });

  test("of almost only kept data does not search its rows for each fill", () => {
    const shard = shardWith(limit);
    shard.apply(...orders(98), put("rest", { value: new Uint8Array(300) }));
    shard.checkpoint();
    shard.settle();
    const { headReads } = shard.table;
    for (const at of range(4)) expect(retried(shard, cached(name("p", at)))).toMatchObject(STORED);
    expect([shard.table.headReads, shard.counters.rows_evicted]).toEqual([headReads, 0]);
    for (const at of range(40)) expect(retried(shard, cached(name("q", at)))).toMatchObject(STORED);
  });

  test("takes writes again as soon as its values have expired, also after it has said that it is full", () => {
    const shard = shardWith(limit);
    shard.apply(...orders(100, { ttlMs: 60_000 }));
    expect(retried(shard, put("next", { value }))).toMatchObject({ status: "full" });
    shard.settle();
    shard.nowMs += 60_000;
    expect(shard.write(put("next", { value }))).toEqual({ status: "overloaded", retryAfterMs: COLLECTION_WAIT_MS });
    expect(retried(shard, put("next", { value }))).toMatchObject(STORED);
  });

  test("finds a value that a touch has made expire since the last refusal", () => {
    const shard = shardWith(limit);
    shard.apply(...orders(100, { ttlMs: 3_600_000 }));
    retried(shard, put("next", { value }));
    shard.write({ kind: "touch", slot: slotOf("o000"), key: "o000", ttlMs: 1_000 });
    shard.nowMs += 5_000;
    expect(retried(shard, put("next", { value }))).toMatchObject(STORED);
  });

  test("gives the final answer at once while nothing can have expired", () => {
    const shard = shardWith(limit);
    shard.apply(...orders(100, { ttlMs: 3_600_000 }));
    retried(shard, put("next", { value }));
    shard.nowMs += 600_000;
    expect(shard.write(put("next", { value }))).toMatchObject({ status: "full" });
  });

  test("takes the space of replaced values for a write, the oldest first and no more than it needs", () => {
    const shard = shardWith(limit);
    const uploads = ["u1", "u2", "u3"];
    for (const upload of uploads) {
      shard.apply({ kind: "stage", slot: slotOf("big"), key: "big", upload, part: 0, value: new Uint8Array(33_000) });
      shard.apply(put("big", { value: new Uint8Array(0), parts: { upload, count: 1, bytes: 33_000 } }));
    }
    const stored = () => uploads.filter((upload) => shard.has(partKey("big", upload, 0)));
    shard.settle();
    expect(retried(shard, put("huge", { value: new Uint8Array(70_000) }))).toMatchObject({ status: "full" });
    expect(stored()).toEqual(uploads);
    expect(retried(shard, put("next", { value }))).toMatchObject(STORED);
    expect(stored()).toEqual(["u2", "u3"]);
  });

  test("gives the final answer to a client that it has sent away, although other writes go on", () => {
    const shard = shardWith(limit);
    const purge = { kind: "purge", scope: { kind: "tag", namespace: "", tag: "other" }, isSoft: false } as const;
    shard.apply(...orders(100, { ttlMs: 3_600_000 }), purge);
    expect(shard.write(put("next", { value }))).toMatchObject({ status: "overloaded" });
    shard.settle();
    shard.apply(purge);
    shard.nowMs += 1.5 * COLLECTION_WAIT_MS;
    expect(shard.write(put("next", { value }))).toMatchObject({ status: "full" });
  });

  describe("and an end user", () => {
    const asUser = <M extends KeyMutation>(mutation: M): M => ({ ...mutation, isEndUser: true });
    const REFUSED = { status: "full", reason: expect.stringContaining("the share of end users") };
    const lock = (at: number) => put(systemKey("lock", "", name("l", at)), { value });

    test("who is refused at four fifths, before the application", () => {
      const shard = shardWith(limit);
      for (const order of orders(80)) expect(shard.write(asUser(order))).toMatchObject(STORED);
      expect(shard.write(asUser(put("next")))).toMatchObject(REFUSED);
      expect(shard.write(put("next"))).toMatchObject(STORED);
    });

    test("who can still replace, load and lock, but not keep a loaded value", () => {
      const shard = shardWith(limit);
      shard.apply(...orders(85));
      for (const write of [...orders(1), cached("page"), lock(0)])
        expect(shard.write(asUser(write))).toMatchObject(STORED);
      const page = { slot: slotOf("page"), key: "page" };
      const append = { kind: "append", ...page, value: new Uint8Array(0), contentType: "" } as const;
      for (const write of [put("page"), append]) expect(shard.write(asUser(write))).toMatchObject(REFUSED);
    });

    test("whose locks cannot use up the application's reserve", () => {
      const shard = shardWith(limit);
      shard.apply(...orders(80));
      expect(range(20).map((at) => shard.write(asUser(lock(at))))[19]).toMatchObject(REFUSED);
      expect(shard.store.usage.bytes).toBeLessThan(0.87 * LIMIT_BYTES);
    });

    test("race: whose writes in flight count", () => {
      const shard = shardWith(limit);
      const admitted = orders(100).filter((order) => {
        const answer = shard.admission.admit(asUser(order));
        return answer.status === "admitted" && shard.admission.reserve(answer.mutation);
      });
      expect(admitted).toHaveLength(80);
    });

    test.each(["are stored", "are in flight"])("race: whose appends make values kept that %s", (state) => {
      const shard = shardWith(limit);
      const admit = (write: KeyMutation) => {
        const answer = shard.admission.admit(asUser(write));
        return answer.status === "admitted" && shard.admission.reserve(answer.mutation);
      };
      if (state === "are stored") shard.apply(...pages(95));
      else expect(pages(95).every(admit)).toBe(true);
      const empty = { kind: "append", value: new Uint8Array(0), contentType: "" } as const;
      expect(pages(95).filter(({ slot, key }) => admit({ ...empty, slot, key }))).toHaveLength(80);
    });

    test("who is not refused for a full cache", () => {
      const shard = shardWith(limit);
      shard.apply(...pages(97));
      expect(shard.write(asUser(put("mine", { value })))).toMatchObject(STORED);
    });
  });
});

test("kept writes overdraw the budget only by a limited amount while eviction is behind", () => {
  const large = new Uint8Array(1024 * 1024 - 100);
  const shard = new CollectedShard({ storageBytesMax: 2 * OVERDRAFT_BYTES, namespaces: new Map() });
  shard.apply(...range(16).map((at) => cached(name("p", at), { value: large })));
  const answers = range(10).map((at) => shard.write(put(name("o", at), { value: large })));
  expect(answers.map((answer) => ("status" in answer ? answer.status : answer.kind))).toEqual([
    ...Array(8).fill("stored"),
    ...Array(2).fill("overloaded"),
  ]);
});

test.each([
  { volumeShare: 0, orders: 10, pages: 0, isRefused: false },
  { volumeShare: 0.85, orders: 10, pages: 0, isRefused: true },
  { volumeShare: 0.85, orders: 5, pages: 5, isRefused: false },
])(
  "with $volumeShare of the volume in $orders orders and $pages pages, an end user is refused: $isRefused",
  (given) => {
    const shard = new CollectedShard();
    shard.volumeShare = given.volumeShare;
    shard.apply(...orders(given.orders), ...pages(given.pages));
    const refusal = { status: "full", reason: expect.stringContaining("enlarge the volume") };
    expect(shard.write(put("mine", { isEndUser: true }))).toMatchObject(given.isRefused ? refusal : STORED);
    expect(shard.write(put("theirs"))).toMatchObject(STORED);
    // Follows the advice, and doubles the volume.
    shard.volumeShare /= 2;
    expect(shard.write(put("mine again", { isEndUser: true }))).toMatchObject(STORED);
  },
);

test("the last quarter of the volume is for kept data, and evictable values make room", () => {
  const shard = new CollectedShard();
  const large = new Uint8Array(600_000);
  shard.apply(...range(10).map((at) => cached(name("p", at), { value: large })));
  shard.volumeShare = 0.75;
  expect(shard.write(cached("page"))).toMatchObject({ status: "full" });
  expect(shard.write(put("order"))).toMatchObject(STORED);
  expect(shard.admission.space.needsCleanUp()).toBe(true);
  shard.admission.space.cleanedUp(shard.store.usage.bytes);
  shard.settle();
  expect([shard.counters.rows_evicted > 0, shard.has("order")]).toEqual([true, true]);
  shard.volumeShare = 0.7;
  expect([shard.admission.space.needsCleanUp(), shard.write(cached("page"))]).toMatchObject([false, STORED]);
});

test("an end user's writes to an anonymous namespace go on in a shard that is nearly full of kept data", () => {
  const shard = shardWith("budget");
  shard.apply(...orders(90));
  expect(shard.write(put(storedKey("anon", "cart"), { isEndUser: true }))).toMatchObject(STORED);
});

test("a write into a shard with space reads no row before it is applied", () => {
  const shard = new CollectedShard();
  const peeked: string[] = [];
  shard.store.peek = (_, key) => void peeked.push(key);
  for (const write of [put("a"), put("b", { isEndUser: true }), cached("c")]) {
    expect(shard.admission.admit(write).status).toBe("admitted");
    shard.admission.reserve(write)();
  }
  expect(peeked).toEqual([]);
});

test("a lock cannot be evictable", () => {
  expect(mutationProblem(cached(systemKey("lock", "", "job")))).toMatch(/^isEvictable/);
});

const FREE = { shardsOnPlan: 5, storageBytesMax: FREE_STORAGE_BYTES_MAX };

test.each([
  ["the paid plan", {}, {}, ["HALO_SHARDS", "HALO_STORAGE_BYTES_MAX"]],
  ["the largest cluster", { storageBytesMax: STORAGE_BYTES_LIMIT }, { shards: 256 }, []],
  ["the free plan", FREE, { shards: 5 }, ["HALO_PLAN"]],
  ["the free plan, below its limit", FREE, {}, ["HALO_SHARDS", "HALO_PLAN"]],
  ["a lowered budget on the free plan", { shardsOnPlan: 5 }, {}, ["HALO_SHARDS", "HALO_STORAGE_BYTES_MAX"]],
  ["the same in a full account", { shardsOnPlan: 5 }, { shards: 5 }, ["HALO_PLAN", "HALO_STORAGE_BYTES_MAX"]],
  ["one large hash tag", {}, { isDivisible: false, shards: 2 }, ["hash tags", "HALO_STORAGE_BYTES_MAX"]],
  ["the same in one shard", {}, { isDivisible: false }, ["hash tags", "HALO_SHARDS", "HALO_STORAGE_BYTES_MAX"]],
  ["the same on a plan for one shard", { ...FREE, shardsOnPlan: 1 }, { isDivisible: false }, ["HALO_PLAN"]],
  [
    "slots that are not counted",
    {},
    { isDivisible: undefined },
    ["HALO_SHARDS", "hash tags", "HALO_STORAGE_BYTES_MAX"],
  ],
  ["the container", {}, { hasVolume: true }, ["HALO_SHARDS", "HALO_STORAGE_BYTES_MAX", "volume"]],
])("the cure for %s names only what helps", (_, options, shape, expected) => {
  const cure = budgetCure(
    { storageBytesMax: LIMIT_BYTES, namespaces: new Map(), ...options },
    { shards: 1, isDivisible: true, hasVolume: false, ...shape },
  );
  expect(cure.match(/HALO_(?!NAMESPACES)\w+|hash tags|volume/g) ?? []).toEqual(expected);
});

test.for([
  ["budget", { storageBytesMax: 400_000, namespaces: new Map() }],
  ["quota", { storageBytesMax: 1e9, namespaces: new Map([["", { quotaBytesPerShard: 400_000 }]]) }],
] as const)("kept data that takes over a %s evicts the cache in few passes", ([, storage]) => {
  const shard = new CollectedShard(storage);
  shard.apply(...range(1_000).map((at) => cached(`page ${at}`)));
  shard.apply(put("order", { value: new Uint8Array(399_000) }));
  shard.checkpoint();
  const reports = new Set();
  for (let turns = 0; turns < 1_000 && shard.store.usage.bytes > 400_000; turns++, shard.commit()) {
    shard.turn();
    reports.add(shard.passes.report);
  }
  expect(shard.store.usage.bytes).toBeLessThanOrEqual(400_000);
  expect(reports.size).toBeLessThan(5);
});
