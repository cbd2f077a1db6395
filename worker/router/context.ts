// The Hono context of the edge: `c.env` has the services of the isolate, and `c.var` what middleware sets for a request.

import type { CachePool } from "../../common/cache-pool.ts";
import type { MemoryBudget } from "../../common/memory-budget.ts";
import type { ErrorContext } from "../../common/telemetry/error-log.ts";
import type { SlowEntry } from "../../common/telemetry/slow-log.ts";
import type { HealthView } from "../../durable/wire/health-protocol.ts";
import type { ProbeReply, ProbeRequest, ProbeTarget } from "../../durable/wire/probe.ts";
import type { ReadReplicaReport } from "../../durable/wire/protocol.ts";
import type { Standbys, StandbysRequest } from "../../durable/wire/status.ts";
import type { ChangeReply } from "../../durable/wire/topology-replies.ts";
import type { Home } from "../../routing/regions/homes.ts";
import type { Topology } from "../../routing/topology/topology.ts";
import type { TopologyChange } from "../../routing/topology/topology-change.ts";
import type { ReplicaView } from "../../routing/topology/topology-view.ts";
import type { Principal } from "../../settings/principal.ts";
import type { Settings, Variables } from "../../settings/read.ts";
import type { Audit, AuditEvent } from "../auth/audit.ts";
import type { Caller } from "../auth/authenticator.ts";
import type { TokenLimits } from "../auth/token-limits.ts";
import type { Access } from "../client-stack/client-stack.ts";
import type { Homes } from "../homes/homes.ts";
import type { RequestMemory } from "../memory/request-memory.ts";
import type { IsolateClient } from "../near-cache/local-reads.ts";
import type { ShardCircuits } from "../shards/client/shard-circuits.ts";
import type { ShardClient } from "../shards/operations.ts";
import type { AdminPort, ReplicaAddress, ReplicaPort, Timers } from "../shards/ports.ts";
import type { TopologyHolder } from "../shards/topology-holder.ts";
import type { EdgeTelemetry, RequestNote } from "../telemetry/edge-telemetry.ts";
import type { EdgeConfig } from "./config.ts";
import type { OpenStreams } from "./open-streams.ts";

/** Calls to the Directory. They reject if it is unreachable. */
export interface TopologyAdmin {
  read(): Promise<Topology>;
  change(change: TopologyChange, expectedEpoch: number): Promise<ChangeReply>;
  /** Records a pause of background work. Resolves with the end of the pause, in milliseconds since the Unix epoch. */
  pauseBackground(forMs: number): Promise<number>;
}

/** What administrative routes use to inspect and change the cluster. Tests may leave out the optional members. */
export interface AdminDeps {
  readonly admin: TopologyAdmin;
  readonly replicas: AdminPort;
  /** The unparsed settings, for exports. */
  readonly variables?: Variables | undefined;
  /** Returns a tag that tells the exports of two Workers apart, even if their clusters have the same name. */
  readonly deploymentTag?: (() => string) | undefined;
  /** Asks the Directory which replicas are healthy. */
  readonly readHealth?: (() => Promise<HealthView>) | undefined;
  /** Asks the Directory for the topology, or replicas while it is down. Absent: there is no Directory to ask. */
  readonly findTopology?: (() => Promise<unknown>) | undefined;
  /** Asks a replica whether it reaches the member of its shard with this id. */
  readonly reaches?: ((probe: ReplicaView, member: string) => Promise<boolean>) | undefined;
  readonly readSlowLog?: ((address: ReplicaAddress) => Promise<readonly SlowEntry[]>) | undefined;
  /** Reads the state of the standbys in a region. */
  readonly readStandbys?: ((request: StandbysRequest) => Promise<Standbys>) | undefined;
  /** Asks an object whether it is a read replica, without making it one. */
  readonly findReadReplica?: ((address: ReplicaAddress) => Promise<ReadReplicaReport | null>) | undefined;
  readonly probe?: ((target: ProbeTarget, request: ProbeRequest) => Promise<ProbeReply>) | undefined;
  /** Looks up the data centre of this isolate again. */
  readonly findOwnColo?: (() => Promise<{ hasAsked: boolean; colo?: string | undefined }>) | undefined;
  /** Makes one call through a service binding to this Worker, which reaches no object. */
  readonly callOwnEntrypoint?: (() => Promise<unknown>) | undefined;
}

/** The dependencies of a handler for data. */
export interface KvDeps {
  /** Enforces the caller's permissions, and reserves memory for the values that it returns. */
  readonly client: ShardClient;
  readonly memory: RequestMemory;
  readonly settings: Settings;
  readonly topology: Pick<TopologyHolder, "view">;
  /** The tag of this cluster, from `clusterTag()`. */
  readonly clusterTag: string;
  readonly timers: Timers;
  /** Returns a random number in [0, 1). */
  random(): number;
}

/** The dependencies that all requests of an isolate share. Each request adds its memory, and its client (`requestClient`). */
type Shared<Deps extends KvDeps> = Omit<Deps, "client" | "memory"> & {
  readonly budget: MemoryBudget;
  readonly unguarded: ShardClient;
};

/** Keeps the isolate working on a promise after the client has gone. */
export type WaitUntil = (promise: Promise<unknown>) => void;

/** The dependencies of any handler. */
export interface EdgeDeps extends KvDeps, AdminDeps {
  readonly principal: Principal;
  readonly audit: Audit;
  /** The client that checks no permissions and reserves no memory. Only administrative routes use it. */
  readonly unguarded: ShardClient;
  readonly port: ReplicaPort;
  readonly topology: TopologyHolder;
  readonly telemetry: EdgeTelemetry;
  readonly streams: OpenStreams;
  /** The name of this cluster. */
  readonly cluster: string;
  readonly homes: Pick<Homes<EdgeServices>, "list">;
  now(): number;
}

/** What all requests of an isolate to one home share. */
export interface EdgeServices extends Omit<Shared<EdgeDeps>, "principal"> {
  readonly unguarded: IsolateClient;
  readonly config: EdgeConfig;
  readonly circuits: ShardCircuits;
  readonly pool: CachePool;
  readonly homes: Homes<EdgeServices>;
  /** Installs the topology from the Cache API, unless that has been tried. Absent: there is no cache. */
  readonly loadTopology?: (() => Promise<void>) | undefined;
  readonly limits: TokenLimits;
  readonly onInternalError: (error: unknown, context: ErrorContext) => string;
}

export interface EdgeEnv {
  readonly Bindings: EdgeServices;
  readonly Variables: {
    /** Keeps the isolate working on a promise after the response has been sent. */
    waitUntil: WaitUntil;
    /** Set by `authenticate`. */
    caller: Caller;
    /** Set by `authorize`. */
    access: Access;
    /** Set by `selectHome`, which also replaces `c.env`. Undefined: the request names no home. */
    home: Home | undefined;
    /** Set by `observe`, as is `note`. */
    operation: string | undefined;
    note: RequestNote;
    /** Set by `reserveMemory`. */
    deps: EdgeDeps;
    /** Set by the handler of a route with `auditsEachRequest`. Defaults: the path, no detail, the reply's outcome. */
    audited: Partial<Pick<AuditEvent, "target" | "detail" | "outcome">> | undefined;
  };
}
