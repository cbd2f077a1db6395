// Which copies are overdue for erasure, by the health check's record and the voters' statuses.

import { expect, test } from "vitest";
import { checkErasure } from "../../../cli/doctor/erasure.ts";
import type { CompactionStatus, ShardCompaction } from "../../../durable/wire/compaction-protocol.ts";
import type { HealthCheckRecord, HealthView } from "../../../durable/wire/health-protocol.ts";
import type { ReplicaStatus } from "../../../durable/wire/protocol.ts";
import { buildTopology } from "../../../routing/topology/topology.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";
import { LIMIT_ADVICE } from "../../../worker/admin/limit-advice.ts";
import { erasureOf } from "../../../worker/admin/overdue.ts";
import { OVERDUE_REASONS } from "../../../worker/admin/overdue-reasons.ts";
import { clusterView, replicaView, shardView } from "../cli/view.ts";

const DAY_MS = 86_400_000;
const NOW_MS = 1_000 * DAY_MS;
const TOPOLOGY = buildTopology({ cluster: "test", replicas: 3, regions: ["weur"], shards: 1 });
const SHARDS = new TopologyView(TOPOLOGY).shards;
const VOTERS = SHARDS.flatMap(({ replicas }) => replicas.map(({ name }) => name));
const [FIRST = ""] = VOTERS;
const STANDBY = "halo:test:s0:r101:g1";
const NOTHING = { overdue: [], unknown: [] };

const daysAgo = (days: number) => NOW_MS - days * DAY_MS;
const POINT = { index: 9, atMs: daysAgo(13), sinceMs: daysAgo(20) };

function voter(compaction: Partial<CompactionStatus> = {}, changed: Partial<ReplicaStatus> = {}): ReplicaStatus {
  const whole = { lastTerm: 1, compactedIndex: 10, rewriteRows: 0, ...compaction };
  return { lastIndex: 10, compaction: whole, ...changed } as ReplicaStatus;
}

const all = (compaction: Partial<CompactionStatus> = {}) => VOTERS.map(() => voter(compaction));

/** A record whose shard has had a turn. Without `entry`, it has no `compaction`, like that of format-4.json.br. */
function checked(entry?: Partial<ShardCompaction>, changed: Partial<HealthCheckRecord> = {}): HealthView {
  const compaction = entry && { shards: [{ shard: 0, index: 0, pending: [], turnMs: 0, ...entry }], unwiped: [] };
  const healthCheck = { atMs: NOW_MS, unreachable: [], faulty: [], compaction, ...changed };
  return { started: { atMs: daysAgo(100) }, healthCheck: healthCheck as HealthCheckRecord };
}

function judge(voters: readonly (ReplicaStatus | undefined)[], health: HealthView) {
  const answers = new Map(voters.flatMap((status, at) => (status ? [[VOTERS[at] ?? "", status] as const] : [])));
  const statuses = SHARDS.map((shard) => ({ shard, answers }));
  return erasureOf({ topology: TOPOLOGY, statuses, health, nowMs: NOW_MS });
}

test.each([
  ["a new cluster", all({ garbageSinceMs: "unknown" }), { started: { atMs: daysAgo(1) } }],
  ["a shard that the record does not list", all({ garbageSinceMs: "unknown" }), checked()],
  ["an empty cluster without a health check", all(), { started: { atMs: daysAgo(100) } }],
  ["a cluster without removals since its last health check", all(), checked({}, { atMs: daysAgo(90) })],
  ["an expiry in the future", all({ garbageSinceMs: daysAgo(-300) }), checked({})],
  ["a removal at the deadline", all({ garbageSinceMs: daysAgo(14) }), checked({})],
  ["a new replica", [voter({ point: POINT }), voter({ point: POINT }), voter({ compactedIndex: 0 })], checked(POINT)],
  [
    "a voter that has finished since the last health check",
    all({ point: POINT }),
    checked({ index: 9, pending: [{ copy: FIRST, index: 9, sinceMs: daysAgo(20) }] }),
  ],
  [
    "a shard that has no standby",
    all({ point: POINT }),
    checked({ index: 9, pending: [{ copy: "standby", index: 9, sinceMs: daysAgo(20) }] }),
  ],
])("nothing is overdue in %s", (_, voters, health) => {
  expect(judge(voters, health)).toEqual(NOTHING);
});

test("a removal that the stopped health check has never seen makes all copies overdue", () => {
  const health = { ...checked({}, { atMs: daysAgo(30) }), standbys: [STANDBY] };
  const removedAt = daysAgo(14) - 1;
  expect(judge(all({ garbageSinceMs: removedAt }), health).overdue).toEqual([
    { shard: 0, removedAt, copies: [...VOTERS, "standby", "read replicas"], reasons: ["health_check"] },
  ]);
});

test("a health check that stops after a collection leaves the copies that have not finished", () => {
  const voters = [voter({ point: POINT, compactedIndex: 0 }), ...all({ point: POINT }).slice(1)];
  expect(judge(voters, { ...checked({}, { atMs: POINT.atMs }), standbys: [STANDBY] }).overdue).toMatchObject([
    { removedAt: POINT.sinceMs, copies: [FIRST, "standby", "read replicas"] },
  ]);
});

test.each([
  ["limit", voter({ obstacle: "limit" })],
  ["damage", voter({ obstacle: "damage" })],
  ["move", voter({ obstacle: "move" })],
  ["transaction", voter({ obstacle: "transaction" })],
  ["no_answer", undefined],
  ["standby", voter({}, { standby: { name: STANDBY, region: "enam", behindMs: DAY_MS, behindMsMax: 60_000 } })],
])("the reason %s is named", (reason, last) => {
  const voters = [...all({ garbageSinceMs: daysAgo(15) }).slice(1), last];
  expect(judge(voters, checked({})).overdue).toMatchObject([{ reasons: [reason] }]);
});

test.each([
  ["is silent", [voter()], "unreachable"],
  ["has quarantined its data", [voter(), voter({}, { lostIndex: 9 }), voter({}, { lostIndex: 9 })], "faulty"],
])("a shard whose majority %s is unknown, and overdue after 14 days", (_, voters, list) => {
  const since = (days: number) => checked({}, { [list]: [{ shard: 0, name: FIRST, sinceMs: daysAgo(days) }] });
  expect(judge(voters, since(1))).toEqual({ overdue: [], unknown: [0] });
  expect(judge(voters, since(15)).overdue).toMatchObject([{ removedAt: daysAgo(15) }]);
});

test.each([{ garbageSinceMs: "unknown" as const }, { point: POINT, compactedIndex: 0 }])(
  "after a recovery, %j is unknown until the health check has run",
  (compaction) => {
    expect(judge(all(compaction), {})).toEqual({ overdue: [], unknown: [0] });
  },
);

test("a silent former standby is overdue, although its shard is gone", () => {
  const compaction = { shards: [], unwiped: [{ shard: 7, name: STANDBY, sinceMs: daysAgo(15) }] };
  expect(judge(all(), { ...checked({}, { compaction }), standbys: [STANDBY] }).overdue).toEqual([
    { shard: 7, removedAt: daysAgo(15), copies: [STANDBY], reasons: ["no_answer"] },
  ]);
});

test("`doctor` does not pass a shard that is unknown", () => {
  const check = checkErasure(clusterView({ erasure: { overdue: [], unknown: [1] } }));
  expect(check).toMatchObject({ verdict: "skip", text: "not known for shard 1" });
});

test("`doctor` advises nothing that can lose data, and at a limit only to lift it", () => {
  const erasure = {
    overdue: [{ shard: 0, removedAt: 0, copies: [FIRST], reasons: [...OVERDUE_REASONS] }],
    unknown: [],
  };
  expect(checkErasure(clusterView({ erasure })).advice).not.toMatch(/restart|replace|recover|repair/);
  const shards = [shardView({ replicas: [replicaView({ error: "quota" })] })];
  expect(checkErasure(clusterView({ erasure, shards })).advice).toBe(LIMIT_ADVICE.quota);
});
