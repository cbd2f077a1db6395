// The objects behind the Worker under test.

import { reset } from "cloudflare:test";
import { env } from "cloudflare:workers";
import type { ReplicaObject } from "../../../durable/object/replica-object.ts";
import { pack, unpack } from "../../../durable/wire/codec.ts";
import {
  PROTOCOL_VERSION,
  type ReadReply,
  type ReadRequest,
  type ReplicaStatus,
} from "../../../durable/wire/protocol.ts";
import { createDirectoryClient } from "../../../durable/wire/stubs/directory-client.ts";
import { replicaNamespace } from "../../../durable/wire/stubs/namespaces.ts";
import { slotOf } from "../../../routing/slots.ts";
import { buildTopology } from "../../../routing/topology/topology.ts";
import { type ShardView, TopologyView } from "../../../routing/topology/topology-view.ts";
import { clusterOf } from "../../../settings/cluster.ts";
import { objectSettings } from "../../../settings/read.ts";
import { TIMEOUT_MS } from "../../support/real-time.ts";
import { call } from "../api/edge.ts";

export function topologyView(): TopologyView {
  const config = clusterOf(objectSettings(env));
  return new TopologyView(buildTopology(config));
}

export function shardOf(key: string): ShardView {
  return topologyView().ownerOf(slotOf(key));
}

export function stubOf(name: string): DurableObjectStub<ReplicaObject> {
  return replicaNamespace(env, { name, region: "weur", replica: 0 }).getByName(name);
}

/**
 * Erases the Directory and all voters. `reset` skips objects that hibernate, and their records would then keep the
 * erased voters from starting. So this wakes them first.
 */
export async function resetCluster(): Promise<void> {
  const { topology, shards } = topologyView();
  await Promise.allSettled([
    createDirectoryClient(env, topology.cluster).health(),
    ...shards.flatMap(({ replicas }) => replicas).map(async ({ name }) => stubOf(name).storedTopology(name)),
  ]);
  await reset();
}

export async function statusOf(name: string): Promise<ReplicaStatus> {
  return (await stubOf(name).status({ v: PROTOCOL_VERSION, to: name })) as ReplicaStatus;
}

async function statusesOf(shard: ShardView): Promise<readonly ReplicaStatus[]> {
  return Promise.all(shard.replicas.map(({ name }) => statusOf(name)));
}

/** Race: a busy machine may cause an election at any time. So this waits until exactly one replica leads. */
export async function leaderOf(shard: ShardView): Promise<ReplicaStatus> {
  const leaders = async () => (await statusesOf(shard)).filter(({ role }) => role === "leader");
  const [leader] = await until(leaders, ({ length }) => length === 1);
  return leader as ReplicaStatus;
}

/** As the edge asks it. */
export async function readFrom(name: string, read: ReadRequest): Promise<ReadReply> {
  return unpack(await stubOf(name).ask("read", pack(read)));
}

/** Asks until the answer is the awaited one; a bounded number of times, each after a turn of the event loop. */
export async function until<T>(ask: () => Promise<T>, isAwaited: (answer: T) => boolean): Promise<T> {
  const deadlineMs = Date.now() + TIMEOUT_MS;
  for (;;) {
    const answer = await ask();
    if (isAwaited(answer)) return answer;
    if (Date.now() > deadlineMs) throw new Error(`still waiting; the last answer was ${JSON.stringify(answer)}`);
    await scheduler.wait(10);
  }
}

export function put(key: string, body: BodyInit, headers: Record<string, string> = {}): Promise<Response> {
  return call("PUT", `/v1/kv/${key}`, { body, headers });
}
