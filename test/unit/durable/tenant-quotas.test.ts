// A leader keeps the quotas of 1,500 tenants under one pattern, and its work for a write does not grow with their number.

import { afterEach, describe, expect, test, vi } from "vitest";
import { NAMESPACE_OUTCOME_BYTES_MIN, STORAGE_BYTES_MAX_DEFAULT } from "../../../common/keys/budget.ts";
import { storedKey } from "../../../common/keys/keyspace.ts";
import { NAMESPACES_MAX } from "../../../common/keys/limits.ts";
import { KeptData } from "../../../durable/shard/admission/kept-data.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { NamespaceSettings } from "../../../settings/namespace-settings.ts";
import { CollectedShard, cached, put, range } from "./collected-shard.ts";

const QUOTA_BYTES = 20_000;
const RECORD = { group: 0, fingerprint: "", outcome: { kind: "stored", version: 1, created: true } } as const;
const keyOf = (tenant: number, key: number | string = "k") => storedKey(`t-${tenant}`, `${key}`);
const remove = (key: string): Mutation => ({ kind: "delete", slot: slotOf(key), key });

afterEach(() => void vi.restoreAllMocks());

/** Each tenant has a kept value. No write has passed this leader's admission, as after hibernation or a slot move. */
function shardOf(tenants: number, storageBytesMax = STORAGE_BYTES_MAX_DEFAULT) {
  const namespaces = new Map<string, NamespaceSettings>([["t-*", { quotaBytesPerShard: QUOTA_BYTES }]]);
  const shard = new CollectedShard({ storageBytesMax, namespaces });
  shard.apply(...range(tenants).map((tenant) => put(keyOf(tenant))));
  /** Counts the lookups of rules, and the visits of namespaces' counters. */
  const workOf = (action: () => void): number => {
    const { usage } = shard.store;
    const single = [vi.spyOn(namespaces, "get"), vi.spyOn(usage, "of")];
    const whole = [vi.spyOn(usage, "sumOf"), vi.spyOn(usage, "all"), vi.spyOn(usage, "names")];
    action();
    const calls = (spies: readonly { mock: { calls: unknown[] } }[]) => spies.flatMap(({ mock }) => mock.calls).length;
    const work = calls(single) + calls(whole) * usage.namespaces;
    vi.restoreAllMocks();
    return work;
  };
  return { shard, namespaces, workOf };
}

/** `CollectedShard.settle` notices a running pass only by its reads of the checkpoint. */
function settle(shard: CollectedShard): void {
  shard.checkpoint();
  shard.settle();
}

function fill(shard: CollectedShard, tenant: number): void {
  for (let at = 0; !("status" in shard.write(put(keyOf(tenant, at)))); at++);
}

describe("a leader evicts for a quota without having admitted a write", () => {
  test.for(["before its first turn", "later"])("if the rows have arrived %s", (when) => {
    const { shard } = shardOf(1_500);
    if (when === "later") settle(shard);
    shard.apply(...range(400).map((at) => cached(keyOf(7, at))), ...range(50).map((at) => cached(keyOf(8, at))));
    settle(shard);
    expect(shard.store.usage.of("t-7").bytes).toSatisfy((bytes) => bytes > QUOTA_BYTES / 2 && bytes <= QUOTA_BYTES);
    expect([shard.has(keyOf(7)), shard.store.usage.of("t-8").keys]).toEqual([true, 51]);
    expect(shard.evictionReports).toEqual(["t-7"]);
  });

  test("if more namespaces have come and gone than it remembers", () => {
    const { shard, namespaces } = shardOf(10);
    expect(shard.admission.kept.bytes).toBe(shard.store.usage.bytes);
    settle(shard);
    shard.apply(remove(keyOf(1)), ...range(400).map((at) => cached(keyOf(7, at))));
    shard.apply(...range(NAMESPACES_MAX).flatMap((at) => [put(keyOf(100 + at)), remove(keyOf(100 + at))]));
    settle(shard);
    expect(shard.store.usage.of("t-7").bytes).toBeLessThanOrEqual(QUOTA_BYTES);
    expect(shard.admission.kept.bytes).toBe(new KeptData(shard.store, namespaces).bytes);
  });

  test("of all tenants at once", () => {
    const { shard } = shardOf(1_500);
    const value = new Uint8Array(QUOTA_BYTES / 3);
    shard.apply(...range(4).flatMap((at) => range(1_500).map((tenant) => cached(keyOf(tenant, at), { value }))));
    settle(shard);
    expect(shard.store.usage.all().filter(({ bytes, keys }) => bytes > QUOTA_BYTES || keys < 2)).toEqual([]);
  });
});

describe("a replica that has installed a snapshot", () => {
  /** The replica has read its counters before the snapshot, which brings rows that it has not applied. */
  function restored(storageBytesMax?: number) {
    const { shard } = shardOf(10, storageBytesMax);
    settle(shard);
    expect(shard.admission.kept.bytes).toBe(shard.store.usage.bytes);
    const other = shard.store.fork();
    other.apply({ stampMs: shard.nowMs, mutations: [remove(keyOf(1)), ...range(50).map((at) => put(keyOf(2, at)))] });
    shard.table.write(other.checkpointDelta());
    shard.store.restore(other.state);
    return shard;
  }

  test("counts the snapshot's kept data, and refuses what exceeds the budget", () => {
    const shard = restored(100_000);
    expect(shard.admission.kept.bytes).toBe(shard.store.usage.bytes);
    for (const at of range(200)) shard.write(put(`${at}`, { value: new Uint8Array(1_000) }));
    expect(shard.store.usage.bytes).toSatisfy((bytes) => bytes > 90_000 && bytes <= 100_000);
  });

  test("evicts for a quota", () => {
    const shard = restored();
    settle(shard);
    shard.apply(...range(400).map((at) => cached(keyOf(7, at))));
    settle(shard);
    expect(shard.store.usage.of("t-7").bytes).toBeLessThanOrEqual(QUOTA_BYTES);
  });
});

test("the proxy gives way to a tenant, although its own counters do not change", () => {
  const namespaces = new Map<string, NamespaceSettings>([["proxy", { evict: true, spareBytesMax: 100_000 }]]);
  const shard = new CollectedShard({ storageBytesMax: 200_000, namespaces });
  shard.apply(...range(400).map((at) => cached(storedKey("proxy", `${at}`))));
  settle(shard);
  expect(shard.evictionReports).toEqual([]);
  shard.apply(put(keyOf(1), { value: new Uint8Array(115_000) }));
  settle(shard);
  expect(shard.evictionReports).toEqual(["proxy"]);
});

test("a tenant's idempotency records keep to its share, although they change none of its rows", () => {
  const { shard } = shardOf(10);
  settle(shard);
  const key = keyOf(100, "k".repeat(500));
  const { outcomeQueues } = shard.store;
  for (let at = 0; at < 5_000; at++)
    outcomeQueues.add({ ...RECORD, slot: slotOf(key), key, id: `${at}`, expiresMs: shard.nowMs + 3_600_000 });
  expect(outcomeQueues.bytesIn("t-100")).toBeGreaterThan(NAMESPACE_OUTCOME_BYTES_MIN);
  settle(shard);
  expect(shard.proposed).toContainEqual(expect.objectContaining({ kind: "forget_outcomes", namespace: "t-100" }));
  expect(outcomeQueues.bytesIn("t-100")).toBeLessThanOrEqual(NAMESPACE_OUTCOME_BYTES_MIN);
});

describe("the work with 1,500 tenants, against that with 15", () => {
  /** The work of ten writes and their turns, after a first write. */
  function workOfWrites({ shard, workOf }: ReturnType<typeof shardOf>, tenant: number, expected: object): number {
    const write = (at: number) => {
      expect(shard.write(put(keyOf(tenant, `new-${at}`)))).toMatchObject(expected);
      shard.turn();
      shard.commit();
    };
    write(10);
    settle(shard);
    return workOf(() => range(10).forEach(write));
  }

  test.for<[string, (tenants: number) => number]>([
    ["a write", (tenants) => workOfWrites(shardOf(tenants), 3, { kind: "stored" })],
    [
      "a refused write",
      (tenants) => {
        const made = shardOf(tenants);
        fill(made.shard, 3);
        return workOfWrites(made, 3, { status: "full" });
      },
    ],
    [
      "a write to a shard that is about to evict for its budget",
      (tenants) => {
        const made = shardOf(tenants, 1_000_000);
        const value = new Uint8Array(970_000 - made.shard.store.usage.bytes);
        made.shard.apply(cached("page", { value }));
        return workOfWrites(made, 3, { kind: "stored" });
      },
    ],
    [
      "a write while all others are full caches",
      (tenants) => {
        const made = shardOf(tenants);
        const value = new Uint8Array(0.96 * QUOTA_BYTES);
        made.shard.apply(...range(tenants - 1).map((at) => cached(keyOf(at + 1), { value })));
        expect(made.shard.store.usage.of("t-1").bytes).toBeGreaterThan(0.96 * QUOTA_BYTES);
        return workOfWrites(made, 0, { kind: "stored" });
      },
    ],
  ])("is the same for %s", ([, workWith]) => {
    expect(workWith(1_500)).toBe(workWith(15));
  });

  test("is at most a hundred times as much for a status, which names the full tenant", () => {
    const workWith = (tenants: number): number => {
      const { shard, workOf } = shardOf(tenants);
      shard.apply(...range(200).map((at) => put(keyOf(3, at))));
      return workOf(() => {
        shard.admission.storageUsage();
        expect(shard.admission.refusing(shard.store, false)).toMatchObject({ limit: "quota", namespace: "t-3" });
      });
    };
    expect(workWith(1_500)).toBeLessThanOrEqual(100 * workWith(15));
  });
});
