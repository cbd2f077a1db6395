// Calls replicas by Durable Object stubs. This isolate keeps the ids of the objects as long as it lives. It does not
// keep the stubs, because a stub belongs to the request that made it.

import { waitUntil } from "cloudflare:workers";
import type { SlowEntry } from "../../../common/telemetry/slow-log.ts";
import type { RegionCorrection } from "../../../durable/wire/bootstrap-regions.ts";
import { pack, unpack } from "../../../durable/wire/codec.ts";
import {
  type EdgeCall,
  PROTOCOL_VERSION,
  type ReadReplicaReport,
  type ReadReply,
  type ReadRequest,
  type ShardHeader,
} from "../../../durable/wire/protocol.ts";
import { type HaloEnv, type ReplicaNamespace, replicaNamespace } from "../../../durable/wire/stubs/namespaces.ts";
import type { ReplicaRpc } from "../../../durable/wire/stubs/replica-rpc.ts";
import { isReadReplica } from "../../../routing/regions/read-replicas.ts";
import type { HealthPorts } from "../call/health-watch.ts";
import type { AdminPort, ReplicaAddress, ReplicaPort } from "../ports.ts";
import type { RegionCheck } from "./region-check.ts";
import { RequestBatcher } from "./request-batcher.ts";
import type { TimerPlatform } from "./shared-timers.ts";

/**
 * Turns off the runtime's own retries, because the shard client repeats calls itself. The runtime would try for up to
 * ten seconds, and hide a dead leader for that time.
 */
const NO_RETRIES = { maxRetries: 0 } as const;
/**
 * The options for an object that has answered before. They lack the location hint, which matters only for the first
 * call that an object ever gets, but costs time in every call.
 */
const EXISTING: DurableObjectNamespaceGetDurableObjectOptions = { retry: NO_RETRIES };

/**
 * The most objects to remember. This is more than any cluster has replicas, but a topology may go through many
 * generations.
 */
const OBJECTS_MAX = 4_096;

/** What is needed to make a stub. A stub ends with its request, but these parts stay valid. */
interface ReplicaObject {
  readonly namespace: ReplicaNamespace;
  readonly id: DurableObjectId;
  options: DurableObjectNamespaceGetDurableObjectOptions;
  readonly isReadReplica: boolean;
  /** Gathers reads that can share a call. Absent: every read is sent alone. */
  readonly reads?: RequestBatcher<ReadRequest, ReadReply> | undefined;
}

export interface ReadReplicaPort {
  /** Returns null if the region has no read replica of this shard. Creates none. */
  readReplica(address: ReplicaAddress): Promise<ReadReplicaReport | null>;
}

export interface SlowLogPort {
  slowLog(address: ReplicaAddress): Promise<readonly SlowEntry[]>;
}

/** Creates the function that finds the object of a replica. It remembers what is needed to call the object. */
function createObjectCache(env: HaloEnv, platform: TimerPlatform | undefined) {
  const objects = new Map<string, ReplicaObject>();
  return (address: ReplicaAddress): ReplicaObject => {
    const { name, region } = address;
    const known = objects.get(name);
    if (known !== undefined) return known;
    if (objects.size >= OBJECTS_MAX) objects.clear();
    const namespace = replicaNamespace(env, address);
    const object = {
      namespace,
      id: namespace.idFromName(name),
      options: { locationHint: region, retry: NO_RETRIES },
      isReadReplica: isReadReplica(address.replica),
      reads: platform && new RequestBatcher<ReadRequest, ReadReply>(platform),
    };
    objects.set(name, object);
    return object;
  };
}

export function createReplicaPort(
  env: HaloEnv,
  platform: TimerPlatform | undefined,
  regionCheck?: RegionCheck,
): ReplicaPort & AdminPort & Pick<HealthPorts, "ping"> & SlowLogPort & ReadReplicaPort {
  const objectOf = createObjectCache(env, platform);
  const stubOf = ({ namespace, id, options }: ReplicaObject): DurableObjectStub<ReplicaRpc> =>
    namespace.get(id, options);

  const ask = async <Reply>(object: ReplicaObject, call: EdgeCall, request: ShardHeader): Promise<Reply> => {
    const assumedRegions = object.isReadReplica ? undefined : regionCheck?.maybeBegin(request.epoch, Date.now());
    const packed = await stubOf(object).ask(call, pack({ ...request, assumedRegions }));
    object.options = EXISTING;
    const reply = unpack<Reply & RegionCorrection>(packed);
    if (assumedRegions !== undefined) regionCheck?.onReply(reply);
    return reply;
  };

  const readTogether = async (object: ReplicaObject, requests: readonly ReadRequest[]) => {
    const replies = unpack<readonly (ReadReply | null)[]>(await stubOf(object).reads(pack(requests)));
    return replies.map((reply) => reply ?? undefined);
  };

  return {
    read(address, request) {
      const object = objectOf(address);
      const alone = () => ask<ReadReply>(object, "read", request);
      // A read with a bookmark may have to wait at the replica, and would delay the other reads of its call.
      if (object.reads === undefined || request.after !== undefined) return alone();
      return object.reads.call(request, alone, (requests) => readTogether(object, requests));
    },
    write: (address, request) => ask(objectOf(address), "write", request),
    batch: (address, request) => ask(objectOf(address), "batch", request),
    fill: (address, request) => ask(objectOf(address), "fill", request),
    scan: (address, request) => ask(objectOf(address), "scan", request),
    purge: (address, request) => ask(objectOf(address), "purge", request),
    part: (address, request) => ask(objectOf(address), "part", request),
    async suspect(address, request) {
      const sent = stubOf(objectOf(address)).suspect(request);
      // The report must leave even if the request that made it is answered first.
      waitUntil(sent.catch(() => undefined));
      await sent;
    },
    status: (address, request) => stubOf(objectOf(address)).status(request),
    pauseBackground: (address, forMs) => stubOf(objectOf(address)).pauseBackground(address.name, forMs),
    // Needs a cast: the reply is plain data, but the platform's type wraps every part of it in promises.
    slowLog: (address) =>
      stubOf(objectOf(address)).slowLog({ v: PROTOCOL_VERSION, to: address.name }) as unknown as ReturnType<
        SlowLogPort["slowLog"]
      >,
    readReplica: (address) =>
      stubOf(objectOf(address)).readReplica(address.name) as unknown as ReturnType<ReadReplicaPort["readReplica"]>,
    transferLeadership: (address, to) => stubOf(objectOf(address)).transferLeadership(address.name, to),
    ping: (address) => stubOf(objectOf(address)).ping(address.name),
  };
}
