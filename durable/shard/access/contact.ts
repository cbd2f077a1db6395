// Keeps a replica's state and time recent enough for reads that do not ask the leader. A quiescent group sends no messages,
// so a replica could miss the newest write forever, and after hibernation its time stands at the last write. Platform-free.
//
// Invariant: while a majority is reachable, a weaker read uses a state and a time that the group has confirmed within
// EVENTUAL_AGE_MS_MAX. The check uses pings, so it stores nothing and wakes no group.

import { inTime } from "../../../common/time/in-time.ts";
import { quorumSize } from "../../../routing/topology/quorum.ts";
import type { RowPosition } from "../../store/model/entry.ts";
import type { Pong } from "../../wire/peer-message.ts";
import type { Ports } from "../host/replica-options.ts";
import { changesAfter } from "../mechanisms/expiry-guard.ts";
import { logTail } from "../mechanisms/log-tail.ts";
import type { Services } from "../mechanisms/services.ts";
import type { ClockReading } from "../mechanisms/shard-clock.ts";

/** How long after the last contact a replica answers weaker reads without asking another replica. */
export const EVENTUAL_AGE_MS_MAX = 60_000;

/** How long a check waits for a majority, whose objects may have to start cold. */
export const MAJORITY_WAIT_MS = 1_250;
/**
 * How long a check waits before it asks the voters beyond a majority. If the previous check reached no majority, this
 * is the whole wait.
 */
export const SHORT_WAIT_MS = 250;
/**
 * Maximum age of the state for a scan, if any value has a lifetime. A scan cannot name the rows to check in advance.
 */
const SCAN_AGE_MS_MAX = 1_000;
const NEVER = Number.NEGATIVE_INFINITY;

/**
 * `behind`: this replica lacks an entry, or does not know that it is committed. `no_time`: it has values with a lifetime,
 * and only a leader can tell it the time. `partitioned`: no majority has answered.
 */
type Verdict = "current" | "behind" | "no_time" | "partitioned";

type Received = Pong & ClockReading & { readonly from: string };

type ContactDeps = Ports<"timers" | "transport"> & Services<"clock" | "core" | "store">;

export class Contact {
  readonly #deps: ContactDeps;
  #checkedMs = NEVER;
  /** The time of the last successful check, by the shard's clock. */
  #checkedClockMs = NEVER;
  #wasPartitioned = false;
  #check: Promise<Verdict> | undefined;

  constructor(deps: ContactDeps) {
    this.#deps = deps;
  }

  /** Whether the last check has reached no majority, and this replica's state is too old for weaker reads. */
  get isPartitioned(): boolean {
    return this.#wasPartitioned && this.#ageAt(this.#deps.ports.timers.now()) >= EVENTUAL_AGE_MS_MAX;
  }

  /**
   * Whether a weaker read of these keys needs a check first. A scan passes no keys.
   *
   * A value whose sliding lifetime seems to have ended needs a check too, because the follower of a quiescent group may
   * lack the last extension. Its misses would extend nothing, so the value would expire although it is being read.
   */
  isNeeded(keys: readonly RowPosition[], nowMs: number): boolean {
    const { clock, core, store } = this.#deps;
    const ageMs = this.#ageAt(nowMs);
    if (ageMs >= EVENTUAL_AGE_MS_MAX) return true;
    if (store.usage.expiring === 0 || core.status.role === "leader") return false;
    if (keys.length === 0) return ageMs >= SCAN_AGE_MS_MAX;
    const sinceMs = Math.max(store.clockMs, this.#checkedClockMs);
    return keys
      .map(({ slot, key }) => store.peek(slot, key))
      .some((row) => row?.extras?.slidingMs !== undefined && changesAfter(sinceMs, row, { clockMs: clock.at(nowMs) }));
  }

  /**
   * Returns the age of the oldest write that this replica may lack. A recent election or append alone does not reset
   * the age. When a group wakes after hours, neither shows that a replica has applied the last write.
   */
  #ageAt(nowMs: number): number {
    const { core, store } = this.#deps;
    const { freshAsOfMs, leaderClock } = core.status;
    const leader = core.leaderStatus(nowMs);
    const clock = leader === undefined ? leaderClock : { sentAtMs: nowMs, receivedMs: nowMs };
    // Every write that this replica lacks is later than the last one that it has applied.
    const appliedMs = clock === undefined ? NEVER : clock.receivedMs - Math.max(0, clock.sentAtMs - store.clockMs);
    const ledMs = leader?.isReadable === true ? leader.quorumAckMs : NEVER;
    return nowMs - Math.max(freshAsOfMs, appliedMs, ledMs, this.#checkedMs);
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
    const finishedTerm = core.status.lastTerm;
    const pongs = await this.#ping(finishedTerm);
    const clocks = this.#withLastLeader(pongs, finishedTerm);
    const { appliedIndex, lastIndex, lastTerm, membership, term } = core.status;
    this.#wasPartitioned = pongs.length < quorumSize(membership.voters.length);
    if (this.#wasPartitioned) return "partitioned";
    // Unapplied no-op entries of elections count as known, because they change no value. Otherwise each wake of the
    // group would cause the next election.
    const isTailEmpty = lastTerm === term && logTail(core)?.every(({ kind }) => kind === "noop");
    const knownIndex = isTailEmpty ? lastIndex : appliedIndex;
    if (pongs.some((pong) => pong.term > term || pong.lastIndex > knownIndex)) return "behind";
    if (clocks?.every(({ sentAtMs }) => sentAtMs > NEVER)) clock.confirm(clocks);
    else if (store.usage.expiring > 0) return "no_time";
    this.#checkedMs = startedMs;
    this.#checkedClockMs = clock.at(startedMs);
    return "current";
  }

  /**
   * Returns pongs among which is the last leader's. Returns undefined if no majority has answered, or if a silent voter
   * may have led. `finishedTerm` is the term of this replica's last entry when it sent the pings.
   */
  #withLastLeader(pongs: readonly Received[], finishedTerm: number): readonly Received[] | undefined {
    const { lastTerm, membership, term } = this.#deps.core.status;
    // Requires a majority even if the leader has answered, because a quiescent leader may not know that it was deposed.
    if (pongs.length < quorumSize(membership.voters.length)) return undefined;
    // An entry of a later term shows that such a leader has a successor.
    const leader = pongs.find((pong) => pong.from === pong.leader && pong.term >= lastTerm);
    if (leader !== undefined) return [leader];
    // The winner of a finished election has a vote in every majority. Only an entry of the term shows that the election
    // has finished, because a candidate may restart before it has won, and leave all replicas quiescent again. That
    // entry must be older than the pings, or the pongs may lack the votes that decided the election.
    const isFinished = finishedTerm === term;
    const votes = isFinished ? pongs.flatMap((pong) => (pong.term === term ? (pong.vote ?? []) : [])) : [];
    const hasWinner = votes.length > 0 && votes.every((vote) => pongs.some(({ from }) => from === vote));
    return hasWinner || pongs.length === membership.voters.length ? pongs : undefined;
  }

  /**
   * Returns the voters' answers, with this replica's own, as soon as they include the last leader's. Calls are billed, so
   * it first asks only a majority with the probable leader.
   */
  async #ping(finishedTerm: number): Promise<readonly Received[]> {
    const { core, ports } = this.#deps;
    const { id, lastIndex, leader, membership, probableWinner: vote, term } = core.status;
    const own: Pong = { term, lastIndex, vote, sentAtMs: ports.timers.now() };
    const pongs: Received[] = [];
    const [majority, wasPartitioned] = [quorumSize(membership.voters.length), this.#wasPartitioned];
    const complete = Promise.withResolvers<void>();
    const ask = async (from: string) => {
      const { sentAtMs = NEVER, ...pong } = from === id ? own : await ports.transport.ping(from);
      pongs.push({ ...pong, from, sentAtMs, receivedMs: ports.timers.now() });
      // A late majority ends the partition too. Otherwise it would never seem to end with distant voters, which always
      // answer after the short wait.
      if (pongs.length >= majority) this.#wasPartitioned = false;
      if (this.#withLastLeader(pongs, finishedTerm) !== undefined) complete.resolve();
    };
    const wait = (calls: Promise<unknown>, ms: number) =>
      inTime(Promise.race([calls, complete.promise]), ms, ports.timers);
    const rank = (voter: string) => [vote, leader, id].lastIndexOf(voter);
    const voters = membership.voters.toSorted((left, right) => rank(right) - rank(left));
    const first = Promise.allSettled((wasPartitioned ? voters : voters.slice(0, majority)).map(ask));
    await wait(first, SHORT_WAIT_MS);
    if (wasPartitioned || this.#withLastLeader(pongs, finishedTerm) !== undefined) return pongs;
    const rest = Promise.allSettled(voters.slice(majority).map(ask)).then(
      async () => pongs.length < majority && (await first),
    );
    await wait(rest, MAJORITY_WAIT_MS - SHORT_WAIT_MS);
    return pongs;
  }
}
