// Requests about several keys, as one shard gets them. Each has its plan for retries (call-plan.ts).

import { namespaceOf } from "../../common/keys/keyspace.ts";
import type { PurgeAttempt } from "../../durable/wire/commands.ts";
import {
  type BatchItem,
  type BatchReply,
  type FillOk,
  type Freshness,
  type PartReply,
  PROTOCOL_VERSION,
  type PurgeRequest,
  type ScanOk,
  type ScanRequest,
} from "../../durable/wire/protocol.ts";
import type { BalancePolicy } from "../../routing/balancing/balance-policy.ts";
import { SLOT_COUNT } from "../../routing/slots.ts";
import type { TopologyView } from "../../routing/topology/topology-view.ts";
import { urgencyField } from "../http/priority.ts";
import { boundOf, type CallContext, type CallPlan } from "./call/call-plan.ts";
import type { GroupMember } from "./call/group-member.ts";
import { ShardCall } from "./call/shard-call.ts";
import type { ShardGroup } from "./call/shard-group.ts";
import type { BatchOperation, FillOptions, FinalRefusal, ShardCallOptions, ShardPurge } from "./operations.ts";
import type { OperationPort, ReplicaAddress } from "./ports.ts";
import type { TopologyHolder } from "./topology-holder.ts";

/**
 * Returns the policy that the request names, or else that of its namespace. Undefined: neither has one, so the client's
 * applies.
 */
export type PolicyFor = (own: BalancePolicy | undefined, namespace: string) => BalancePolicy | undefined;

export interface ShardRequestDeps {
  readonly context: CallContext;
  readonly port: OperationPort;
  readonly topology: TopologyHolder;
  /** Returns the replicas for a read that any replica may answer, best first. */
  readonly anyReplica: (group: ShardGroup, nowMs: number, policy?: BalancePolicy) => readonly GroupMember[];
  /** Returns where a strong read of these keys goes. */
  readonly strongPlan: (
    keys: readonly { readonly key: string }[],
  ) => Pick<CallPlan<never>, "order" | "waitsMs" | "rarelyWaitsMs">;
  readonly policyFor: PolicyFor;
  readonly hedgeAfterMs: number;
}

/** The result of a write that may have been applied. */
export interface UnknownOutcome {
  readonly status: "unknown";
  readonly reason: string;
  readonly term: number;
}

export type ShardBatchResult =
  | Exclude<BatchReply, { status: "not_leader" | "wrong_owner" }>
  | FinalRefusal
  | UnknownOutcome;

export type ShardScan = ShardCallOptions &
  Pick<ScanRequest, "namespace" | "prefix" | "start" | "limit" | "what" | "valueBytesMax">;

export type ShardPurgeRequest = Pick<PurgeRequest, "scopes" | "isSoft" | "owner"> & { readonly attempt: PurgeAttempt };

/** Stands for the slot in calls that name their shard. */
const NO_SLOT = -1;
/**
 * How much longer a replica may take for a page of a scan than for a read. Asking another replica would repeat all the
 * work.
 */
const SCAN_TIMEOUT_MS = 1_000;

/**
 * Makes the requests. Every method with a `view` ends as `unavailable` if a replica shows that the slot owners in
 * `view` are outdated.
 */
export class ShardRequests {
  readonly #deps: ShardRequestDeps;

  constructor(deps: ShardRequestDeps) {
    this.#deps = deps;
  }

  batch(
    shard: number,
    view: TopologyView,
    operations: readonly BatchOperation[],
    options: ShardCallOptions,
    replyBytesMax: number,
  ): Promise<ShardBatchResult> {
    const { context, port } = this.#deps;
    const mutations = operations.filter((operation) => operation.kind !== "get");
    const plan =
      mutations.length === 0
        ? {
            ...this.#readPlan(options, namespaceOf(operations[0]?.key ?? "")),
            ...(options.level === "strong" ? this.#deps.strongPlan(operations) : {}),
          }
        : writePlan(mutations.every(hasIdempotency));
    return ShardCall.run<ShardBatchResult>(context, {
      ...plan,
      ...this.#target(shard, view),
      urgency: options.urgency,
      afterRetry: (reply) => (reply.status === "ok" ? { ...reply, items: reply.items.map(refusalAsUnknown) } : reply),
      send: (address, epoch, remainingMs) =>
        port.batch(address, {
          ...headerWithOptions(address, epoch, options),
          ...freshnessFor(options, address.shard),
          operations,
          replyBytesMax,
          ...(options.omitValues === undefined ? {} : { omitValues: options.omitValues }),
          deadlineMs: this.#deadlineMs(remainingMs),
        }),
    });
  }

  scan(shard: number, view: TopologyView, query: ShardScan): Promise<ScanOk | FinalRefusal> {
    const { context, port } = this.#deps;
    const { namespace, prefix, start, limit, what, valueBytesMax } = query;
    return ShardCall.run<ScanOk | FinalRefusal>(context, {
      ...this.#readPlan(query, namespace),
      ...this.#target(shard, view),
      urgency: query.urgency,
      waitsMs: SCAN_TIMEOUT_MS,
      send: (address, epoch) =>
        port.scan(address, {
          ...headerWithOptions(address, epoch, query),
          slots: slotSet(view.topology.slots, shard, start?.slot ?? 0),
          ...freshnessFor(query, address.shard),
          namespace,
          prefix,
          start,
          limit,
          what,
          valueBytesMax,
        }),
    });
  }

  async purge(
    shard: number,
    view: TopologyView,
    { scopes, isSoft, owner, attempt }: ShardPurgeRequest,
  ): Promise<ShardPurge> {
    const { context, port } = this.#deps;
    const result = await ShardCall.run<ShardPurge["result"]>(context, {
      // A purge can be repeated, because the shard recognizes `attempt`.
      ...writePlan(true),
      ...this.#target(shard, view),
      send: (address, _epoch, remainingMs) =>
        port.purge(address, {
          // The purge carries the epoch by which its shards were chosen. Race: another request may bring a newer
          // topology while this call waits for a leader. With the newer epoch, a source shard would accept the purge of
          // a slot that it has given away, and the target shard would never get the purge.
          ...header(address, view.epoch),
          scopes,
          isSoft,
          attempt,
          ...(owner === undefined ? {} : { owner }),
          deadlineMs: this.#deadlineMs(remainingMs),
        }),
    });
    return { shard, result };
  }

  fill(options: FillOptions): Promise<FillOk | FinalRefusal> {
    const { context, port } = this.#deps;
    return ShardCall.run<FillOk | FinalRefusal>(context, {
      slot: options.slot,
      order: leaderOnly,
      // If the reply that grants the lease gets lost, the shard recognises `holder` and grants it again.
      isRepeatable: true,
      waitsMs: options.waitMs,
      send: (address, epoch) => port.fill(address, { ...header(address, epoch), ...options }),
    });
  }

  async part(slot: number, key: string, upload: string, part: number): Promise<Uint8Array | undefined | FinalRefusal> {
    const { anyReplica, context, port } = this.#deps;
    const reply = await ShardCall.run<Extract<PartReply, { status: "ok" }> | FinalRefusal>(context, {
      slot,
      // A part never changes, so the nearby read replica may return it. If it lacks the part, the leader decides.
      order: (group, nowMs) => (group.near?.isUsable(nowMs) === true ? anyReplica(group, nowMs) : undefined),
      isRepeatable: true,
      send: (address, epoch) => port.part(address, { ...header(address, epoch), slot, key, upload, part }),
    });
    return reply.status === "ok" ? reply.bytes : reply;
  }

  #target(shard: number, view: TopologyView): Pick<CallPlan<never>, "slot" | "shard" | "isOutdated"> {
    return { slot: NO_SLOT, shard, isOutdated: () => this.#deps.topology.view !== view };
  }

  #readPlan(
    options: ShardCallOptions,
    namespace: string,
  ): Pick<CallPlan<never>, "order" | "boundMs" | "balance" | "isRepeatable" | "hedgeAfterMs"> {
    const { anyReplica, policyFor, hedgeAfterMs } = this.#deps;
    const balance = policyFor(options.balance, namespace);
    const isStrong = options.level === "strong";
    return {
      order: isStrong ? leaderOnly : (group, nowMs) => anyReplica(group, nowMs, balance),
      boundMs: boundOf(options),
      balance,
      isRepeatable: true,
      hedgeAfterMs: isStrong ? undefined : hedgeAfterMs,
    };
  }

  #deadlineMs(remainingMs: number): number {
    return Math.max(1, remainingMs - this.#deps.context.times.replyMarginMs);
  }
}

function writePlan(isRepeatable: boolean) {
  return {
    order: leaderOnly,
    isRepeatable,
    unknown: (reason: string, term: number): UnknownOutcome => ({ status: "unknown", reason, term }),
  };
}

function leaderOnly(): undefined {
  return undefined;
}

function header(address: ReplicaAddress, epoch: number) {
  return { v: PROTOCOL_VERSION, to: address.name, epoch };
}

function headerWithOptions(address: ReplicaAddress, epoch: number, { urgency, trace }: ShardCallOptions) {
  return { ...header(address, epoch), ...urgencyField(urgency), ...(trace === undefined ? {} : { trace }) };
}

function freshnessFor({ level, boundMs, after }: ShardCallOptions, shard: number): Freshness {
  const isOfSession = level === "session" || level === "strong";
  return { level, boundMs, after: isOfSession ? after?.get(shard) : undefined };
}

/**
 * Returns the slots from `first` on that the shard owns, as one bit each. The answer must cover exactly these slots.
 */
function slotSet(owners: readonly number[], shard: number, first: number): Uint8Array {
  const set = new Uint8Array(SLOT_COUNT / 8);
  for (let slot = first; slot < SLOT_COUNT; slot++) {
    if (owners[slot] === shard) set[slot >> 3] = (set[slot >> 3] ?? 0) | (1 << (slot & 7));
  }
  return set;
}

/**
 * Corrects an item of a batch that was sent twice. If the second attempt refused the item, the first may still have
 * applied it.
 */
function refusalAsUnknown(item: BatchItem): BatchItem {
  const isRefused = item.kind === "full" || item.kind === "not_done" || item.kind === "invalid";
  return isRefused ? { kind: "unknown", reason: item.reason } : item;
}

function hasIdempotency(operation: BatchOperation): boolean {
  return operation.kind !== "get" && operation.idempotency !== undefined;
}
