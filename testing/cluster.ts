// An in-memory deployment with one replica in each home. It runs the production code of the edge and the replica without a network, so
// tests get the same responses, limits and errors as a deployment.

import { invalid } from "../client/wire/errors.ts";
import type { HaloBinding } from "../client/wire/transport.ts";
import { errorLog } from "../common/telemetry/error-log.ts";
import type { ReplicaTimers } from "../common/time/port.ts";
import { replicaSettings } from "../durable/object/replica-settings.ts";
import { Ownership } from "../durable/shard/host/ownership.ts";
import { ShardReplica } from "../durable/shard/shard-replica.ts";
import { pack, unpack } from "../durable/wire/codec.ts";
import { RoundRobin } from "../routing/balancing/load-balancer.ts";
import { bootstrapTopologyOf } from "../routing/topology/bootstrap-topology.ts";
import { memberId } from "../routing/topology/replica-name.ts";
import { TopologyView } from "../routing/topology/topology-view.ts";
import { settingsOfHome } from "../settings/homes.ts";
import { readSettings, type Settings } from "../settings/read.ts";
import { createApp } from "../worker/app-factory.ts";
import { answerBinding } from "../worker/entrypoint.ts";
import { edgeConfigOf } from "../worker/router/config.ts";
import { createServices, type ServiceDeps } from "../worker/services.ts";
import type { ReplicaPort } from "../worker/shards/ports.ts";
import { TopologyHolder } from "../worker/shards/topology-holder.ts";
import { CLIENT_ROUTES } from "../worker/v1/routes.ts";
import type { SkippingClock } from "./clock.ts";
import { forgetfulStorage, NO_CHECKPOINTS } from "./forgetful-storage.ts";
import { HurriedReplica } from "./hurried-replica.ts";
import { addMissingFunctions } from "./node-20.ts";

/**
 * The most bytes of log that the replica keeps in memory. This exceeds all that it can have proposed but not applied.
 */
const LOG_BYTES_MAX = 16 * 1_048_576;

addMissingFunctions();
const app = createApp(CLIENT_ROUTES);
/** An execution context that does nothing. Outside a Worker, promises continue without `waitUntil`. */
const CONTEXT = { waitUntil() {}, passThroughOnException() {}, props: {} };

/** The settings of a test Halo. Throws `HaloInvalidRequestError` if a deployment would refuse the homes or the rules. */
export function testSettings(homes: readonly string[] | undefined, namespaces: object | string | undefined): Settings {
  const HALO_HOME = homes === undefined ? undefined : [homes].flat().join();
  const variables = { HALO_CLUSTER: "test", HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_HOME };
  const read = readSettings({ ...variables, HALO_NAMESPACES: namespaces });
  if (read.ok) return read.settings;
  const [problem] = read.problems;
  throw invalid("malformed-option", `${problem.startsWith("HALO_NAMESPACES") ? "namespaces" : "homes"}: ${problem}`);
}

export function createCluster(clock: SkippingClock, settings: Settings): HaloBinding {
  const services = createServices({
    ...depsOf(clock, settings),
    depsOfHome: (home) => depsOf(clock, settingsOfHome(settings, home)),
  });
  return { request: (request) => answerBinding((sent) => app.fetch(sent, services, CONTEXT), request) };
}

function depsOf(clock: SkippingClock, settings: Settings): ServiceDeps {
  const config = edgeConfigOf(settings);
  const topology = bootstrapTopologyOf(config.cluster);
  return {
    config,
    port: portOf(
      new HurriedReplica(clock, (timers) => createReplica(timers, new Ownership(topology), replicaSettings(settings))),
    ),
    topology: new TopologyHolder(new TopologyView(topology)),
    timers: clock,
    balancer: new RoundRobin(),
    // Turns off the timeouts of calls. Otherwise a test that skips an hour would fail every call that is in flight.
    alwaysAnswers: true,
    // All clients share this one edge, which reads its own writes. So a local hit is never outdated.
    nearCache: { background: CONTEXT.waitUntil },
    now: clock.now,
    random: Math.random,
    admin: { read: async () => topology, change: unsupported, pauseBackground: unsupported },
    replicas: { transferLeadership: unsupported, pauseBackground: unsupported, repair: unsupported },
    onInternalError: (error, context) => errorLog.record(error, context),
  };
}

function createReplica(
  timers: ReplicaTimers,
  ownership: Ownership,
  settings: ReturnType<typeof replicaSettings>,
): ShardReplica {
  const [placed] = ownership.placed(0);
  if (placed === undefined) throw new Error("a topology has at least one replica");
  const options = {
    ...placed,
    ...settings,
    shard: 0,
    random: Math.random,
    checkpoints: NO_CHECKPOINTS,
    // The replica must not hold writes back to send them in larger batches: under a test's fake timers, they would
    // hang.
    gathersWrites: false,
    // A scan must not pause between turns, because it would hang under a test's fake timers.
    scanTurnRows: Number.POSITIVE_INFINITY,
    limits: { logCacheBytesMax: LOG_BYTES_MAX },
  };
  return new ShardReplica(options, {
    storage: forgetfulStorage(memberId(placed)),
    transport: { send: unsupported, sendSnapshotPart: unsupported, ping: unsupported },
    timers,
    ownership,
    restart(error) {
      throw error;
    },
  });
}

function portOf(hurried: HurriedReplica): ReplicaPort {
  const { replica } = hurried;
  return {
    read: async (_, request) => sent(await replica.read(sent(request))),
    write: async (_, request) => sent(await hurried.write(sent(request))),
    batch: async (_, request) => sent(await hurried.batch(sent(request))),
    fill: async (_, request) => sent(await replica.fill(sent(request))),
    scan: async (_, request) => sent(await replica.scan(sent(request))),
    purge: async (_, request) => sent(await replica.purge(sent(request))),
    part: async (_, request) => sent(await replica.part(sent(request))),
    status: async (_, request) => replica.status(request),
  };
}

/**
 * Returns a copy of the message, as the other side would receive it. Without a copy, the other side could change the
 * sender's bytes.
 */
function sent<Message extends object>(message: Message): Message {
  return unpack(structuredClone(pack(message)));
}

function unsupported(): Promise<never> {
  return Promise.reject(new Error("a test Halo has one replica, which cannot be administered"));
}
