// Pushes the metrics of replicas by OTLP. The collector gets what the sweep has learned, without further calls to
// replicas.

import { describe, expect, test } from "vitest";
import type { ReplicaStatus } from "../../../../durable/wire/protocol.ts";
import { buildTopology } from "../../../../routing/topology/topology.ts";
import { type HealthCheckPorts, healthCheck } from "../../../../worker/health-check/health-check.ts";
import { METRICS } from "../../../../worker/telemetry/catalogue.ts";
import { FamilySet } from "../../../../worker/telemetry/families.ts";
import { addReplicas } from "../../../../worker/telemetry/replica-metrics.ts";
import { pushReplicas, SHARDS_PER_PUSH, StatusRecorder } from "../../../../worker/telemetry/replica-push.ts";
import { statusOf } from "../api/statuses.ts";

const NOW_MS = 1_700_000_000_000;
const STARTED_MS = NOW_MS - 5_000;

interface Pushed {
  readonly resourceMetrics: readonly {
    readonly resource: {
      readonly attributes: readonly { readonly key: string; readonly value: { stringValue: string } }[];
    };
    readonly scopeMetrics: readonly { readonly metrics: readonly Metric[] }[];
  }[];
}

interface Metric {
  readonly name: string;
  readonly sum?: { readonly isMonotonic: boolean; readonly dataPoints: readonly DataPoint[] };
  readonly gauge?: { readonly dataPoints: readonly DataPoint[] };
}

interface DataPoint {
  readonly attributes: readonly { readonly key: string; readonly value: { readonly stringValue: string } }[];
  readonly startTimeUnixNano: string;
  readonly asDouble: number;
}

/** `silent`: the number of the replica that does not answer, in every shard. */
function swept(shards: number, silent?: number) {
  const topology = buildTopology({
    cluster: "c",
    replicas: 3,
    regions: ["weur", "enam", "apac"],
    weights: Array.from({ length: shards }, () => 1),
  });
  const asked: string[] = [];
  const ports: HealthCheckPorts = {
    now: () => NOW_MS,
    topology: async () => topology,
    health: async () => ({}),
    record: async () => undefined,
    status: async (replica, options) => {
      if (options?.testsWrite !== true) asked.push(replica.name);
      if (replica.replica === silent) return undefined;
      return statusOf({ ...replica, shard: 0 }, { counters: { elections: 7 }, startedMs: STARTED_MS, nowMs: NOW_MS });
    },
    reaches: async () => false,
    replace: async () => undefined,
    wipe: async () => false,
    settleWiped: async () => undefined,
    wakeUp: async () => undefined,
  };
  const heard = new StatusRecorder(ports);
  return { heard, asked, done: healthCheck(heard.ports, { replaceAfterMs: 0 }) };
}

function collector(status = 200) {
  const pushes: { readonly url: string; readonly body: Pushed; readonly bytes: number }[] = [];
  const deps = {
    otlp: { url: "https://collector.example", headers: { "X-Key": "k" }, intervalMs: 60_000 },
    cluster: "c",
    version: "1",
    fetch: async (url: string, init: RequestInit) => {
      const bytes = init.body as Uint8Array;
      pushes.push({ url, body: JSON.parse(new TextDecoder().decode(bytes)), bytes: bytes.byteLength });
      return new Response(null, { status });
    },
  };
  return { deps, pushes, metrics: () => pushes.flatMap(({ body }) => body.resourceMetrics.flatMap(metricsOf)) };
}

function metricsOf({ scopeMetrics }: Pushed["resourceMetrics"][number]): readonly Metric[] {
  return scopeMetrics.flatMap(({ metrics }) => metrics);
}

function labelsOf({ attributes }: DataPoint): string {
  return attributes
    .map(({ key, value }) => `${key}=${value.stringValue}`)
    .sort()
    .join();
}

describe("a push of the replicas' metrics", () => {
  test("contains the status that each replica gave to the health check, and when its counters began", async () => {
    const { heard, asked, done } = swept(2);
    await done;
    const { deps, pushes, metrics } = collector();
    expect(await pushReplicas(deps, heard.reports, NOW_MS)).toBe(true);
    expect(asked).toHaveLength(6);
    expect(pushes.map(({ url }) => url)).toEqual(["https://collector.example/v1/metrics"]);
    const elections = metrics().find(({ name }) => name === "halo_replica_elections_total")?.sum;
    expect(elections?.isMonotonic).toBe(true);
    expect(elections?.dataPoints.map(labelsOf)).toEqual([
      "replica=0,shard=0",
      "replica=1,shard=0",
      "replica=2,shard=0",
      "replica=0,shard=1",
      "replica=1,shard=1",
      "replica=2,shard=1",
    ]);
    for (const { asDouble, startTimeUnixNano } of elections?.dataPoints ?? []) {
      expect([asDouble, startTimeUnixNano]).toEqual([7, `${STARTED_MS}000000`]);
    }
    const { attributes } = pushes[0]?.body.resourceMetrics[0]?.resource ?? { attributes: [] };
    expect(attributes.map(({ key, value }) => [key, value.stringValue])).toContainEqual([
      "service.name",
      "halo-replicas",
    ]);
  });

  test("reports a replica without an answer as down, without further metrics", async () => {
    const { heard, done } = swept(1, 1);
    await done;
    const { deps, metrics } = collector();
    await pushReplicas(deps, heard.reports, NOW_MS);
    const up = metrics().find(({ name }) => name === "halo_replica_up")?.gauge?.dataPoints ?? [];
    expect(up.map(({ asDouble }) => asDouble)).toEqual([1, 0, 1]);
    const terms = metrics().find(({ name }) => name === "halo_replica_term")?.gauge?.dataPoints ?? [];
    expect(terms.map(labelsOf)).toEqual(["replica=0,shard=0", "replica=2,shard=0"]);
  });

  test("is divided into small enough requests, with each shard in one of them", async () => {
    const { heard, done } = swept(SHARDS_PER_PUSH + 1);
    await done;
    const { deps, pushes, metrics } = collector();
    await pushReplicas(deps, heard.reports, NOW_MS);
    expect(pushes).toHaveLength(2);
    const points = metrics().flatMap(({ name, gauge }) =>
      name === "halo_replica_up" ? (gauge?.dataPoints ?? []) : [],
    );
    expect(new Set(points.map(labelsOf)).size).toBe(3 * (SHARDS_PER_PUSH + 1));
  });

  test("that the collector refuses returns false, and does not throw", async () => {
    const { heard, done } = swept(1);
    await done;
    expect(await pushReplicas(collector(503).deps, heard.reports, NOW_MS)).toBe(false);
    const { deps } = collector();
    const broken = { ...deps, fetch: () => Promise.reject(new Error("no way there")) };
    expect(await pushReplicas(broken, heard.reports, NOW_MS)).toBe(false);
  });
});

describe("the metrics of a shard's replicas", () => {
  function valuesOf(...statuses: Partial<ReplicaStatus>[]) {
    const set = new FamilySet();
    const address = { name: "r", shard: 0, generation: 1, region: "weur" } as const;
    const replicas = statuses.map((status, replica) => statusOf({ ...address, replica }, status));
    addReplicas(set, [{ shard: 0, replicas }]);
    return Object.fromEntries(set.families.map(({ name, points }) => [name, points.map(({ value }) => value)]));
  }

  test("measure lag from the highest commit index, and convert milliseconds to seconds", () => {
    const leader = { commitIndex: 12, appliedIndex: 12, leaseRemainingMs: 1_500, counters: { active_ms: 250 } };
    const follower = { commitIndex: 9, appliedIndex: 7, quiesced: true, startedMs: 1_000, nowMs: 4_000 };
    expect(valuesOf(leader, follower)).toMatchObject({
      halo_replica_lag_entries: [0, 5],
      halo_replica_lease_remaining_seconds: [1.5, 0],
      halo_replica_active_seconds_total: [0.25],
      halo_replica_uptime_seconds: [0, 3],
      halo_replica_quiesced: [0, 1],
    });
  });

  test("report each counter under its own metric", () => {
    const renamed: Record<string, string> = {
      shed: "requests_shed",
      slow_requests: "slow",
      slots_migrated_out: "slots_given",
      slots_migrated_in: "slots_taken",
    };
    const metrics = Object.keys(METRICS).filter((name) => /^halo_replica_(?!reads_|active_)\w+_total$/.test(name));
    const counterOf = (metric: string) => metric.slice("halo_replica_".length, -"_total".length);
    const counters = Object.fromEntries(metrics.map(counterOf).map((name, at) => [renamed[name] ?? name, at]));
    expect(metrics.length).toBeGreaterThan(20);
    expect(valuesOf({ counters })).toMatchObject(Object.fromEntries(metrics.map((name, at) => [name, [at]])));
  });

  test("have a help text, like all other metrics", () => {
    expect(Object.entries(METRICS).filter(([, { help }]) => help.length === 0)).toEqual([]);
  });
});
