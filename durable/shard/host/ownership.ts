// Which slots this shard owns and which replicas it should have, by the newest topology that the replica has seen.
// Platform-free.

import { isReadReplica, readReplicaNumbered } from "../../../routing/topology/read-replicas.ts";
import { memberId } from "../../../routing/topology/replica-name.ts";
import { type StandbyRegion, standbyOf } from "../../../routing/topology/standby.ts";
import { FIRST_GENERATION, type Topology } from "../../../routing/topology/topology.ts";
import { type ReplicaView, TopologyView } from "../../../routing/topology/topology-view.ts";
import type { Membership } from "../../raft/log/membership.ts";
import type { MovedSlot, Refusal } from "../../wire/protocol.ts";

/** What the topology says of one shard's replicas. */
export interface ListedMembers {
  /** Member ids, the preferred leader first. Empty if there is no such shard. */
  readonly members: readonly string[];
  /** Epoch since which the shard has these replicas. */
  readonly since: number;
}

export class Ownership {
  #view: TopologyView;
  /** Number of slots, by shard. Computed on first use. */
  #slotsOf: ReadonlyMap<number, number> | undefined;

  /** `guess` has the same meaning as in `TopologyView`. A replica must not run on a guessed topology. */
  constructor(topology: Topology, guess?: number) {
    this.#view = new TopologyView(topology, guess);
  }

  get epoch(): number {
    return this.#view.epoch;
  }

  get view(): TopologyView {
    return this.#view;
  }

  /** Installs the topology if it is newer than the known one. Returns whether it was newer. */
  install(topology: Topology): boolean {
    if (!this.#view.isReplacedBy(topology.epoch)) return false;
    this.#view = new TopologyView(topology);
    this.#slotsOf = undefined;

    return true;
  }

  /** How many slots the shard owns. */
  slotsOf(shard: number): number {
    this.#slotsOf ??= countSlots(this.#view.topology);
    return this.#slotsOf.get(shard) ?? 0;
  }

  /** Whether the topology assigns the slot to the shard. The shard's log decides whether it serves the slot. */
  lists(shard: number, slot: number): boolean {
    return this.#view.topology.slots[slot] === shard;
  }

  /**
   * Returns the refusal for an edge that has called the wrong replica, with the topology. `moved` lists the slots that
   * have left according to the log, but whose move the topology does not record yet.
   */
  wrongOwner(moved: readonly MovedSlot[] = []): Refusal {
    return { status: "wrong_owner", topology: this.#view.topology, ...(moved.length === 0 ? {} : { moved }) };
  }

  listed(shard: number): ListedMembers {
    const { replicas = [], since = 0 } = this.#view.shard(shard) ?? {};
    return { members: replicas.map(memberId), since };
  }

  /**
   * All replicas that may be members of the shard's group: the listed ones, and former ones that its log may still
   * contain.
   */
  placed(shard: number): readonly ReplicaView[] {
    const view = this.#view.shard(shard);
    return view === undefined ? [] : [...view.replicas, ...(view.former ?? [])];
  }

  /**
   * The replica of the shard with this member id: a placed one or a read replica. Undefined if the shard has no such
   * replica.
   */
  peer(shard: number, member: string): ReplicaView | undefined {
    const replica = replicaOf(member) ?? 0;
    if (!isReadReplica(replica)) return this.placed(shard).find((placed) => memberId(placed) === member);
    if (this.#view.shard(shard) === undefined) return undefined;
    const { cluster, epoch } = this.#view.topology;
    const found = readReplicaNumbered(replica, { cluster, shard, epoch });
    return found !== undefined && memberId(found) === member ? found : undefined;
  }

  /** Returns the standby of the shard, or undefined if it has none. `setting` is the value of HALO_STANDBY. */
  standby(shard: number, setting: StandbyRegion): ReplicaView | undefined {
    const { cluster, epoch } = this.#view.topology;
    return standbyOf(setting, { cluster, shard, epoch }, this.#view.shard(shard)?.replicas ?? []);
  }

  /**
   * The membership of a replica that has stored nothing yet. The replicas with which a shard was created bootstrap its
   * group. No log names the members yet, so each of these replicas takes all of them as voters. Every other replica
   * joins the existing group. So does one of the first replicas if it starts empty after the members have changed. A
   * joining replica does not vote, and listens until the leader's log or snapshot names the members.
   *
   * The first replicas may start at different times and with different topologies, but they form only one group:
   * - While `since` is the epoch of creation, all topologies list the same members, so all replicas bootstrap the same
   *   group.
   * - Later, a replica that has never started must not bootstrap with the old members, because the other replicas have
   *   changed their membership. It can join instead: the change was published after a majority had started
   *   (topology-changes.ts), and this majority adds it.
   * - The number of a removed shard is never used again, so there is no second group with that number.
   */
  bootstrapMembership(shard: number): Membership {
    const { members, since } = this.listed(shard);
    const createdIn = this.#view.shard(shard)?.createdIn ?? 0;
    const isBootstrap = since === createdIn;
    return { voters: isBootstrap ? members : [], learners: [] };
  }
}

/**
 * Returns the replica number in a member id. The rest of the id distinguishes the successive objects with that number.
 */
export function replicaOf(member: string | undefined): number | undefined {
  return member === undefined ? undefined : Number.parseInt(member, 10);
}

/**
 * Returns the epoch in which the member was added. Edges with an older topology do not know the member. If a placement
 * search chose the member, the result is above every epoch, so edges get the new topology too early rather than too
 * late.
 */
export function placedIn(member: string): number {
  return Number.parseInt(member.slice(member.indexOf(".") + 1), 10) - FIRST_GENERATION;
}

function countSlots({ slots }: Topology): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  for (const shard of slots) counts.set(shard, (counts.get(shard) ?? 0) + 1);
  return counts;
}
