// Pushes the metrics of replicas to a collector, by OTLP. It makes no calls to replicas: the health check already asks every
// replica for its status, without waking quiescent groups, and these statuses are pushed. A scrape of /metrics returns
// the same metrics at any time.

import type { OtlpConfig } from "../../common/telemetry/config.ts";
import { OtlpPush, type OtlpPushDeps } from "../../common/telemetry/otlp-push.ts";
import { createTimers } from "../../common/time/timers.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { TopologyView } from "../../routing/topology/topology-view.ts";
import type { HealthCheckPorts } from "../health-check/health-check.ts";
import { FamilySet } from "./families.ts";
import { otlpMetrics } from "./otlp-metrics.ts";
import { addReplicas, type ShardReport } from "./replica-metrics.ts";

/**
 * The most shards in one push. Even with the largest shards (80 replicas of up to 30 kB), a push then stays far below
 * its size limit.
 */
export const SHARDS_PER_PUSH = 16;

/** Wraps the ports of a health check, and keeps the statuses that it receives. */
export class StatusRecorder {
  readonly ports: HealthCheckPorts;
  #view: TopologyView | undefined;
  readonly #answers = new Map<string, ReplicaStatus | undefined>();

  constructor(ports: HealthCheckPorts) {
    this.ports = {
      ...ports,
      topology: async () => {
        const topology = await ports.topology();
        this.#view = new TopologyView(topology);
        return topology;
      },
      status: async (replica, options) => {
        const status = await ports.status(replica, options);
        // A replica whose write test fails has still answered.
        this.#answers.set(replica.name, status ?? this.#answers.get(replica.name));
        return status;
      },
    };
  }

  /** The statuses by shard. Shards that the health check did not ask are left out. */
  get reports(): readonly ShardReport[] {
    const asked = (this.#view?.shards ?? []).filter(({ replicas }) =>
      replicas.some(({ name }) => this.#answers.has(name)),
    );
    return asked.map(({ shard, replicas }) => ({
      shard,
      replicas: replicas.map(
        ({ name, replica, region }) => this.#answers.get(name) ?? { replica, region, error: "no answer" },
      ),
    }));
  }
}

export interface ReplicaPushDeps {
  readonly otlp: OtlpConfig;
  readonly cluster: string;
  readonly version: string;
  readonly fetch: OtlpPushDeps["fetch"];
}

/** Pushes the metrics. Returns whether the collector accepted everything. Never rejects. */
export async function pushReplicas(
  { otlp, cluster, version, fetch }: ReplicaPushDeps,
  reports: readonly ShardReport[],
  nowMs: number,
): Promise<boolean> {
  const resource = {
    "service.name": "halo-replicas",
    "service.namespace": cluster,
    "service.instance.id": cluster,
    "service.version": version,
  };
  let isOk = true;
  for (let at = 0; at < reports.length; at += SHARDS_PER_PUSH) {
    const push = new OtlpPush(otlp, {
      fetch,
      timers: createTimers(),
      payload: (signal) => {
        if (signal !== "metrics") return undefined;
        const set = new FamilySet();
        addReplicas(set, reports.slice(at, at + SHARDS_PER_PUSH));
        return otlpMetrics(set.families, { startMs: nowMs, endMs: nowMs }, resource);
      },
      onResult: (_, isTaken) => {
        isOk &&= isTaken;
      },
    });
    await push.push(nowMs);
  }
  return isOk;
}
