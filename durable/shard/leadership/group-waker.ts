// Wakes a sleeping group, or starts an election, when the group needs a leader. A request, an edge's report or a new
// topology shows that. Platform-free.

import type { SuspectRequest } from "../../wire/protocol.ts";
import type { Subscribe } from "../log-shipping/protocol.ts";
import type { SlotMover } from "../migration/slot-mover.ts";
import { memberId, type ReplicaContext, replicaOf } from "../replica-context.ts";
import { LeaderProbe } from "./leader-probe.ts";
import type { MembershipKeeper } from "./membership-keeper.ts";

/** Minimum time between two attempts of a replica to wake its group. */
const WAKE_INTERVAL_MS = 1_000;

/**
 * After this long without a message of the leader, a replica that is asked wonders whether it was removed while it was
 * cut off.
 */
const LEADER_SILENT_MS = 10_000;

export class GroupWaker {
  readonly #context: ReplicaContext;
  readonly #members: MembershipKeeper;
  readonly #mover: SlotMover;
  readonly #probe: LeaderProbe;
  #lastWokenMs = Number.NEGATIVE_INFINITY;
  #lastAskedMs = Number.NEGATIVE_INFINITY;

  constructor(context: ReplicaContext, members: MembershipKeeper, mover: SlotMover) {
    this.#context = context;
    this.#members = members;
    this.#mover = mover;
    this.#probe = new LeaderProbe(context);
  }

  /**
   * Applies the newest topology: its members and slot moves. A leader begins the changes in this turn. A sleeping group
   * is woken, because clients may call only new replicas, which do not vote yet and cannot wake it. A sweep
   * also wakes a group in this way that has transactions to end.
   */
  topologyChanged(): void {
    const { transactions } = this.#context.store.shardMetadata;
    if (!this.#members.isSettled || !this.#mover.isSettled || !transactions.isEmpty) this.#wake();
  }

  /** Wakes the group if this replica leads it. A leader that has hibernated needs two calls: the first only elects it. */
  wakeOwnGroup(): void {
    const { quiescent, id, likelyLeader = id } = this.#context.core.status;
    if (quiescent && likelyLeader === id) this.#wake();
  }

  #wake(): void {
    const { core, driver } = this.#context;
    driver.turn((nowMs) => {
      // A follower that hears nothing cannot know whether its leader has died, so it suspects the leader. A leader that
      // was only silent answers the request for a vote.
      if (core.status.role === "follower" && core.status.leader !== undefined) {
        if (core.status.quiescent || nowMs - core.status.heardMs >= core.status.config.electionMinMs)
          core.suspect(core.status.leader, nowMs, false);
      } else core.wake(nowMs);
      core.tick(nowMs);
    });
  }

  /**
   * Called with each request. Does nothing if this replica leads, or is awake and has heard its leader. Otherwise there
   * are two possible reasons. This replica may have been removed while it was cut off, so it asks for the newest topology.
   * Or the group fell asleep during a membership change, and clients call only replicas that do not vote. Then this
   * replica wakes the voters.
   */
  checkLeader(slot: number): void {
    const { core, isReadReplica, options, ports } = this.#context;
    // A leader changes members and moves slots only while it is awake. Lone requests do not wake it.
    const isIdle = this.#members.isSettled && this.#members.hasList && this.#mover.isSettled;
    if (core.status.role === "leader" && core.status.quiescent && !isIdle) this.#wake();
    // A read replica learns of newer topologies from its leader.
    if (core.status.role === "leader" || isReadReplica) return;
    const nowMs = ports.timers.now();
    const silentMs =
      core.status.leader === undefined || core.status.quiescent
        ? Number.POSITIVE_INFINITY
        : nowMs - core.status.heardMs;
    if (silentMs < core.status.config.electionMaxMs) return;
    if (silentMs >= LEADER_SILENT_MS) ports.topologySuspected?.();
    if (nowMs - this.#lastWokenMs < WAKE_INTERVAL_MS) return;
    // Race: the newest log entries gave the slot to this shard, but all replicas restarted before they knew that these
    // are committed. Then every replica refuses requests for the slot, and only an election can commit the entries.
    const isBehind = core.status.isVoter && this.#context.ownerRefusal(slot)?.status === "not_leader";
    if (isBehind) {
      this.#lastWokenMs = nowMs;
      this.#wake();
    }
    if (this.#members.isSettled) return;
    this.#lastWokenMs = nowMs;
    if (core.status.isVoter) this.topologyChanged();
    else {
      for (const placed of ports.ownership.placed(options.shard)) {
        if (memberId(placed) !== core.status.id) ports.tellTopology?.(memberId(placed));
      }
    }
  }

  /**
   * Called with each request that only the leader can answer. Race: edges report a leader that does not answer them, but
   * they do not call one that has left the topology. If it dies before it has transferred its leadership, only its
   * followers can notice.
   */
  askForLeader(): void {
    const { core, ports } = this.#context;
    const nowMs = ports.timers.now();
    const { leader } = core.status;
    if (
      leader === undefined ||
      leader === core.status.id ||
      nowMs - core.status.heardMs < core.status.config.electionMinMs
    )
      return;
    if (nowMs - this.#lastAskedMs < WAKE_INTERVAL_MS) return;
    this.#lastAskedMs = nowMs;
    this.#probe.misses(leader, "refused").then((isMissing) => isMissing && this.#suspectLeader(leader));
  }

  /**
   * Called when an edge reports that the leader does not answer it. This replica suspects the leader only if it gets no
   * answer either.
   */
  async suspect(request: SuspectRequest): Promise<void> {
    const { core } = this.#context;
    const { likelyLeader: leader } = core.status;
    if (leader !== undefined && replicaOf(leader) !== request.leader) return;
    // A group that has slept for long has no leader, so there is nothing to check. The next request that needs a leader
    // starts an election.
    if (leader === undefined && core.status.quiescent) return;
    const suspected = leader ?? core.status.membership.voters.find((id) => replicaOf(id) === request.leader);
    if (suspected === undefined || suspected === core.status.id) return;
    await this.#check(suspected, request.evidence);
  }

  /** Called when a read replica subscribes. Checks the leader if it did not answer the read replica. */
  subscribed({ silentLeader }: Subscribe): void {
    if (silentLeader === undefined || silentLeader !== this.#context.core.status.likelyLeader) return;
    // The read replica has waited for little more than a round trip, so the leader gets the full time for its answer. A
    // failure of this replica ends its instance, and is reported there.
    this.#check(silentLeader, "refused").catch(() => undefined);
  }

  async #check(leader: string, evidence: SuspectRequest["evidence"]): Promise<void> {
    if (await this.#probe.misses(leader, evidence)) this.#suspectLeader(leader);
  }

  #suspectLeader(leader: string): void {
    const { core, driver } = this.#context;
    driver.turn((nowMs) => {
      core.suspect(leader, nowMs);
      core.tick(nowMs);
    });
  }
}
