// Creates the parts of a replica's Durable Object that exist whether or not its replica is open.

import type { UnsupportedFormatError } from "../../common/format.ts";
import type { ObjectTimers } from "../../common/time/object-timers.ts";
import { homeOfCluster, homeOfObject } from "../../routing/regions/homes.ts";
import { bootstrapTopologyOf, fingerprintOf, startingTopology } from "../../routing/topology/bootstrap-topology.ts";
import { parseReplicaName } from "../../routing/topology/replica-name.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import { clusterOf } from "../../settings/cluster.ts";
import { settingsOfHome } from "../../settings/homes.ts";
import { type ObjectSettings, objectSettings, type Variables } from "../../settings/read.ts";
import { putWithFormat } from "../persistence/stored-format.ts";
import { Ownership } from "../shard/host/ownership.ts";
import { createDirectoryClient } from "../wire/stubs/directory-client.ts";
import { isOnCloudflare } from "../wire/stubs/namespaces.ts";
import { TopologySearch } from "../wire/stubs/topology-search.ts";
import { TRACE_URL } from "../wire/stubs/trace.ts";
import { IdleExpiry } from "./idle-expiry.ts";
import { ObservedColo } from "./observed-colo.ts";
import { StandbyHolder } from "./recovery.ts";
import { Retirement } from "./retirement.ts";
import { ShardRepairer } from "./shard-repairer.ts";
import { StandbyAlarm } from "./standby-alarm.ts";
import { TopologyGate } from "./topology-gate.ts";
import { TopologyWatch } from "./topology-watch.ts";
import { VoterGate } from "./voter-gate.ts";

/** Key in the object's key-value storage: the newest topology that this object has seen. Absent in a new object. */
export const TOPOLOGY_KEY = "topology";
/** Key in the object's key-value storage: when the pause of background work ends. */
export const PAUSED_KEY = "paused_until";

/** What the object adds to its context. */
export interface ObjectPorts {
  /** The format that the object's storage had when this instance had opened it. */
  readonly format: number;
  /** The name of the object. Undefined in a local cluster if an alarm has started the object. */
  readonly name: string | undefined;
  readonly timers: ObjectTimers;
  /** Makes the object refuse all later calls. Returns the error that they get. */
  readonly halt: (error: UnsupportedFormatError) => UnsupportedFormatError;
  /** Called when a message of another release was refused. */
  readonly refused: (reason: string) => void;
  /** Tells whether the disk is nearly full. Undefined if the host cannot see its disk. */
  readonly isDiskFull: (() => boolean) | undefined;
  /** As in `ShardReplicaPorts`. */
  readonly volumeShare: (() => number) | undefined;
}

export type ObjectParts = Readonly<ReturnType<typeof assembleObject>>;

interface TopologyEvents {
  readonly onInstalled: () => void;
  readonly onError: (error: unknown) => void;
}

export function assembleObject(ctx: DurableObjectState, env: Variables, ports: ObjectPorts, events: TopologyEvents) {
  const { storage } = ctx;
  const { timers } = ports;
  const stored = storage.kv.get<Topology>(TOPOLOGY_KEY);
  const home = ports.name === undefined ? homeOfCluster(stored?.cluster ?? "") : homeOfObject(ports.name);
  const settings: ObjectSettings = settingsOfHome(objectSettings(env), home);
  const config = clusterOf(settings);
  const coloUrl = () => settings.HALO_COLO_URL ?? (isOnCloudflare(env) ? TRACE_URL : undefined);
  const colo = new ObservedColo(coloUrl, (url, init) => fetch(url, init), timers);
  const retirement = new Retirement(storage);
  const idleExpiry = new IdleExpiry(storage);
  const standbyAlarm = new StandbyAlarm(storage);
  const directory = createDirectoryClient(env, config.cluster);
  const guessed = bootstrapTopologyOf(config);
  const starting = startingTopology(stored, guessed);
  const ownership = new Ownership(starting, starting === guessed ? fingerprintOf(guessed) : undefined);
  const store = (topology: Topology) => putWithFormat(storage, TOPOLOGY_KEY, topology);
  const search = new TopologySearch(env, settings, timers);
  const find = (name: string) => search.find(ownership.view, parseReplicaName(name)?.shard);
  return {
    ctx,
    env,
    ports,
    timers,
    settings,
    colo,
    retirement,
    idleExpiry,
    standbyAlarm,
    ownership,
    gate: new TopologyGate({ ownership, find, store }),
    voterGate: new VoterGate({ env, storage, directory, retirement, timers }),
    standbyHolder: new StandbyHolder({ env, storage, settings, ownership, timers }),
    repairer: new ShardRepairer({ env, storage, settings, ownership, timers }),
    topology: new TopologyWatch({ ownership, read: directory.read, store, timers, ...events }),
  };
}
