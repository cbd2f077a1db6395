// Tracks the last contact with the leader, for reads that do not ask it. A quiescent group sends no messages, so a
// replica could miss the newest write forever. Platform-free.

import { inTime } from "../../../common/time/in-time.ts";
import { voterOrder } from "../../raft/rounds.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";

/** How long after the last contact a replica answers `eventual` reads without asking another replica. */
export const EVENTUAL_AGE_MS_MAX = 60_000;

/** How long an `eventual` read waits for the other replica. Without an answer, it reads the local state. */
const ANSWER_MS_MAX = 250;

type ContactDeps = Ports<"timers" | "transport"> & Services<"core">;

export class Contact {
  readonly #deps: ContactDeps;
  #checkedMs = Number.NEGATIVE_INFINITY;
  #check: Promise<boolean> | undefined;

  constructor(deps: ContactDeps) {
    this.#deps = deps;
  }

  /** Whether this replica may have missed writes for longer than an `eventual` read allows. */
  isLost(nowMs: number): boolean {
    const { core } = this.#deps;
    const heardMs =
      core.leaderStatus(nowMs)?.quorumAckMs ?? core.status.leaderClock?.receivedMs ?? Number.NEGATIVE_INFINITY;
    return nowMs - Math.max(heardMs, this.#checkedMs) >= EVENTUAL_AGE_MS_MAX;
  }

  /**
   * Asks the replica that most probably has the newest entry. Returns whether this replica lacks an entry, or does not
   * know that it is committed. Reads that arrive meanwhile share the call.
   */
  isBehind(): Promise<boolean> {
    this.#check ??= this.#ask().finally(() => {
      this.#check = undefined;
    });
    return this.#check;
  }

  async #ask(): Promise<boolean> {
    const { core, ports } = this.#deps;
    const startedMs = ports.timers.now();
    const { id, lastIndex, leader, membership } = core.status;
    const peer = leader ?? voterOrder(id, membership.voters, lastIndex)[0];
    if (peer === undefined) return false;
    const pong = await inTime(ports.transport.ping(peer), ANSWER_MS_MAX, ports.timers);
    if (pong === undefined) return false;
    if (pong.term > core.status.term || pong.lastIndex > core.status.appliedIndex) return true;
    this.#checkedMs = startedMs;
    return false;
  }
}
