// This replica's view of who leads: its own role, changes of its leadership, requests that wait for an election, and the
// refusals that redirect a caller to the leader. Platform-free.

import type { RaftNode } from "../../raft/raft-node.ts";
import { limitReason, limitRefusal } from "../../wire/limit-refusal.ts";
import type { Refusal, ReplicaRole } from "../../wire/protocol.ts";
import type { Driver } from "../driver/driver.ts";
import { replicaOf } from "../host/ownership.ts";
import { LEADER_WAIT_MS } from "../host/ports.ts";
import type { ShardReplicaPorts } from "../host/replica-options.ts";

/** Maximum number of requests that wait for an election at the same time. */
const AWAITING_MAX = 8_192;

interface LeadershipDeps {
  readonly ports: Pick<ShardReplicaPorts, "isDiskFull" | "storage" | "timers">;
  readonly isReadReplica: boolean;
  readonly core: RaftNode;
  readonly driver: Driver;
}

export function roleOf({ role, isVoter }: Pick<RaftNode["status"], "role" | "isVoter">): ReplicaRole {
  if (role === "leader") return "leader";
  if (role === "follower") return isVoter ? "follower" : "learner";
  return "candidate";
}

export class Leadership {
  readonly #deps: LeadershipDeps;
  /** The term in which this replica led at the last call of `changed`, or undefined if it did not lead. */
  #ledTerm: number | undefined;
  #awaiting: { readonly deadlineMs: number; readonly settle: (known: boolean) => void }[] = [];

  constructor(deps: LeadershipDeps) {
    this.#deps = deps;
  }

  get waiting(): number {
    return this.#awaiting.length;
  }

  /** Whether this replica has begun or ceased to lead since the last call. A new term counts as a new leadership. */
  changed(): boolean {
    const { role, term } = this.#deps.core.status;
    const before = this.#ledTerm;
    this.#ledTerm = role === "leader" ? term : undefined;
    return this.#ledTerm !== before;
  }

  /** Resolves true once a leader is known, and false at the deadline. */
  await(deadlineMs: number): Promise<boolean> {
    if (this.#awaiting.length >= AWAITING_MAX) return Promise.resolve(false);
    return new Promise((settle) => this.#awaiting.push({ deadlineMs, settle }));
  }

  settle(): void {
    const { isReadOnly, role } = this.#deps.core.status;
    // A read-only replica that does not lead hears of no election, so its waits end at once.
    if (isReadOnly && role !== "leader") this.expire(Number.POSITIVE_INFINITY);
    if (!this.#knowsLeader) return;
    for (const { settle } of this.#awaiting.splice(0)) settle(true);
  }

  get #knowsLeader(): boolean {
    return this.#deps.core.status.leader !== undefined;
  }

  expire(nowMs: number): void {
    const late = this.#awaiting.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    this.#awaiting = this.#awaiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const { settle } of late) settle(false);
  }

  /**
   * Waits until a leader is known. Returns undefined if this replica leads. Returns a refusal if another replica leads,
   * or if no leader is elected in time.
   */
  async require(deadlineMs: number): Promise<Refusal | undefined> {
    const { core } = this.#deps;
    if (this.#deps.isReadReplica) return this.notLeader();
    // Runs a turn to find out whether the storage limit has ended. A quiescent follower would run no other turn.
    if (this.#deps.driver.limit !== undefined) this.#deps.driver.turn();
    if (!this.#knowsLeader) {
      const waitMs = Math.min(deadlineMs, this.#deps.ports.timers.now() + LEADER_WAIT_MS);
      const known = this.await(waitMs);
      this.#deps.driver.turn((nowMs) => {
        core.wake(nowMs);
        core.tick(nowMs);
      });
      if (!(await known)) {
        const { limit } = this.#deps.driver;
        return this.unavailable(
          limit === undefined ? "no leader was elected in time" : limitReason(limit, this.#deps.ports),
        );
      }
    }
    return core.status.role === "leader" ? undefined : this.notLeader();
  }

  /** The refusal of a write that was certainly not applied. */
  notApplied(reason: string): Refusal {
    return this.#deps.core.status.role === "leader" ? this.unavailable(reason) : this.notLeader();
  }

  /**
   * Returns the final refusal for a write that no other replica could store either. That is so if the account's quota
   * or storage is used up, or if this leader is read-only, and thus the only member. Returns undefined if the write may succeed
   * elsewhere.
   */
  limitRefusal(): ReturnType<typeof limitRefusal> | undefined {
    const { core, driver, ports } = this.#deps;
    const { limit } = driver;
    const isLocal = limit === "full" && ports.storage.reserve?.isAccountFull !== true;
    if (limit === undefined || (isLocal && core.status.role !== "leader")) return undefined;
    return limitRefusal(limit, ports, ports.timers.now());
  }

  /** Replaces a reply that says "not applied, try again" by `limitRefusal`. */
  orLimit<Reply extends { readonly status: string }>(reply: Reply): Reply | Refusal {
    return reply.status === "unavailable" || reply.status === "not_leader" ? (this.limitRefusal() ?? reply) : reply;
  }

  notLeader(): Refusal {
    const { term, leader } = this.#deps.core.status;
    return { status: "not_leader", leader: replicaOf(leader), term };
  }

  unavailable(reason: string): Refusal {
    const { term, leader } = this.#deps.core.status;
    return { status: "unavailable", reason, term, leader: replicaOf(leader) };
  }
}
