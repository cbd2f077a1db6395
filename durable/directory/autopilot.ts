// The autopilot: carries out the decisions of routing/autopilot/. It runs in the Directory, when a replica reports its
// demand and when the cron trigger fires. So it follows one version of the settings at a time, and nothing changes while
// the Directory is down.
//
// It only publishes topologies, by the same path as an operator. The shards' logs decide who owns a slot, so no
// decision loses a write. But fewer shards hold less, so shrinking may evict cached values. Platform-free.

import { cancellationAfter, mustWait, shouldRebalance } from "../../routing/autopilot/cancellation.ts";
import { type Choice, decideReplicas, decideShards, type Situation } from "../../routing/autopilot/decision.ts";
import { causesGrowth, type Demand, lastingShardsOf, needOf } from "../../routing/autopilot/demand.ts";
import {
  type Bounds,
  firstMemory,
  type Memory,
  withBounds,
  withNeed,
  withReport,
  withResize,
} from "../../routing/autopilot/memory.ts";
import { needToStore } from "../../routing/autopilot/stored.ts";
import type { Thresholds } from "../../routing/autopilot/thresholds.ts";
import type { Jurisdiction } from "../../routing/regions/jurisdiction.ts";
import type { Region } from "../../routing/regions/region.ts";
import { quorumSize } from "../../routing/topology/quorum.ts";
import { isResizing, remainingShards } from "../../routing/topology/resize.ts";
import type { CancelCause } from "../../routing/topology/slot-moves.ts";
import { type SlotMove, slotsOfShard, type Topology } from "../../routing/topology/topology.ts";
import type { TopologyChange } from "../../routing/topology/topology-change.ts";
import { type ReplicaView, TopologyView } from "../../routing/topology/topology-view.ts";
import type { DemandReply } from "../wire/autopilot-protocol.ts";
import type { Decision } from "../wire/decision-log.ts";
import type { ReplicaStatus } from "../wire/protocol.ts";
import type { StorageUsage } from "../wire/status.ts";
import { publishChange, type TopologyChangePorts } from "../wire/stubs/topology-changes.ts";

export interface AutopilotPorts extends TopologyChangePorts {
  now(): number;
  /** Asks a replica for its status, with `usage`. Undefined if it does not answer in time. Never rejects. */
  status(replica: ReplicaView): Promise<ReplicaStatus | undefined>;
  isPaused(): boolean;
  load(): Memory | undefined;
  store(memory: Memory): void;
  log(decision: Decision): void;
  /** Lets work go on after the caller has its reply. */
  inBackground(work: Promise<void>): void;
}

export interface AutopilotOptions {
  readonly bounds: Bounds;
  readonly thresholds: Thresholds;
  /** Returns how many shards fit into the account's storage if each has this many replicas. */
  shardsOnPlan(replicas: number): number;
  /** As in `ClusterConfig`. */
  readonly regions: readonly Region[];
  readonly jurisdiction?: Jurisdiction | undefined;
}

/** A change, and its texts for the log. */
interface Plan extends Pick<Choice, "reason" | "isUrgent"> {
  readonly change: TopologyChange;
  readonly done: string;
  /** Completes "did not ...". */
  readonly intent: string;
}

export class Autopilot {
  readonly #ports: AutopilotPorts;
  readonly #options: AutopilotOptions;
  /** Whether a change is being prepared. That may take seconds, in which many replicas report the same need. */
  #isPreparing = false;

  constructor(ports: AutopilotPorts, options: AutopilotOptions) {
    this.#ports = ports;
    this.#options = options;
  }

  /** Remembers a replica's demand, and grows the cluster if that exceeds a threshold. */
  async report(demand: Demand): Promise<DemandReply> {
    const { thresholds } = this.#options;
    const topology = await this.#ports.read();
    const { epoch } = topology;
    const need = needOf(demand, thresholds);
    // Detects a report that arrives during or after a resize of its shard, because it would cause another resize.
    const isOutdated = isResizing(topology) || slotsOfShard(topology, demand.shard).length !== demand.slots;
    const later = { epoch, isRecorded: false, retryAfterMs: thresholds.windowMs / 2 };
    if (isOutdated && demand.kind === "size") return later;
    // Records the lasting need even from an outdated report. A load may end before the resize that it has caused, and
    // that need would then be forgotten.
    const [shards, lasted] = [isOutdated ? 1 : need.shards, lastingShardsOf(demand, need)];
    const situation = this.#observe(topology, (memory, now) => withReport(memory, shards, lasted, now, thresholds));
    if (isOutdated) return later;
    const choice = decideShards({ ...situation, demand }, thresholds);
    const published = choice && (await this.#resize(topology, choice));
    const isStuck = causesGrowth(need) && (choice?.count === situation.shards || this.#ports.isPaused());
    const retryAfterMs = isStuck ? thresholds.retryMs : thresholds.windowMs / 2;
    return { epoch: published ?? epoch, isRecorded: true, retryAfterMs };
  }

  /** Takes one step towards the settings, or shrinks a cluster that is too large. `callers`: the cron trigger's settings. */
  async review(callers: Bounds): Promise<void> {
    const { bounds, thresholds } = this.#options;
    const topology = await this.#ports.read();
    const situation = this.#observe(topology, (memory, now) => withBounds(memory, bounds, callers, now, thresholds));
    if (isResizing(topology)) return;
    const wanted = decideShards(situation, thresholds);
    const choice =
      wanted !== undefined && wanted.count < situation.shards ? await this.#reduction(topology, wanted) : wanted;
    if (choice !== undefined && (await this.#resize(topology, choice)) !== undefined) return;
    if (shouldRebalance(situation.memory, topology, situation.now) && (await this.#rebalance(topology))) return;
    await this.#reviewReplicas(topology, situation);
  }

  async #reviewReplicas(topology: Topology, situation: Situation): Promise<void> {
    const counts = topology.shards.map(({ replicas }) => replicas.length);
    const choice = decideReplicas(situation, counts, this.#options.thresholds);
    if (choice === undefined) return;
    const plan = this.#replicasPlan(counts, choice);
    // Adds replicas only if all shards still fit into the plan's storage. More replicas lower the maximum of shards.
    // But surplus shards are removed only once the settings have settled, and keep their rows until they are wiped.
    const fitting = this.#shardsOnPlan(topology);
    if (choice.count > Math.min(...counts) && counts.length + (topology.retired?.length ?? 0) > fitting) {
      const reason = `the plan's storage holds only ${counted(fitting, "such shard")}, so the cluster must shrink first`;
      this.#ports.log({ action: `did not ${plan.intent}`, reason });
    } else await this.#carryOut(topology, plan);
  }

  /**
   * Returns the most shards that the plan allows. The minimum of HALO_SHARDS overrides that limit, unless all shards
   * still have more replicas than the settings ask for.
   */
  #shardsOnPlan({ shards }: Topology): number {
    const { bounds, shardsOnPlan } = this.#options;
    const present = Math.min(...shards.map(({ replicas }) => replicas.length));
    return present > bounds.replicas ? shardsOnPlan(present) : Math.max(bounds.min, shardsOnPlan(bounds.replicas));
  }

  /** Called when a topology was published by an operator or a health check. */
  notePublished(before: Topology, after: Topology): void {
    const shards = remainingShards(after).length;
    if (shards === remainingShards(before).length) return;
    this.#observe(before, (memory, now) => withResize(memory, shards, now, this.#options.thresholds));
  }

  /** Called when a source has given up `moves`. */
  noteCancelled(topology: Topology, [move]: readonly SlotMove[], cause: CancelCause): void {
    if (move === undefined) return;
    this.#observe(topology, (memory, now) => {
      const cancellation = cancellationAfter(memory.cancellation, topology, move, cause, now);
      return cancellation === memory.cancellation ? memory : { ...memory, cancellation };
    });
    const reason =
      cause === "no_room"
        ? "a target shard has no room for data that cannot be evicted, or a namespace would not fit"
        : `the moves to shard ${move.to} kept failing`;
    this.#ports.log({ action: `cancelled slot moves of the resize in epoch ${move.epoch}`, reason });
  }

  /** Evens out the slots after a cancelled resize. Returns whether it has published the moves. */
  async #rebalance(topology: Topology): Promise<boolean> {
    // Rebalances only if a majority of every shard answers. Otherwise the failed target of a shrink would become a
    // source, whose moves could not be cancelled and would block every resize.
    for (const { replicas } of new TopologyView(topology).shards) {
      const statuses = await Promise.all(replicas.map((replica) => this.#ports.status(replica)));
      if (statuses.filter(Boolean).length < quorumSize(replicas.length)) return false;
    }
    const change = { kind: "resize", shards: topology.shards.length } as const;
    const reason = "a cancelled resize has left them uneven";
    const plan = { change, done: "rebalanced the slots", intent: "rebalance the slots", reason };
    return (await this.#carryOut(topology, plan)) !== undefined;
  }

  /**
   * Loads, updates and stores the autopilot's memory. It must not await in between, because overlapping reports would
   * overwrite each other.
   */
  #observe(topology: Topology, update: (memory: Memory, now: number) => Memory): Situation {
    const { bounds, thresholds } = this.#options;
    const now = this.#ports.now();
    const shards = topology.shards.length;
    const stored = this.#ports.load();
    const known = stored ?? firstMemory(bounds, shards, now, thresholds);
    const memory = update(withBounds(known, bounds, bounds, now, thresholds), now);
    if (memory !== stored) this.#ports.store(memory);
    return { now, shards, memory, shardsOnPlan: this.#shardsOnPlan(topology) };
  }

  /** Measures the data of all shards, and decides again. A cluster with a silent shard does not shrink. */
  async #reduction(topology: Topology, wanted: Choice): Promise<Choice | undefined> {
    const { thresholds } = this.#options;
    const stored: StorageUsage[] = [];
    for (const { shard, replicas } of new TopologyView(topology).shards) {
      const statuses = await Promise.all(replicas.map((replica) => this.#ports.status(replica)));
      const [newest] = statuses
        .filter((one) => one !== undefined)
        .sort((one, other) => other.lastIndex - one.lastIndex);
      if (newest?.usage === undefined) {
        return { count: topology.shards.length, reason: `fewer would do, but shard ${shard} does not answer` };
      }
      stored.push(newest.usage);
    }
    // Remembers the need, so that the next runs of the cron trigger do not have to measure it again.
    const needed = needToStore(stored, thresholds);
    const situation = this.#observe(topology, (memory, now) => withNeed(memory, needed.shards, now, thresholds));
    const choice = decideShards({ ...situation, stored }, thresholds);
    if (needed.shards <= wanted.count || situation.shards > situation.memory.bounds.max) return choice;
    return { count: choice?.count ?? situation.shards, reason: `fewer would do, but ${needed.reason}` };
  }

  /** Resizes the cluster to `count` shards. Returns the published epoch, or undefined if nothing was published. */
  async #resize(topology: Topology, { count, reason, isUrgent }: Choice): Promise<number | undefined> {
    const from = topology.shards.length;
    if (count === from) {
      this.#ports.log({ action: `kept ${counted(from, "shard")}`, reason });
      return undefined;
    }
    const range = `from ${from} to ${counted(count, "shard")}`;
    const [intent, done] = count > from ? (["grow", "grew"] as const) : (["shrink", "shrank"] as const);
    const memory = this.#ports.load();
    if (memory !== undefined && mustWait(memory, count > from, this.#ports.now())) {
      this.#ports.log({ action: `did not ${intent}`, reason: "the last attempt was cancelled, so the next one waits" });
      return undefined;
    }
    const change = { kind: "resize", shards: count } as const;
    return this.#carryOut(topology, { change, done: `${done} ${range}`, intent, reason, isUrgent });
  }

  #replicasPlan(counts: readonly number[], { count, reason }: Choice): Plan {
    const { regions } = this.#options;
    // New replicas are placed like the present ones. A single replica does not show whether they should be spread.
    const isSpread = regions.length > 1 && counts.every((present) => present === 1);
    const change = { kind: "set_replicas", replicas: count, regions: isSpread ? regions.slice(1) : undefined } as const;
    const replicas = `each shard ${counted(count, "replica")}`;
    return { change, done: `gave ${replicas}`, intent: `give ${replicas}`, reason };
  }

  /**
   * Publishes the plan, and resolves with the new epoch without waiting for the replicas, because telling an overloaded
   * replica takes seconds. Resolves with undefined if nothing was published. If an operator or a health check publishes
   * first, the epoch differs and the plan is dropped.
   */
  async #carryOut(topology: Topology, plan: Plan): Promise<number | undefined> {
    if (this.#isPreparing) return undefined;
    this.#isPreparing = true;
    try {
      return await this.#publish(topology, plan);
    } finally {
      this.#isPreparing = false;
    }
  }

  #publish(topology: Topology, { change, done, intent, reason, isUrgent }: Plan): Promise<number | undefined> {
    const ports = this.#ports;
    const { promise, resolve, reject } = Promise.withResolvers<number | undefined>();
    const giveUp = (problem: string) => ports.log({ action: `did not ${intent}`, reason: problem });
    const publish: TopologyChangePorts["publish"] = async (next, expectedEpoch) => {
      // Checks again, because an operator may have paused the cluster while its replicas were checked.
      if (ports.isPaused()) return { status: "invalid", problem: PAUSED };
      const reply = await ports.publish(next, expectedEpoch);
      if (reply.status !== "ok") return reply;
      ports.log({ action: done, reason });
      resolve(reply.topology.epoch);
      return reply;
    };
    const publishing = async (): Promise<void> => {
      if (ports.isPaused()) return giveUp(PAUSED);
      const conditions = { jurisdiction: this.#options.jurisdiction, isUrgent };
      const reply = await publishChange({ ...ports, publish }, change, topology.epoch, conditions);
      if ("problem" in reply) giveUp(reply.problem);
    };
    ports.inBackground(publishing().then(() => resolve(undefined), reject));
    return promise;
  }
}

const PAUSED = "background work is paused";

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
