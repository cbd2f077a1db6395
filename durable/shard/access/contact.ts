// Keeps a replica's state and time recent enough for reads that do not ask the leader. A quiescent group sends no messages,
// so a replica could miss the newest write forever, and after hibernation its time stands at the last write. Platform-free.
//
// Invariant: while a majority is reachable, a weaker read uses a state and a time that the group has confirmed within
// EVENTUAL_AGE_MS_MAX. The check uses pings, so it stores nothing and wakes no group.

import { inTime } from "../../../common/time/in-time.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { Pong } from "../../wire/peer-message.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { ClockReading } from "../mechanisms/shard-clock.ts";

/** How long after the last contact a replica answers weaker reads without asking another replica. */
export const EVENTUAL_AGE_MS_MAX = 60_000;

/** How long a check waits for a majority, whose objects may have to start cold. */
export const MAJORITY_WAIT_MS = 1_250;
/** How long it waits for the voters beyond a majority, and for a majority that the previous check has not reached. */
export const SHORT_WAIT_MS = 250;
const NEVER = Number.NEGATIVE_INFINITY;

/**
 * `behind`: this replica lacks an entry, or does not know that it is committed. `no_time`: it has values with a lifetime,
 * and only a leader can tell it the time. `partitioned`: neither a leader nor a majority has answered.
 */
type Verdict = "current" | "behind" | "no_time" | "partitioned";

type Received = Pong & ClockReading;

type ContactDeps = Ports<"timers" | "transport"> & Services<"clock" | "core" | "store">;

export class Contact {
  readonly #deps: ContactDeps;
  #checkedMs = NEVER;
  #wasPartitioned = false;
  #check: Promise<Verdict> | undefined;

  constructor(deps: ContactDeps) {
    this.#deps = deps;
  }

  /**
   * Whether this replica may lack a write that is older than a weaker read allows. Race: a group wakes after hours. Neither
   * its election nor its first append shows that a replica has applied the last write.
   */
  isLost(nowMs: number): boolean {
    const { core, store } = this.#deps;
    const { freshAsOfMs, leaderClock } = core.status;
    const leader = core.leaderStatus(nowMs);
    const clock = leader === undefined ? leaderClock : { sentAtMs: nowMs, receivedMs: nowMs };
    // Every write that this replica lacks is later than the last one that it has applied.
    const appliedMs = clock === undefined ? NEVER : clock.receivedMs - Math.max(0, clock.sentAtMs - store.clockMs);
    const ledMs = leader?.isReadable === true ? leader.quorumAckMs : NEVER;
    return nowMs - Math.max(freshAsOfMs, appliedMs, ledMs, this.#checkedMs) >= EVENTUAL_AGE_MS_MAX;
  }

  /** Compares this replica's log with those of the voters, and sets its time. Reads that arrive meanwhile share the calls. */
  check(): Promise<Verdict> {
    this.#check ??= this.#ask().finally(() => {
      this.#check = undefined;
    });
    return this.#check;
  }

  async #ask(): Promise<Verdict> {
    const { clock, core, ports, store } = this.#deps;
    const startedMs = ports.timers.now();
    const { voters } = core.status.membership;
    const { pongs, leader } = await this.#ping(voters);
    this.#wasPartitioned = leader === undefined && pongs.length < quorumSize(voters.length);
    if (this.#wasPartitioned) return "partitioned";
    const { appliedIndex, term } = core.status;
    if (pongs.some((pong) => pong.term > term || pong.lastIndex > appliedIndex)) return "behind";
    // The last leader is one of the voters, so the earliest of all their clocks is not ahead of its clock.
    const clocks = leader === undefined ? (pongs.length === voters.length ? pongs : []) : [leader];
    if (clocks.length > 0) clock.confirm(clocks);
    else if (store.usage.expiring > 0) return "no_time";
    this.#checkedMs = startedMs;
    return "current";
  }

  /** Returns the voters' answers, with this replica's own. The answer of a leader ends the wait. */
  async #ping(voters: readonly string[]): Promise<{ readonly pongs: readonly Received[]; readonly leader?: Received }> {
    const { core, ports } = this.#deps;
    const { id, lastIndex, term } = core.status;
    const answers: { pongs: Received[]; leader?: Received } = { pongs: [] };
    const [majority, complete] = [Promise.withResolvers<true>(), Promise.withResolvers<true>()];
    const calls = voters.map(async (voter) => {
      const sent = voter === id ? { term, lastIndex, sentAtMs: ports.timers.now() } : await ports.transport.ping(voter);
      const pong: Received = { ...sent, receivedMs: ports.timers.now() };
      if (answers.pongs.push(pong) >= quorumSize(voters.length)) majority.resolve(true);
      if (pong.leader !== voter) return;
      answers.leader = pong;
      complete.resolve(true);
    });
    void Promise.allSettled(calls).then(() => complete.resolve(true));
    const waitMs = this.#wasPartitioned ? SHORT_WAIT_MS : MAJORITY_WAIT_MS;
    if (await inTime(Promise.race([majority.promise, complete.promise]), waitMs, ports.timers))
      await inTime(complete.promise, SHORT_WAIT_MS, ports.timers);
    return answers;
  }
}
