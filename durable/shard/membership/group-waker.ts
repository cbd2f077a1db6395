// Wakes a quiescent group, or starts an election, when a request or a new topology needs a leader.
// Platform-free.

import { memberId } from "../../../routing/topology/replica-name.ts";
import type { Subscribe } from "../../wire/shipping-protocol.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { SlotMover } from "../moves/slot-mover.ts";
import type { MembershipReconciler } from "./membership-reconciler.ts";

/** Minimum time between two attempts of a replica to wake its group. */
const WAKE_INTERVAL_MS = 1_000;

/**
 * After this long without a message from the leader, a replica that gets a request checks whether it was removed during
 * a partition.
 */
const LEADER_SILENT_MS = 10_000;

interface GroupWakerDeps
  extends Options<"shard">,
    Ports<"ownership" | "tellTopology" | "timers" | "topologySuspected">,
    Services<"isReadReplica" | "core" | "driver" | "store" | "guard"> {
  readonly members: Pick<MembershipReconciler, "isSettled">;
  readonly mover: Pick<SlotMover, "isSettled" | "resume">;
}

export class GroupWaker {
  readonly #deps: GroupWakerDeps;
  #lastWokenMs = Number.NEGATIVE_INFINITY;
  #wakesWhenElected = false;

  constructor(deps: GroupWakerDeps) {
    this.#deps = deps;
  }

  /**
   * Applies the newest topology: its members and slot moves. A leader begins the changes in this turn. A quiescent
   * group is woken, because clients may call only new replicas, which do not vote yet and cannot wake it. The health
   * check also uses this to wake a group with unfinished transactions.
   */
  topologyChanged(): void {
    const { core, members, mover, options, ports, store } = this.#deps;
    const { slots, transactions } = store.shardMetadata;
    const { view } = ports.ownership;
    // Slots may still count as arriving after all moves have ended, if every replica hibernated before it stored that
    // the last `own` step is committed. Only a leader can then get that step applied again.
    const isBehind = slots.hasArriving && view.topology.moves === undefined;
    // Also wakes the group while the shard has former members. Another voter may have missed the replacement of all its
    // peers, and then cannot call any replica that could lead.
    const hasFormer = core.status.isVoter && (view.shard(options.shard)?.former ?? []).length > 0;
    if (members.isSettled && mover.isSettled && transactions.isEmpty && !isBehind && !hasFormer) return;
    mover.resume();
    this.#wakesWhenElected = core.status.role !== "leader";
    this.wake();
  }

  /**
   * Wakes the new leader if `topologyChanged` caused its election. Called within a turn. In a group that has
   * hibernated, the winner would otherwise stay quiescent, and no client may come to wake it for that work.
   */
  leadershipWon(nowMs: number): void {
    if (this.#wakesWhenElected) this.#deps.core.wake(nowMs);
    this.#wakesWhenElected = false;
  }

  /** Wakes the group if this replica leads it. A leader that has hibernated needs two calls: the first only elects it. */
  wakeOwnGroup(): void {
    const { quiescent, id, leader = id } = this.#deps.core.status;
    if (quiescent && leader === id) this.wake();
  }

  /** Wakes the group, and starts an election if its leader may be gone. */
  wake(): void {
    const { core, driver, options, ports } = this.#deps;
    driver.turn((nowMs) => {
      const { config, heardMs, leader, quiescent, role, term } = core.status;
      if (role !== "follower" || leader === undefined) core.wake(nowMs);
      // A follower that hears nothing cannot know whether its leader has died, so it suspects the leader. A leader that
      // was only silent answers the request for a vote.
      else if (quiescent || nowMs - heardMs >= config.electionMinMs) {
        // Sends the topology to a leader that has been replaced, because that leader may be unable to reach the
        // Directory. It is quiescent, so it sends no append that would show this replica its old epoch.
        if (!ports.ownership.listed(options.shard).members.includes(leader)) ports.tellTopology?.(leader);
        core.suspect(term, nowMs);
      }
      core.tick(nowMs);
    });
  }

  /**
   * Called with each request. Does nothing if this replica leads, or is awake and has heard its leader. Otherwise there
   * are two possible reasons. This replica may have been removed while it was cut off, so it asks for the newest
   * topology. Or the group became quiescent during a membership change, and clients call only replicas that do not
   * vote. Then this replica wakes the voters. `slot` is the slot of the request's first key, if it has keys.
   */
  checkLeader(slot: number | undefined): void {
    const { core, isReadReplica, options, ports } = this.#deps;
    // Wakes a quiescent leader that has members to change or slots to move. It does that work only while it is awake,
    // and occasional requests do not wake it by themselves.
    const isIdle = this.#deps.members.isSettled && this.#deps.mover.isSettled;
    if (core.status.role === "leader" && core.status.quiescent && !isIdle) this.wake();
    // A read replica learns of newer topologies from its leader.
    if (core.status.role === "leader" || isReadReplica) return;
    const nowMs = ports.timers.now();
    const { heardMs, leader, quiescent } = core.status;
    const silentMs = leader === undefined || quiescent ? Number.POSITIVE_INFINITY : nowMs - heardMs;
    if (silentMs < core.status.config.electionMaxMs) return;
    if (silentMs >= LEADER_SILENT_MS) ports.topologySuspected?.();
    if (nowMs - this.#lastWokenMs < WAKE_INTERVAL_MS) return;
    // Wakes the group if the request's slot has not arrived yet. The newest log entries may have given the slot to this
    // shard, and all replicas may have restarted before they knew that these are committed. Every replica would then
    // refuse requests for the slot, until an election commits the entries.
    if (core.status.isVoter && this.#deps.guard.awaitsArrival(slot)) {
      this.#lastWokenMs = nowMs;
      this.wake();
    }
    if (this.#deps.members.isSettled) return;
    this.#lastWokenMs = nowMs;
    if (core.status.isVoter) this.topologyChanged();
    else {
      for (const placed of ports.ownership.placed(options.shard)) {
        if (memberId(placed) !== core.status.id) ports.tellTopology?.(memberId(placed));
      }
    }
  }

  /** Called with each request, before it is served. See `ShardHeader.suspectedTerm`. */
  suspect(suspectedTerm: number | undefined): void {
    const { core, driver } = this.#deps;
    if (suspectedTerm === undefined || core.status.role !== "follower" || !core.status.isVoter) return;
    driver.turn((nowMs) => {
      core.suspect(suspectedTerm, nowMs);
      core.tick(nowMs);
    });
  }

  /**
   * Called when a member asks for a pre-vote. Wakes a leader that the topology has removed, so that it transfers its
   * leadership. Such a leader quiesces if no successor answers. Clients call only listed replicas, so nothing but the
   * pre-votes of those replicas can wake it.
   */
  campaigning(candidate: string): void {
    const { core, options, ports } = this.#deps;
    if (core.status.role !== "leader" || !core.status.quiescent) return;
    const { members } = ports.ownership.listed(options.shard);
    if (members.includes(candidate) && !members.includes(core.status.id)) this.wake();
  }

  /**
   * Called when a read replica subscribes. If it reports that the current leader has not answered it, this replica
   * suspects that leader.
   */
  subscribing({ silentLeader }: Subscribe): void {
    const { leader, term } = this.#deps.core.status;
    if (silentLeader !== undefined && silentLeader === leader) this.suspect(term);
  }
}
