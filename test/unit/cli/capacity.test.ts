// When `status`, `doctor` and the console warn that writes are about to be refused for lack of space.

import { expect, test } from "vitest";
import { checkCapacity } from "../../../cli/doctor/capacity.ts";
import { END_USER_SHARE, KEPT_WARN_SHARE } from "../../../common/keys/budget.ts";
import { capacityOf } from "../../../durable/shard/telemetry/capacity.ts";
import type { Capacity, Refusing } from "../../../durable/wire/status.ts";
import { THRESHOLDS } from "../../../routing/autopilot/thresholds.ts";
import type { ReplicaView, ShardView } from "../../../worker/admin/admin-schemas.ts";
import { verdictOf } from "../../../worker/admin/verdict.ts";
import { clusterView, replicaView, shardView } from "./view.ts";

const FULL_CACHE: Capacity = { usedBytes: 980, keptBytes: 0, budgetBytes: 1_000, cure: "add room" };

/** A cluster whose first shard is nearly empty. */
const viewWith = (second: Partial<ShardView>) =>
  clusterView({ shards: [shardView(), shardView({ shard: 1, ...second })] });
const holding = (changed: Partial<Capacity>) => viewWith({ capacity: { ...FULL_CACHE, ...changed } });
const refusing = (limit: Omit<Refusing, "isCertain"> & Partial<Refusing>) =>
  holding({ keptBytes: 990, refusing: { isCertain: true, ...limit } });
const withReplica = (changed: Partial<ReplicaView>) =>
  viewWith({ replicas: [replicaView(), replicaView({ replica: 1 }), replicaView({ replica: 2, ...changed })] });

test("the warning comes after growth starts, and before end users are refused", () => {
  expect(KEPT_WARN_SHARE).toBeGreaterThan(THRESHOLDS.growStorageShare);
  expect(KEPT_WARN_SHARE).toBeLessThan(END_USER_SHARE);
});

test.each([
  ["a full cache", holding({})],
  ["kept data just below the share", holding({ keptBytes: 749, fullestQuota: { namespace: "a", keptShare: 0.749 } })],
  ["an account just below the share", clusterView({ accountStorage: { usedBytes: 3.74e9, limitBytes: 5e9 } })],
  ["a shard that has given away its slots", viewWith({ slots: 0, capacity: { ...FULL_CACHE, keptBytes: 980 } })],
])("%s is healthy", (_, view) => {
  expect(verdictOf(view).state).toBe("healthy");
  expect(checkCapacity(view)).toMatchObject([{ verdict: "pass", text: expect.stringContaining("kept data fills") }]);
});

test.each([
  ["fills 75 % of the storage", "add room", holding({ keptBytes: 750 })],
  ['75 % of the quota of "a"', "quotaBytesPerShard", holding({ fullestQuota: { namespace: "a", keptShare: 0.75 } })],
  ["the default namespace's quota", "quotaBytesPerShard", holding({ fullestQuota: { namespace: "", keptShare: 1 } })],
  ["85 % of the container's volume", "enlarge the volume", holding({ keptVolumeShare: 0.85 })],
  ["volume is nearly full", "enlarge the volume", withReplica({ volumeLow: true, databaseFull: true })],
  ["the account has used up", "Workers Paid", withReplica({ databaseFull: true, accountFull: true })],
  [
    "fill 75 % of the free plan's",
    "Workers Paid",
    clusterView({ accountStorage: { usedBytes: 3.75e9, limitBytes: 5e9 } }),
  ],
  ["80 % of this home's part", "Workers Paid", clusterView({ accountStorage: { usedBytes: 2e9, limitBytes: 2.5e9 } })],
  [
    "fills at most 80 % of the storage",
    "add room",
    viewWith({ capacity: { ...FULL_CACHE, keptBytes: 800 }, isUpperBound: true }),
  ],
  ["writes are being refused, because the storage", "add room", refusing({ limit: "budget" })],
  [
    "writes may be refused, because the storage is full unless",
    "add room",
    refusing({ limit: "budget", isCertain: false }),
  ],
  ["writes of end users are being refused", "add room", refusing({ limit: "budget", isEndUsers: true })],
  [
    'refused, because the quota of "a"',
    "quotaBytesPerShard",
    holding({ refusing: { limit: "quota", namespace: "a", isCertain: true } }),
  ],
  [
    "locks and rate limits",
    "wait until they expire",
    holding({ refusing: { limit: "pinned", namespace: "a", isCertain: true } }),
  ],
  ["database is full", "free storage", withReplica({ databaseFull: true })],
])("the verdict and `doctor` both say: %s", (text, advice, view) => {
  const problem = { text: expect.stringContaining(text), advice: expect.stringContaining(advice) };
  expect(verdictOf(view)).toMatchObject({ state: "degraded", problems: [problem] });
  expect(checkCapacity(view)).toMatchObject([{ verdict: "warn", ...problem }]);
});

test("`doctor` names each limit that is near, with its shard and its own advice", () => {
  const checks = checkCapacity(holding({ keptBytes: 800, fullestQuota: { namespace: "a", keptShare: 0.9 } }));
  expect(checks).toMatchObject([
    { text: expect.stringMatching(/^in shard 1, .* 80 % of the storage/), advice: "add room" },
    { text: expect.stringMatching(/^in shard 1, .* 90 % of the quota/), advice: expect.stringContaining("quota") },
  ]);
});

test.each([
  [1, "wait until the resize"],
  [0, "add room"],
])("while shard %i gives slots away, the advice for a full shard 1 is: %s", (from, advice) => {
  const moves = { pending: [{ from, to: 2, epoch: 1, slots: 8 }], cancelled: [] };
  expect(checkCapacity({ ...holding({ keptBytes: 800 }), moves })).toMatchObject([
    { advice: expect.stringContaining(advice) },
  ]);
});

test("a refusal comes before a warning, and names the shard that certainly refuses", () => {
  const full = (isCertain: boolean): Capacity => ({
    ...FULL_CACHE,
    keptBytes: 800,
    refusing: { limit: "quota", namespace: "a", isCertain },
  });
  const shards = [shardView({ capacity: full(false) }), shardView({ shard: 1, capacity: full(true) })];
  expect(checkCapacity(clusterView({ shards }))).toMatchObject([
    { text: expect.stringMatching(/^in shard 1, writes are being refused/) },
    { text: expect.stringContaining("80 % of the storage") },
  ]);
});

test("a faulty replica's full database is reported once", () => {
  const { problems } = verdictOf(withReplica({ health: "faulty", fault: "full", databaseFull: true }));
  expect(problems).toMatchObject([{ text: expect.stringContaining("is faulty") }]);
});

test("`doctor` does not pass a cluster whose shards have reported nothing", () => {
  expect(checkCapacity(clusterView({ shards: [shardView({ capacity: undefined })] }))).toMatchObject([
    { verdict: "skip" },
  ]);
});

test("a replica counts only the kept part of its rows towards the volume", () => {
  const shareOf = (keptBytes: number, bytes: number, volumeShare: number | undefined) => {
    const namespaces = [{ namespace: "", keys: 1, bytes, quotaShare: 0, keptQuotaShare: 0 }];
    return capacityOf({ ...FULL_CACHE, keptBytes, namespaces }, volumeShare).keptVolumeShare;
  };
  expect([shareOf(0, 800, 0.9), shareOf(400, 800, 0.9), shareOf(800, 800, 0.9)]).toEqual([0, 0.45, 0.9]);
  // Locks need more of the budget than their size, but not more of the volume.
  expect(shareOf(800, 200, 0.9)).toBe(0.9);
  expect([shareOf(0, 0, 0.9), shareOf(800, 800, undefined)]).toEqual([0, undefined]);
});

test("a replica reports its fullest quota, but never that of an anonymous namespace", () => {
  const fullestOf = (shares: Record<string, number>) => {
    const sizes = { keys: 1, bytes: 1, quotaShare: 1 };
    const namespaces = Object.entries(shares).map(([namespace, keptQuotaShare]) => ({
      ...sizes,
      namespace,
      keptQuotaShare,
    }));
    return capacityOf({ ...FULL_CACHE, namespaces }, undefined).fullestQuota;
  };
  expect(fullestOf({ a: 0.2, "anon.limits": 1, b: 0.6, c: 0.4 })).toEqual({ namespace: "b", keptShare: 0.6 });
  expect(fullestOf({ anon: 1, cache: 0 })).toBeUndefined();
});
