// Pure. Decides when a leader makes a pass of garbage collection, and holds the report of the last one
// (maintenance/README.md). Other parts file requests and read the report. Only the collector begins and ends a pass.

import { invariant } from "../../../common/invariant.ts";
import { ALL_NAMESPACES } from "../../../common/keys/keyspace.ts";
import type { PassPace, SlotSpread } from "../../store/model/entry.ts";
import type { DeadRows } from "../../store/state/dead-rows.ts";
import type { OpenUploads } from "./open-uploads.ts";
import { OrphanList } from "./orphan-list.ts";
import { charged, debtOf, NO_DEBT, type PassWork } from "./pass-pace.ts";
import { SlotSizes } from "./slot-sizes.ts";

/**
 * How long writes wait for a pass at most. A client pauses at least this long after the retryable refusal, so its first
 * retry gets the final answer. The rate limiter's overflow, Better Auth's revocation and the alert for refused writes
 * need that answer.
 */
export const COLLECTION_WAIT_MS = 1_000;
/** The pause between two waits, in which the writes that have waited in their requests get their answers. */
const WAIT_PAUSE_MS = 100;
/** The pause after a wait that has sent clients away. Their retries must get the final answer, and not another wait. */
const RETRY_PAUSE_MS = 3 * COLLECTION_WAIT_MS;
/** Pause between two slices. They take 3 % of the time, and a pass over 250,000 rows takes 80 s in a busy shard. */
export const SLICE_INTERVAL_MS = 80;
/** Pause between two routine slices while slots move. The moves need the time, and a recount follows them anyway. */
const RESIZE_INTERVAL_MS = 1_000;
/** Pause between two routine passes. While the group is awake, dead rows stay at most for this pause and one pass. */
export const PASS_PAUSE_MS = 60_000;
/** Pause between two passes while memory for purges is short, or writes are refused because of slots that have left. */
export const SHORT_PAUSE_MS = 1_000;
/** How long a recount is put off if the pace allows none. */
const RECOUNT_DELAY_MS = 45_000;
/** The debt, in passes, that is allowed after a caller has made room. Its next write should find that room. */
const REMOVAL_CREDIT = 2;

interface Rule {
  /** The pause between two slices. */
  readonly intervalMs: number;
  /** Discards a running pass, which has not seen the rows that died behind it. */
  readonly restarts?: true;
  /** Gives the collector turns of its own. Hibernation would otherwise discard the pass. */
  readonly mustEnd?: true;
  /** Wakes the group, so that all replicas learn of the removals. */
  readonly wakes?: true;
  /** Runs even while an operator has paused background work. */
  readonly ignoresPause?: true;
  /** Adds to the debt (pass-pace.ts). */
  readonly isPaced?: true;
}

const RULES = {
  /** A limit is exceeded, and values may be evicted. */
  eviction: { intervalMs: 0, wakes: true, ignoresPause: true },
  /** Writes wait to learn whether the shard is full. After COLLECTION_WAIT_MS, only `write_refused` is left. */
  write_waits: { intervalMs: 5, restarts: true, mustEnd: true, ignoresPause: true, isPaced: true },
  write_refused: { intervalMs: SLICE_INTERVAL_MS, mustEnd: true, wakes: true, ignoresPause: true, isPaced: true },
  /** The counters call for a split, and only live data may cause one. */
  split_waits: { intervalMs: 5, restarts: true, mustEnd: true, isPaced: true },
  /** A move has finished, or a warning may rest on dead rows. */
  recount: { intervalMs: SLICE_INTERVAL_MS, mustEnd: true, wakes: true, isPaced: true },
  /** Memory for purges is short. */
  purges: { intervalMs: SLICE_INTERVAL_MS, mustEnd: true },
  /** The shard has reached the next size of growth.ts, and a routine pass is due. */
  grown: { intervalMs: SLICE_INTERVAL_MS, mustEnd: true },
  routine: { intervalMs: SLICE_INTERVAL_MS },
} as const satisfies Record<string, Rule>;

export type Reason = keyof typeof RULES;

/** What a whole pass has found. */
export interface PassReport extends PassWork {
  readonly endedMs: number;
  /** The store's revision when the pass began. */
  readonly revision: number;
  /** The budget that the kept rows need which were alive when the pass saw them. */
  readonly keptBytes: number;
  /** Whether rows still need purges from before the pass. */
  readonly needsPurges: boolean;
  /** The namespaces, or ALL_NAMESPACES, in which the pass has found nothing to evict. */
  readonly exhausted: readonly string[];
}

/** The state of the shard at the end of a turn. */
export interface Situation {
  /** As in `Evictor`. */
  readonly overLimit: readonly string[];
  /** Whether an operator has paused background work. */
  readonly isPaused: boolean;
  /** Whether routine passes must wait. */
  readonly isBusy: boolean;
  readonly isResizing: boolean;
}

/** What the collector should do now. */
export interface Plan {
  readonly reasons: readonly Reason[];
  /** Slices count only once their clock has reached this time, at which the newest paced request was made. */
  readonly sinceMs: number;
  readonly intervalMs: number;
  readonly restarts: boolean;
  readonly mustEnd: boolean;
  readonly wakes: boolean;
}

/** The part of the store that the schedule reads. */
export interface ScheduledStore {
  readonly revision: number;
  readonly clockMs: number;
  readonly deadRows: DeadRows;
  readonly passPace: PassPace | undefined;
  readonly shardMetadata: { readonly purges: number; readonly isHalfFullOfPurges: boolean };
}

export class PassSchedule {
  readonly orphans = new OrphanList();
  readonly slotSizes = new SlotSizes();
  readonly #store: ScheduledStore;
  /** From when each request counts. A request stays until a pass has answered it. */
  readonly #requests = new Map<Reason, number>();
  /** The reasons for which the running pass began. Undefined: none is running. */
  #running: readonly Reason[] | undefined;
  #report: (PassReport & { readonly reasons: readonly Reason[] }) | undefined;
  /** Undefined: the store has the newest pace. */
  #pace: PassPace | undefined;
  /** When a write was last refused for lack of space, unless a pass has ended since. */
  #refusedMs = Number.NEGATIVE_INFINITY;
  /** Whether the last wait has made a client retry. */
  #hasSentAway = false;

  constructor(store: ScheduledStore) {
    this.#store = store;
  }

  /** The last whole pass of this leadership. */
  get report(): (PassReport & { readonly reasons: readonly Reason[] }) | undefined {
    return this.#report;
  }

  get pace(): PassPace {
    return this.#pace ?? this.#store.passPace ?? NO_DEBT;
  }

  /**
   * How the kept data is spread over slots. Before this leader's first pass, an earlier leader's count serves until its debt is
   * paid. A shard that no split can divide would otherwise count its slots again at each start.
   */
  spreadAt(nowMs: number): SlotSpread | undefined {
    if (this.#report !== undefined) return this.slotSizes.spread;
    return debtOf(this.pace, nowMs) > 0 ? this.pace.spread : undefined;
  }

  /** From when the request for this reason counts, or undefined if there is none. */
  requestedMs(reason: Reason): number | undefined {
    return this.#requests.get(reason);
  }

  isWaiting(nowMs: number): boolean {
    // The clock may have been set back.
    return Math.abs(nowMs - (this.#requests.get("write_waits") ?? Number.NEGATIVE_INFINITY)) < COLLECTION_WAIT_MS;
  }

  /** Whether writes find no space. Parts without a value then have a short grace time. */
  isRefusing(nowMs: number): boolean {
    return nowMs < this.#refusedMs + PASS_PAUSE_MS;
  }

  /** Whether a pass has lately found nothing to evict for the budget. It counts during the next pass too. */
  isExhausted(nowMs: number): boolean {
    return this.#exhausted(nowMs - PASS_PAUSE_MS).includes(ALL_NAMESPACES);
  }

  // --- requests ---

  /** Begins a wait if dead rows may hold the space that a write needs, and the pace allows. Returns whether it must wait. */
  maybeWait(nowMs: number, uploads: OpenUploads): boolean {
    const { deadRows } = this.#store;
    const pauseMs = this.#hasSentAway ? RETRY_PAUSE_MS : deadRows.hasRemovals ? 0 : WAIT_PAUSE_MS;
    const isPaused = this.#report?.reasons.includes("write_waits") === true && this.#restMs(nowMs) < pauseMs;
    const mayBegin = !this.#requests.has("write_waits") && !isPaused;
    if (mayBegin && deadRows.mayExist(this.#clockAt(nowMs), uploads) && this.#isAffordable(nowMs, 0)) {
      this.#hasSentAway = false;
      for (const reason of ["write_waits", "write_refused"] as const) this.#request(reason, nowMs);
    }
    return this.isWaiting(nowMs);
  }

  /** Called when a retryable refusal for lack of space goes to the client. */
  noteSentAway(): void {
    this.#hasSentAway ||= this.#requests.has("write_waits");
  }

  /**
   * Called when a request finds no space. The pass may begin with more debt than a wait. So steady refusals use up the pace
   * for passes in the background, and none of them waits.
   */
  noteRefusal(nowMs: number): void {
    this.#refusedMs = nowMs;
    const { deadRows } = this.#store;
    const isPaced = deadRows.hasMoved ? this.#restMs(nowMs) >= SHORT_PAUSE_MS : this.#isAffordable(nowMs, 1);
    const isUseful = (deadRows.mayExist(this.#clockAt(nowMs)) && isPaced) || this.#requests.has("split_waits");
    if (isUseful) this.#request("write_refused", nowMs);
  }

  /** Asks for a pass that confirms the size before a split. Only refused writes make it exceed the pace. */
  requestSize(nowMs: number): void {
    if (this.isRefusing(nowMs) || debtOf(this.pace, nowMs) <= REMOVAL_CREDIT) this.#request("split_waits", nowMs);
  }

  /**
   * Whether a recount would begin, now or within RECOUNT_DELAY_MS. One for expired rows waits for the pace. It also waits for a
   * pause, because each recount wakes the group, and an idle one would otherwise never sleep.
   */
  mayRecount(deadRows: DeadRows, stored: PassPace | undefined, nowMs: number): boolean {
    const isPaid = debtOf(this.#pace ?? stored ?? NO_DEBT, nowMs) === 0 && this.#restMs(nowMs) >= PASS_PAUSE_MS;
    return deadRows.hasMoved || deadRows.hasRemovals || (deadRows.mayExist(this.#clockAt(nowMs)) && isPaid);
  }

  requestRecount(nowMs: number): void {
    this.#request("recount", debtOf(this.pace, nowMs) <= REMOVAL_CREDIT ? nowMs : nowMs + RECOUNT_DELAY_MS);
  }

  noteGrowth(nowMs: number): void {
    if (this.#running !== undefined || this.#isRoutineDue(nowMs)) this.#request("grown", nowMs);
  }

  // --- the collector's side ---

  /** Returns undefined if there is nothing to do. */
  plan(situation: Situation, nowMs: number): Plan | undefined {
    const reasons = this.#reasons(situation, nowMs);
    // A pass that runs in spite of a pause serves the other reasons too.
    if (!reasons.some((reason) => !situation.isPaused || has(reason, "ignoresPause"))) return undefined;
    const isWaiting = reasons.includes("write_waits");
    const isIdle = situation.isResizing && reasons.every((reason) => reason === "routine" || reason === "grown");
    // A pass for waiting writes is recent enough for a split too.
    const restarting = isWaiting ? (["write_waits"] as const) : reasons.filter((reason) => has(reason, "restarts"));
    return {
      reasons,
      sinceMs: Math.min(
        nowMs,
        Math.max(...reasons.map((one) => (has(one, "isPaced") && this.#requests.get(one)) || 0)),
      ),
      intervalMs: isIdle ? RESIZE_INTERVAL_MS : Math.min(...reasons.map((reason) => RULES[reason].intervalMs)),
      restarts: restarting.some((reason) => this.#running?.includes(reason) === false),
      mustEnd:
        reasons.some((reason) => has(reason, "mustEnd")) || (reasons.includes("eviction") && this.isRefusing(nowMs)),
      // Waking may append an entry, and a pass cannot use the leader's clock until that entry is applied.
      wakes: !isWaiting && reasons.some((reason) => has(reason, "wakes")),
    };
  }

  passBegan({ reasons }: Plan): void {
    invariant(reasons.length > 0, "a pass has a reason");
    this.#running = reasons;
    this.orphans.passBegan();
    this.slotSizes.passStarted();
  }

  passEnded(report: PassReport): void {
    const running = this.#running;
    invariant(running !== undefined, "only a running pass ends");
    // A pass that began too late for a wait has seen the same rows, and only the writes have given up.
    const isAnswered = (reason: Reason): boolean => reason !== "split_waits" || running.includes(reason);
    const answered = [...this.#requests.keys()].filter(isAnswered);
    for (const reason of answered) this.#requests.delete(reason);
    this.#report = { ...report, reasons: answered };
    this.#running = undefined;
    this.#refusedMs = Number.NEGATIVE_INFINITY;
    this.orphans.passEnded();
    this.slotSizes.passEnded();
    const isPaced = answered.some((reason) => has(reason, "isPaced"));
    this.#pace = {
      ...(isPaced ? charged(this.pace, report, report.endedMs) : this.pace),
      spread: this.slotSizes.spread,
    };
  }

  /** Forgets everything. Removals that the last leader has proposed may never be applied, and a follower counts no writes. */
  leadershipChanged(): void {
    this.#requests.clear();
    this.#running = undefined;
    this.#report = undefined;
    this.#pace = undefined;
    this.#refusedMs = Number.NEGATIVE_INFINITY;
    this.orphans.clear();
    this.slotSizes.leadershipChanged();
  }

  #reasons({ overLimit, isBusy }: Situation, nowMs: number): Reason[] {
    const reasons: Reason[] = [];
    for (const [reason, fromMs] of this.#requests) {
      const isActive = reason === "write_waits" ? this.isWaiting(nowMs) : !isPutOff(fromMs, nowMs);
      if (isActive) reasons.push(reason);
    }
    const isRunning = this.#running !== undefined;
    // A limit for which the last pass found nothing is ignored until the next routine pass may begin.
    if (overLimit.some((limit) => isRunning || !this.#exhausted(nowMs).includes(limit))) reasons.push("eviction");
    const { isHalfFullOfPurges } = this.#store.shardMetadata;
    if (isHalfFullOfPurges && (isRunning || this.#restMs(nowMs) >= SHORT_PAUSE_MS)) reasons.push("purges");
    if (!isBusy && (isRunning || this.#isRoutineDue(nowMs))) reasons.push("routine");
    return reasons;
  }

  /** Whether it is time for a pass, and the pass could find dead rows, forget purges or correct the sizes of slots. */
  #isRoutineDue(nowMs: number): boolean {
    if (this.#restMs(nowMs) < PASS_PAUSE_MS) return false;
    const { deadRows, revision, shardMetadata } = this.#store;
    if (deadRows.mayExist(this.#clockAt(nowMs))) return true;
    const hasChanged = revision !== this.#report?.revision;
    // Purges that no row needs were kept for a fill lease.
    if (shardMetadata.purges > 0 && (hasChanged || this.#report?.needsPurges !== true)) return true;
    return hasChanged && this.slotSizes.isRecountWanted;
  }

  #request(reason: Reason, fromMs: number): void {
    if (!this.#requests.has(reason)) this.#requests.set(reason, fromMs);
  }

  /** `credit`: the debt, in passes, that is allowed in any case. */
  #isAffordable(nowMs: number, credit: number): boolean {
    return debtOf(this.pace, nowMs) <= credit + (this.#store.deadRows.hasRemovals ? REMOVAL_CREDIT : 0);
  }

  /** The time by which rows expire. The leader's own clock may be behind that of the log. */
  #clockAt(nowMs: number): number {
    return Math.max(nowMs, this.#store.clockMs);
  }

  /** The time since the last pass. */
  #restMs(nowMs: number): number {
    return nowMs - (this.#report?.endedMs ?? Number.NEGATIVE_INFINITY);
  }

  #exhausted(nowMs: number): readonly string[] {
    return this.#restMs(nowMs) < PASS_PAUSE_MS ? (this.#report?.exhausted ?? []) : [];
  }
}

function has(reason: Reason, property: Exclude<keyof Rule, "intervalMs">): boolean {
  return property in RULES[reason];
}

/** A request further ahead than any delay means that the clock was set back. */
function isPutOff(fromMs: number, nowMs: number): boolean {
  return nowMs < fromMs && fromMs - nowMs <= RECOUNT_DELAY_MS;
}
