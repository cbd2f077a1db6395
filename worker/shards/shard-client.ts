// Sends each read and write of the edge to a replica that can serve it, within a deadline, despite dead leaders,
// outdated hints and moved slots. The code does not depend on the platform: calls, clock, timers and randomness are
// ports. So the simulator runs it unchanged. The client keeps what it learns as long as the isolate lives, and treats
// it as a hint.

import type { KeyMutation } from "../../durable/wire/commands.ts";
import { commandOf, targetsOf } from "../../durable/wire/commands.ts";
import { PROTOCOL_VERSION, type ReadRequest, type WriteReply } from "../../durable/wire/protocol.ts";
import type { BalancePolicy } from "../../routing/balancing/balance-policy.ts";
import type { LoadBalancer } from "../../routing/balancing/load-balancer.ts";
import { HEDGE_BUDGET, RETRY_BUDGET, RequestBudget } from "../../routing/balancing/request-budget.ts";
import type { Region } from "../../routing/regions/region.ts";
import type { ShardView } from "../../routing/topology/topology-view.ts";
import { READ_LEASE_MS } from "../../settings/read-lease.ts";
import { urgencyField } from "../http/priority.ts";
import { CallCounts } from "../telemetry/edge-metrics.ts";
import { boundOf, type CallContext, type CallPlan, type CallTimes } from "./call/call-plan.ts";
import { HealthPings, type HealthPorts } from "./call/health-pings.ts";
import { type BalancePolicies, ReplicaOrder } from "./call/replica-order.ts";
import { ShardCall } from "./call/shard-call.ts";
import { ShardGroup } from "./call/shard-group.ts";
import { createOperations } from "./create-operations.ts";
import type { ClientRead, ReadResult, ShardClient, WriteOptions, WriteResult } from "./operations.ts";
import type { ReplicaAddress, ReplicaPort, Timers } from "./ports.ts";
import { withSessionEpochs } from "./session-epochs.ts";
import type { PolicyFor } from "./shard-requests.ts";
import type { TopologyHolder } from "./topology-holder.ts";

export interface ShardClientOptions extends CallTimes {
  /**
   * How long a read below `strong` waits before it asks one more replica, unless the edge has a recent estimate of the
   * first replica's latency.
   */
  readonly hedgeAfterMs: number;
}

export const SHARD_CLIENT_DEFAULTS: ShardClientOptions = {
  /**
   * How long the edge tries to answer a request. This is the time of several elections, so that a write survives a
   * failover. Clients and proxies wait even longer.
   */
  deadlineMs: 5_000,
  /**
   * How long the call waits for one attempt. A healthy leader answers within a few round trips. A leader that takes
   * more than a second will probably not answer at all. Distant replicas get longer.
   */
  attemptMs: 1_000,
  /**
   * The shortest silence that counts as a crash. It is longer than the pauses of a garbage collector (50 to 190 ms). A
   * replica with slower answers gets more time (latency-estimator.ts).
   */
  silenceMsMin: 250,
  /**
   * How much earlier than the edge the replica gives up, so that its answer about the outcome of a write still arrives.
   */
  replyMarginMs: 50,
  /** A read below `strong` asks a second replica after this time. So it loses less than 100 ms to a frozen replica. */
  hedgeAfterMs: 50,
  /**
   * The pauses between two rounds of attempts. They are short, so that the edge finds a new leader within a
   * fraction of an election.
   */
  backoffMinMs: 10,
  backoffMaxMs: 50,
  /**
   * When clients should come back after the platform has shed a call. The platform sheds load for seconds at a time.
   */
  overloadedRetryAfterMs: 1_000,
};

/**
 * The minimum time between two calls to the Directory for a newer topology. The edge asks only if no replica
 * answers, because replicas send newer topologies themselves.
 */
export const TOPOLOGY_READ_INTERVAL_MS = 1_000;

export interface ShardClientDeps {
  readonly port: ReplicaPort;
  readonly topology: TopologyHolder;
  readonly timers: Timers;
  /** Orders the replicas for reads that any replica may serve, and for finding the leader. */
  readonly balancer: LoadBalancer;
  /** Balance policies of single requests and namespaces; absent: `balancer` decides for all. */
  readonly policies?: BalancePolicies | undefined;
  /** Milliseconds of any clock. If it jumps, some retries come too early or too late, but no answer is wrong. */
  now(): number;
  /** Returns a random number in [0, 1). */
  random(): number;
  /** The region of this isolate. Absent: every replica counts as near until its answers have been measured. */
  readonly region?: Region | undefined;
  /** Asks the Directory for the newest topology, in the background; absent: there is no Directory to ask. */
  readonly readTopology?: (() => Promise<unknown>) | undefined;
  /** Counts the calls, for the metrics; absent: they are not exported. */
  readonly counts?: CallCounts | undefined;
  /** Sends health pings. Absent: none are sent. */
  readonly health?: HealthPorts | undefined;
  /** Set if the replicas run in this process and answer every call. Calls in flight then have no timeout. */
  readonly alwaysAnswers?: boolean | undefined;
  readonly options?: Partial<ShardClientOptions>;
}

/**
 * How much longer a replica may take for a key that is read everywhere. A write waits until the read replicas of all
 * regions have it, which takes two messages around the world. If one of them has died, the write waits for the end of
 * its lease.
 */
const SETTLING = { waitsMs: 600, rarelyWaitsMs: READ_LEASE_MS } as const;

/**
 * How much longer a transaction over several shards may take: it may wait for locks, or for another shard's election.
 */
const COORDINATING = { rarelyWaitsMs: 3_000 } as const;

export function createShardClient(deps: ShardClientDeps): ShardClient {
  const { port, topology } = deps;
  const options = { ...SHARD_CLIENT_DEFAULTS, ...deps.options };
  const { hedgeAfterMs } = options;
  const order = new ReplicaOrder(deps);
  const groups = new Map<number, ShardGroup>();
  const context = createCallContext(deps, options, order, groups);
  const anyReplica = (group: ShardGroup, nowMs: number, policy?: BalancePolicy) =>
    order.anyReplica(group, nowMs, policy);
  const everywhere = {
    order: (group: ShardGroup, nowMs: number) => order.nearOrLeader(group, nowMs),
    ...SETTLING,
  };
  const policyFor: PolicyFor = (own, namespace) => order.policyFor(own, namespace);

  const client: ShardClient = {
    ...createOperations({
      context,
      port,
      topology,
      anyReplica,
      strongPlan: (keys) => (order.isReadEverywhere(keys) ? everywhere : { order: leaderOnly }),
      policyFor,
      hedgeAfterMs,
    }),

    breakers() {
      const nowMs = deps.now();
      return [...groups.values()].flatMap(({ members }) =>
        members.map(({ address: { shard, replica }, health }) => ({ shard, replica, state: health.state(nowMs) })),
      );
    },

    read(read) {
      const isStrong = read.level === "strong";
      const isEverywhere = isStrong && order.isReadEverywhere([read]);
      const plan: CallPlan<ReadResult> = {
        slot: read.slot,
        send: (address, epoch) =>
          port.read(address, readRequest(read, address, epoch, groups.get(address.shard), isEverywhere)),
        order: isStrong ? leaderOnly : anyReplica,
        isRepeatable: true,
        hedgeAfterMs: isStrong ? undefined : hedgeAfterMs,
        balance: read.balance,
        urgency: read.urgency,
      };
      if (isStrong) return ShardCall.run(context, isEverywhere ? { ...plan, ...everywhere } : plan);
      const policy = order.policyForKey(read.balance, read.key);
      const ordered = (group: ShardGroup, nowMs: number) => anyReplica(group, nowMs, policy);
      return ShardCall.run(context, { ...plan, order: ordered, boundMs: boundOf(read), isPointRead: true });
    },

    write(mutation, request = {}) {
      const balance = order.policyForKey(request.balance, mutation.key);
      const plan = writePlan(port, mutation, { ...request, balance }, options.replyMarginMs);
      const settling = order.isReadEverywhere([mutation]) ? { ...plan, ...SETTLING } : plan;
      const maySpan = mutation.kind === "transaction" && targetsOf(mutation).some(({ slot }) => slot !== mutation.slot);
      return ShardCall.run(context, maySpan ? { ...settling, ...COORDINATING } : settling);
    },
  };
  return withSessionEpochs(client, { ...deps, maybeInstall: context.maybeInstall });
}

/**
 * Creates what all calls share. `groups`: the groups by shard. The context creates a group when a call first needs it,
 * and again for each topology epoch.
 */
function createCallContext(
  deps: ShardClientDeps,
  options: ShardClientOptions,
  order: ReplicaOrder,
  groups: Map<number, ShardGroup>,
): CallContext {
  const { port, topology, timers, now, random, region, health } = deps;
  const pings = health && new HealthPings({ ...health, port, timers, now, random });
  let lastTopologyReadMs = Number.NEGATIVE_INFINITY;

  const groupIn = (shard: ShardView): ShardGroup => {
    const { epoch } = topology.view;
    let group = groups.get(shard.shard);
    if (group === undefined || group.epoch !== epoch) {
      const { cluster } = topology.view.topology;
      const edge = { cluster, silenceMsMin: options.silenceMsMin, region, nowMs: now() };
      group = new ShardGroup(shard, epoch, edge, group);
      groups.set(shard.shard, group);
    }
    return group;
  };
  const maybeInstall = (document: unknown): boolean => {
    if (!topology.maybeInstall(document)) return false;
    const names = new Set(topology.view.shards.flatMap(({ replicas }) => replicas.map(({ name }) => name)));
    order.retain(names);
    return true;
  };
  return {
    port,
    timers,
    times: options,
    now,
    random,
    counts: deps.counts ?? new CallCounts(),
    retries: new RequestBudget(RETRY_BUDGET),
    hedges: new RequestBudget(HEDGE_BUDGET),
    groupOf: (slot) => groupIn(topology.view.ownerOf(slot)),
    groupOfShard(shard) {
      const view = topology.view.shard(shard);
      return view === undefined ? undefined : groupIn(view);
    },
    maybeInstall,
    pings,
    alwaysAnswers: deps.alwaysAnswers === true,
    balanced: (members, nowMs, balance) => order.balanced(members, nowMs, balance),
    maybeMove: (moved) => topology.maybeMove(moved),
    refreshTopology() {
      const nowMs = now();
      if (nowMs - lastTopologyReadMs < TOPOLOGY_READ_INTERVAL_MS) return;
      lastTopologyReadMs = nowMs;
      // The call does not wait for the Directory. Most often an election is in progress, and the known replicas will
      // answer soon.
      deps.readTopology?.().then(maybeInstall, ignore);
    },
  };
}

function writePlan(
  port: ReplicaPort,
  mutation: KeyMutation,
  { balance, urgency, trace }: WriteOptions,
  replyMarginMs: number,
): CallPlan<WriteResult> {
  const { slot } = mutation;
  return {
    slot,
    send: (address, epoch, remainingMs): Promise<WriteReply> =>
      port.write(address, {
        v: PROTOCOL_VERSION,
        to: address.name,
        epoch,
        slot,
        mutation,
        ...urgencyField(urgency),
        ...traceField(trace),
        deadlineMs: Math.max(1, remainingMs - replyMarginMs),
      }),
    order: leaderOnly,
    balance,
    urgency,
    isRepeatable: isRepeatable(mutation),
    unknown: (reason, term) => ({ status: "unknown", reason, term }),
  };
}

/**
 * Whether applying the mutation twice has the effect of once: the store recognises the repetition, or it changes
 * nothing.
 */
function isRepeatable(mutation: KeyMutation): boolean {
  return mutation.idempotency !== undefined || commandOf(mutation).isIdempotent?.(mutation) === true;
}

/** Returns the trace as a field of a request, or no field if there is no trace. */
export function traceField(trace: string | undefined): { readonly trace?: string } {
  return trace === undefined ? {} : { trace };
}

/**
 * Returns the same client, for a request whose trace is recorded. For fills, purges and parts, the trace ends at the
 * edge.
 */
export function tracedClient(client: ShardClient, trace: string): ShardClient {
  return {
    ...client,
    read: (read) => client.read({ ...read, trace }),
    write: (mutation, options) => client.write(mutation, { ...options, trace }),
    batch: (operations, request) => client.batch(operations, { ...request, trace }),
    scan: (query) => client.scan({ ...query, trace }),
  };
}

/** A failed call to the Directory needs no handling, because a later call asks again. */
function ignore(): void {}

function leaderOnly(): undefined {
  return undefined;
}

function readRequest(
  read: ClientRead,
  address: ReplicaAddress,
  epoch: number,
  group: ShardGroup | undefined,
  isEverywhere: boolean,
): ReadRequest {
  const isForLeader = read.level === "strong" && !isEverywhere;
  const after = read.after?.get(address.shard);
  const region = isForLeader ? undefined : group?.near?.requestedRegion;
  return {
    v: PROTOCOL_VERSION,
    to: address.name,
    epoch,
    slot: read.slot,
    key: read.key,
    level: read.level,
    ...(read.after === undefined ? {} : { after: read.after.get(address.shard) }),
    ...(after !== undefined && group?.isAcknowledged(after) === true ? { isAcknowledged: true } : {}),
    ...(read.boundMs === undefined ? {} : { boundMs: read.boundMs }),
    ...(read.maxStaleMs === undefined ? {} : { maxStaleMs: read.maxStaleMs }),
    ...urgencyField(read.urgency),
    ...traceField(read.trace),
    ...(read.omitValue === undefined ? {} : { omitValue: read.omitValue }),
    ...(read.omitValueOfVersions === undefined ? {} : { omitValueOfVersions: read.omitValueOfVersions }),
    ...(read.nearCacheHits === undefined ? {} : { nearCacheHits: read.nearCacheHits }),
    ...(region === undefined ? {} : { region }),
  };
}
