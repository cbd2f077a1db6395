// Checks that the replicas of a shard hold the same state. Each replica hashes its state at the same log indexes.
// Followers send their newest hash with their acknowledgements, and the leader compares. A replica that differs from a
// majority rebuilds its state from the log and a snapshot, even if it leads. Without a majority, it is unknown which
// state is right, so there is only an alarm. The checks cost no calls and keep no group awake. Platform-free.

import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { StateCheck } from "../../raft/message.ts";
import type { Progress } from "../../raft/progress.ts";
import type { StateSummary } from "../../wire/protocol.ts";
import { DamagedStorageError } from "../damage.ts";
import type { ReplicaContext } from "../replica-context.ts";

/**
 * Number of log entries between two comparisons. A comparison takes some ten microseconds, and more if there are many
 * marks, so comparing costs at most a thousandth of the time.
 */
const CHECK_ENTRIES = 256;
/** Number of hashes of its own state that a replica remembers, to compare them with members that are behind. */
const CHECKS_KEPT = 16;
/**
 * Number of the method by which hashes are computed. Increase it when you change that method. Only hashes of the same
 * method are compared.
 */
const HASH_WAY = 1;
/**
 * Minimum time between two orders to the same member to rebuild its state. If the first did not help, the fault is
 * elsewhere.
 */
export const REPAIR_INTERVAL_MS = 10 * 60_000;

/** A member or a read replica, as its leader knows it. */
type Follower = Pick<Progress, "id" | "instance" | "check" | "repair">;

export class StateChecks {
  readonly #context: ReplicaContext;
  readonly #everyEntries: number;
  /** Hashes of this replica's own state, oldest first. */
  readonly #own: StateSummary[] = [];
  /** By member: when it was told to rebuild its state. Kept when the leadership changes. */
  readonly #repairedMs = new Map<string, number>();
  /** By member: log index of the state hash that last raised an alarm. The same hash raises no second alarm. */
  readonly #accusedAt = new Map<string, number>();

  constructor(context: ReplicaContext) {
    this.#context = context;
    this.#everyEntries = context.options.checkEntries ?? CHECK_ENTRIES;
  }

  /** Called when the entry at `index` has been applied. Hashes the state if it is time for that. */
  applied(index: number): void {
    if (index % this.#everyEntries !== 0) return;
    const summary = this.#summaryAt(index);
    if (summary === undefined) return;
    this.#own.push(summary);
    if (this.#own.length > CHECKS_KEPT) this.#own.shift();
    this.#context.core.stateCheck = checkOf(summary);
  }

  /** Hashes for tools that compare replicas, newest first. */
  all(): readonly StateSummary[] {
    const now = this.#summaryAt(this.#context.core.appliedIndex);
    const earlier = this.#own.filter(({ index }) => index !== now?.index).toReversed();
    return now === undefined ? earlier : [now, ...earlier];
  }

  #summaryAt(index: number): StateSummary | undefined {
    const { core, store } = this.#context;
    if (core.log.lost !== undefined) return undefined;
    return { index, hash: store.stateHash(), way: HASH_WAY, ranges: store.state.ranges };
  }

  /** Called when a snapshot has replaced the state. Earlier hashes no longer describe it, so they are forgotten. */
  replaced(): void {
    this.#own.length = 0;
    this.#context.core.stateCheck = undefined;
  }

  /**
   * Called at the end of a turn. Compares the hashes that have arrived, and rebuilds this replica's state if the leader
   * said so.
   */
  turnEnded(nowMs: number): void {
    const { core } = this.#context;
    if (core.mustBeginAnew) this.#beginAnew("the leader has found that a majority holds another state");
    if (!core.hasNewChecks) return;
    core.hasNewChecks = false;
    if (core.leaderState === undefined) return;
    this.#judge([...core.leaderState.progress.values(), ...core.observers.values()], nowMs);
  }

  #judge(members: readonly Follower[], nowMs: number): void {
    const { core } = this.#context;
    const { voters } = core.membership;
    const needed = quorumSize(voters.length);
    const compared = members.flatMap((member) => {
      const own = this.#own.find(({ index, way }) => index === member.check?.index && way === member.check.way);
      return own === undefined || member.check === undefined ? [] : [{ member, check: member.check, own }];
    });
    this.#context.counters.states_compared += compared.length;
    const differing = compared.filter(({ check, own }) => check.hash !== own.hash);
    const agreeing = compared.filter(({ check, own, member }) => check.hash === own.hash && voters.includes(member.id));
    const isMajority = agreeing.length + (voters.includes(core.id) ? 1 : 0) >= needed;
    for (const { member, check } of differing) this.#accuse(member, check, isMajority, nowMs);
    for (const { check: first } of differing) {
      const same = differing.filter(({ check }) => check.index === first.index && check.hash === first.hash);
      const against = same.filter(({ member }) => voters.includes(member.id));
      if (against.length >= needed) this.#beginAnew("this replica leads, and a majority holds another state");
    }
  }

  #accuse(follower: Follower, { index }: StateCheck, isMinority: boolean, nowMs: number): void {
    const { counters, ports } = this.#context;
    const { id } = follower;
    const sinceMs = nowMs - (this.#repairedMs.get(id) ?? Number.NEGATIVE_INFINITY);
    const mayRepair = isMinority && sinceMs >= REPAIR_INTERVAL_MS;
    if (this.#accusedAt.get(id) !== index) {
      this.#accusedAt.set(id, index);
      counters.divergences++;
      ports.diverged?.({ member: id, index, isRepaired: mayRepair });
    }
    if (!mayRepair) return;
    this.#repairedMs.set(id, nowMs);
    follower.repair = follower.instance;
    counters.repairs++;
  }

  #beginAnew(why: string): never {
    this.#context.ports.storage.condemn();
    throw new DamagedStorageError(why);
  }
}

function checkOf({ index, hash, way }: StateSummary): StateCheck {
  return { index, hash, way };
}
