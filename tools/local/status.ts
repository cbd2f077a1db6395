// Reads a cluster's status, GET /v1/status, from Node.

import type { Endpoint } from "../../cli/local/running.ts";
import type { ReplicaStatus } from "../../durable/wire/protocol.ts";
import { until } from "./until.ts";

export type ReplicaReport =
  | ReplicaStatus
  | { readonly replica?: number; readonly region?: string; readonly error: string };

export interface ClusterStatus {
  readonly cluster: string;
  readonly epoch: number;
  readonly shards: readonly { readonly shard: number; readonly replicas: readonly ReplicaReport[] }[];
}

/** The timeout of a request. The cluster answers much sooner, so a longer wait means that the machine is overloaded. */
const STATUS_TIMEOUT_MS = 5_000;

export async function readStatus({ url, token }: Endpoint): Promise<ClusterStatus> {
  const response = await fetch(`${url}/v1/status`, {
    headers: { Authorization: `Bearer ${token}` },
    signal: AbortSignal.timeout(STATUS_TIMEOUT_MS),
  });
  const body = await response.text();
  if (!response.ok) throw new Error(`GET /v1/status: ${response.status} ${body}`);
  return JSON.parse(body) as ClusterStatus;
}

/** Returns the statuses of the replicas that answered, in `shard` if it is given, and otherwise in all shards. */
export function answeringReplicas(status: ClusterStatus, shard?: number): ReplicaStatus[] {
  return status.shards
    .filter((group) => shard === undefined || group.shard === shard)
    .flatMap((group) => group.replicas)
    .filter((replica): replica is ReplicaStatus => !("error" in replica));
}

/** Returns the leader with the highest term. A former leader may not know yet that it has lost its leadership. */
export function leaderOf(status: ClusterStatus, shard: number): ReplicaStatus | undefined {
  return answeringReplicas(status, shard)
    .filter((replica) => replica.role === "leader")
    .sort((one, other) => other.term - one.term)[0];
}

/** Resolves when every replica of every shard answers. */
export async function untilAllAnswer(endpoint: Endpoint, timeoutMs: number): Promise<ClusterStatus> {
  return await until(
    "every replica answers",
    async () => {
      const status = await readStatus(endpoint);
      const expected = status.shards.reduce((sum, group) => sum + group.replicas.length, 0);
      return expected > 0 && answeringReplicas(status).length === expected ? status : undefined;
    },
    { timeoutMs, everyMs: 50 },
  );
}

/** Describes each shard in one line, for diagnosing a failed run. */
export async function describeCluster(endpoint: Endpoint): Promise<string> {
  try {
    const { shards } = await readStatus(endpoint);
    return shards
      .map(({ shard, replicas }) => `shard ${shard}: ${replicas.map(describeReplica).join("; ")}`)
      .join("\n");
  } catch (error) {
    return `no status: ${error instanceof Error ? error.message : error}`;
  }
}

function describeReplica(replica: ReplicaReport): string {
  const where = `replica ${replica.replica} in ${replica.region}`;
  if ("error" in replica) return `${where}: ${replica.error}`;
  const { role, term, lastIndex, commitIndex, appliedIndex } = replica;
  return `${where}: ${role}, term ${term}, last ${lastIndex}, commit ${commitIndex}, applied ${appliedIndex}`;
}
