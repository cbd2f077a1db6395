// Checks the plan of a move before its source decides it. Platform-free.
//
// Invariant: a move is decided only after a majority of its source has stored a topology that lists it. A Directory that
// loses its storage hears a majority of every shard (restoration.ts), so it never forgets a decided move. Otherwise the
// slot would have no owner, and the target would drop its only copy.

import { inTime } from "../../../common/time/in-time.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { SlotMove } from "../../../routing/topology/topology.ts";
import type { Options, Ports } from "../host/replica-options.ts";

/** How long to wait for a majority. Calls may wait for seconds in the queue of an overloaded replica. */
const ANSWER_MS_MAX = 8_000;

type PlanQuorumDeps = Options<"name"> & Ports<"hasPlan" | "ownership" | "timers">;

export class PlanQuorum {
  readonly #deps: PlanQuorumDeps;
  /** The running or successful round of calls. All moves of a resize share it. */
  #round: { readonly epoch: number; readonly isStored: Promise<boolean> } | undefined;

  constructor(deps: PlanQuorumDeps) {
    this.#deps = deps;
  }

  /** Whether this replica's topology still wants the move. */
  isWanted({ slot, epoch, from }: SlotMove): boolean {
    const { view } = this.#deps.ports.ownership;
    return view.movesFrom(from).some((listed) => listed.slot === slot && listed.epoch === epoch);
  }

  /** Whether a majority has stored the plan of a move that this replica's topology lists. Never rejects. */
  async isStored(move: SlotMove): Promise<boolean> {
    if (this.#round?.epoch !== move.epoch) this.#round = { epoch: move.epoch, isStored: this.#ask(move) };
    const round = this.#round;
    const isStored = await round.isStored;
    if (!isStored && this.#round === round) this.#round = undefined;
    return isStored;
  }

  async #ask({ from, epoch }: SlotMove): Promise<boolean> {
    const { hasPlan, ownership, timers } = this.#deps.ports;
    if (hasPlan === undefined) return true;
    const replicas = ownership.view.shard(from)?.replicas ?? [];
    const majority = Promise.withResolvers<boolean>();
    let count = 0;
    const calls = replicas.map(async (replica) => {
      const isStored = replica.name === this.#deps.options.name || (await hasPlan(replica, epoch));
      if (isStored && ++count >= quorumSize(replicas.length)) majority.resolve(true);
    });
    return (await inTime(Promise.race([majority.promise, Promise.allSettled(calls)]), ANSWER_MS_MAX, timers)) === true;
  }
}
