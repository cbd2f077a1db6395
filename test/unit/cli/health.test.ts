// What `status` and `doctor` say without --verbose.

import { expect, test } from "vitest";
import { summaryOf } from "../../../cli/commands/status.ts";
import { fail, inHome, pass, withoutInternals } from "../../../cli/doctor/check.ts";
import type { ClusterView, ReplicaView, ShardView } from "../../../worker/admin/admin-schemas.ts";
import { clusterView, replicaView, shardView } from "./view.ts";

type Change = Partial<ReplicaView>;
const SILENT: Change = { health: "suspect", error: "refused", role: null };
const IDLE: Change = { role: "follower", quiesced: true, lag: null };
const DAMAGED: Change = { health: "faulty", fault: "damaged", damagedSlots: [7] };
const DEGRADED = "degraded, but all keys are available";

function shardWith(changes: readonly Change[], more: Partial<ShardView> = {}): ShardView {
  return shardView({ replicas: changes.map((change, replica) => replicaView({ replica, ...change })), ...more });
}

/** A cluster of two shards, of which the second is healthy. */
function viewWith(changes: readonly Change[], more: Partial<ShardView> = {}): ClusterView {
  return clusterView({ shards: [shardWith(changes, more), shardView({ shard: 1 })] });
}

const linesOf = (view: ClusterView, name: string) => summaryOf(view).flatMap(([of, text]) => (of === name ? text : []));

test("an idle cluster is healthy", () => {
  expect(summaryOf(viewWith([IDLE, IDLE, IDLE]))).toEqual([
    ["health", "healthy"],
    ["data", "4 keys, 396 B"],
    ["replicas", "6 of 6 reachable"],
    ["cluster", "halo, version 0.1.0"],
  ]);
});

const standby = { name: "standby", region: "eeur", behindMs: 600_000, behindMsMax: 60_000 };
const move = { from: 0, to: 1, epoch: 1, slots: 1 };
const moves = { pending: [move], cancelled: [], waiting: [{ slot: 7, from: 0, to: 1, reason: "damaged" }] };
const underReplicated = [{ shard: 0, missing: [replicaView({ replica: 2 }).name] }];

test.each<[string, string, ClusterView]>([
  [DEGRADED, "1 replica does not answer", { ...viewWith([{}, {}, SILENT]), underReplicated }],
  [DEGRADED, "1 replica is faulty (has damaged blocks)", viewWith([{}, {}, DAMAGED])],
  [DEGRADED, "1 replica has not caught up yet", clusterView({ underReplicated })],
  [DEGRADED, "2 replicas have not caught up yet", viewWith([{}, { lag: 1_001 }, { lag: 1_001 }])],
  [DEGRADED, "the standby copy in eeur is 10m behind", viewWith([{}], { standby })],
  [DEGRADED, "the results of the last health check cannot be read", clusterView({ decisions: undefined })],
  [DEGRADED, "some keys cannot move", clusterView({ moves })],
  [DEGRADED, "3 replicas do not answer", viewWith([SILENT, SILENT, SILENT], { slots: 0 })],
  ["failing", "writes and strong reads of some keys fail", viewWith([{}, SILENT, SILENT])],
  ["failing", "writes and strong reads of all keys fail", clusterView({ shards: [shardWith([SILENT])] })],
  ["failing", "requests may fail", viewWith([DAMAGED])],
  ["failing", "requests may fail", viewWith([{}, {}, {}], { cannotCommit: "no majority" })],
  ["failing", "writes to some keys wait", viewWith([{ role: "candidate" }, {}, {}])],
  ["failing", "the replicas disagree", clusterView({ ownership: { unowned: [7], conflicting: [] } })],
])("%s: %s", (health, problem, view) => {
  expect(linesOf(view, "health")).toEqual([health]);
  expect(linesOf(view, "problem")[0]).toContain(problem);
  expect(linesOf(view, "next")).toEqual([expect.stringContaining("npx halo-cache doctor")]);
  expect(summaryOf(view).join("\n")).not.toMatch(/term|epoch|slot|shard|\?/);
});

test("keys that no replica reports do not look lost", () => {
  const silent = shardWith([SILENT], { keys: 0, bytes: 0 });
  expect(linesOf(clusterView({ shards: [silent] }), "data")).toEqual(["unknown"]);
  expect(linesOf(clusterView({ shards: [silent, shardView({ shard: 1 })] }), "data")).toEqual([
    "2 keys, 198 B, not counting unreachable keys",
  ]);
});

test("doctor sums up the internal checks that pass in each home, and keeps those that do not", () => {
  const [version, leaders] = [pass("version", "0.1.0"), fail("leaders", "no leader", "retry")];
  const topology = pass("topology", "epoch 0");
  expect(withoutInternals([version, topology, leaders, pass("moves", "no slots"), inHome(topology, "oc")])).toEqual([
    version,
    leaders,
    pass("internals", "2 checks passed; --verbose lists them"),
    inHome(pass("internals", "1 check passed; --verbose lists them"), "oc"),
  ]);
});
