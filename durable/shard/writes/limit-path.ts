// Rate limits at the leader. While many requests come, most are answered from memory: the leader has logged an
// allowance
// for them (limit.ts). Platform-free.
//
// Invariants:
// - The leader takes nothing from an allowance once it has sent the entry that settles it. So no take is lost.
// - Every log entry of a limit settles its allowance. After an entry that may open an allowance, the limit's next entry
//   waits until the first is applied. So an allowance counts as fully used only if its leader has died or cannot write.
// - The leader settles an allowance before its memory becomes unreachable: before it can hibernate, before it transfers
//   leadership, and before the slot moves.

import { limitKey } from "../../../common/keys/keyspace.ts";
import { LruCache } from "../../../common/lru-cache.ts";
import type { LimitMutation } from "../../store/command.ts";
import { ALLOWANCE_MS, add, decideLimit, encodeTakes, hasAllowance, type Take } from "../../store/commands/limit.ts";
import type { Refusal } from "../../wire/protocol.ts";
import { LEADER_WAIT_MS } from "../host/ports.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Known, WriteResult } from "../mechanisms/pending-write.ts";
import type { Services } from "../mechanisms/services.ts";

/**
 * Maximum number of open allowances. Requests of further limits go into the log. One allowance has up to 256 takes, so
 * all together have 10 MB at most, and usually far less.
 */
export const ALLOWANCES_MAX = 1_024;
/** Maximum number of requests that wait for the log entry of another one. Further ones are refused. */
const WAITING_MAX = 8_192;
/** Minimum size of an allowance, in requests. A smaller one would not save the entry that settles it. */
const ALLOWANCE_REQUESTS_MIN = 3;
/** Age at which an allowance gets an entry of its own that settles it. Under steady load, a request does so earlier. */
const SETTLE_AFTER_MS = 1.5 * ALLOWANCE_MS;
/** Deadline of an entry that only settles an allowance. After that, the leader sends another one. */
const SETTLE_DEADLINE_MS = 2_000;
/** Minimum time between two attempts to settle an allowance. */
const SETTLE_RETRY_MS = 50;
/**
 * A request that has waited for this many entries opens no allowance, because that would make other requests wait too.
 */
const WAITS_MAX = 2;
const RATE_MS = 1_000;

interface Allowance {
  /** The request that opened the allowance. */
  readonly mutation: LimitMutation;
  /** Version of the row that has the allowance. */
  readonly version: number;
  readonly openedMs: number;
  readonly spent: Take[];
  /**
   * When the last entry that settles this allowance was sent. The leader may take from the allowance only while this is
   * undefined, because that entry may be applied even if its result is unknown.
   */
  closedMs?: number;
}

type Overloaded = Extract<Refusal, { status: "overloaded" }>;

/** Queues a mutation for the log. `isBackground`: no client waits for it, and the call runs no turn. */
type Submit = (mutation: LimitMutation, deadlineMs: number, isBackground: boolean) => Promise<WriteResult>;

type LimitPathDeps = Ports<"restart" | "timers"> & Services<"core" | "driver" | "store" | "clock">;

export class LimitPath {
  readonly #deps: LimitPathDeps;
  readonly #submit: Submit;
  // These maps use the key of the limit's row.
  readonly #allowances = new Map<string, Allowance>();
  /** Entries on their way into the log that open or settle an allowance. Other requests of the limit wait for them. */
  readonly #logging = new Map<string, { readonly slot: number; readonly ended: Promise<unknown> }>();
  readonly #demands = new LruCache<string, Demand>(ALLOWANCES_MAX);
  #closedUntilMs = Number.NEGATIVE_INFINITY;
  waiting = 0;

  constructor(deps: LimitPathDeps, submit: Submit) {
    this.#deps = deps;
    this.#submit = submit;
  }

  /** Whether this leader has allowances to settle. It needs turns then, so its object does not hibernate. */
  get isBusy(): boolean {
    return this.#allowances.size > 0 && this.#deps.core.status.role === "leader";
  }

  /** Answers a request from memory, or through the log. */
  async take(mutation: LimitMutation, deadlineMs: number): Promise<Known | WriteResult | Overloaded> {
    const { driver } = this.#deps;
    const { timers } = this.#deps.ports;
    const key = limitKey(mutation);
    // The log must remember the outcome of a request with an idempotency key, and a refund changes the row. So no
    // allowance can serve them.
    const needsEntry = mutation.idempotency !== undefined || mutation.refund !== undefined;
    if (needsEntry) this.#demands.delete(key);
    else this.#demandOf(key).note(mutation.cost, timers.now());
    let waits = 0;
    // Only a leader with a lease answers from memory. Another leader may have counted the allowance as used up.
    const holdsLease = () => !needsEntry && driver.serveFromLease(timers.now());
    // The check may run a turn that sends a settlement, so it comes before the lookup in `#logging`.
    let isLeased = holdsLease();
    // Checks again after each wait, because another request may have woken first, and be on its way into the log.
    for (let other = this.#logging.get(key); other !== undefined; other = this.#logging.get(key)) {
      if (this.waiting >= WAITING_MAX) return { status: "overloaded", retryAfterMs: LEADER_WAIT_MS };
      this.waiting += 1;
      await other.ended;
      this.waiting -= 1;
      waits += 1;
      if (timers.now() >= deadlineMs) return { status: "not_applied", reason: "the deadline passed in the queue" };
      isLeased = holdsLease();
    }
    const known = isLeased ? this.#fromMemory(mutation, key) : undefined;
    if (known !== undefined) return known;
    if (!isLeased || waits >= WAITS_MAX || !this.#mayOpen(mutation)) {
      return this.#allowances.has(key)
        ? this.#log(mutation, key, deadlineMs, false)
        : this.#submit(mutation, deadlineMs, false);
    }
    const ahead = this.#demandOf(key).inLastSecond(timers.now()) - mutation.cost;
    const isWorthwhile = ahead >= ALLOWANCE_REQUESTS_MIN * mutation.cost;
    const logged = isWorthwhile ? { ...mutation, ahead: Math.min(ahead, mutation.limit) } : mutation;
    // Other requests wait even if no allowance is opened, so that the first of them knows the size of the burst.
    return this.#log(logged, key, deadlineMs, false);
  }

  /**
   * Makes the end of the turn settle all allowances, and opens no new ones for a while. Returns whether all are
   * settled. Call it in each turn until it returns true.
   */
  closeAll(nowMs: number): boolean {
    this.#closedUntilMs = nowMs + ALLOWANCE_MS;
    return this.#allowances.size + this.#logging.size === 0;
  }

  /** Drops all allowances when the storage refuses writes. Trying to settle them would keep the object awake. */
  abandonAllowances(): void {
    this.#allowances.clear();
  }

  /** Whether all allowances of the slot are settled in its rows. Becomes true soon after a move of the slot begins. */
  isSettled(slot: number): boolean {
    const open = [...this.#allowances.values()].map(({ mutation }) => mutation);
    return [...open, ...this.#logging.values()].every((one) => one.slot !== slot);
  }

  /** Called at the end of a turn. Settles the allowances that are old or must not stay open. */
  turnEnded(nowMs: number): void {
    if (!this.isBusy) return;
    for (const [key, { mutation, openedMs, closedMs = Number.NEGATIVE_INFINITY }] of this.#allowances) {
      const isDue = Math.abs(nowMs - openedMs) >= SETTLE_AFTER_MS || this.#mustClose(mutation.slot, nowMs);
      if (!isDue || this.#logging.has(key) || Math.abs(nowMs - closedMs) < SETTLE_RETRY_MS) continue;
      const settlement = { ...mutation, cost: 0, ahead: undefined };
      this.#log(settlement, key, nowMs + SETTLE_DEADLINE_MS, true).catch(this.#deps.ports.restart);
    }
  }

  #mustClose(slot: number, nowMs: number): boolean {
    const state = this.#deps.store.shardMetadata.slots.stateOf(slot);
    return nowMs < this.#closedUntilMs || (state !== undefined && state !== "owned");
  }

  #mayOpen({ slot, cost }: LimitMutation): boolean {
    const hasCapacity = this.#allowances.size + this.#logging.size < ALLOWANCES_MAX;
    return cost > 0 && hasCapacity && !this.#mustClose(slot, this.#deps.ports.timers.now());
  }

  /**
   * Returns the outcome if the allowance covers the request, or if the request takes nothing. Returns undefined if the
   * request must go into the log.
   */
  #fromMemory(mutation: LimitMutation, key: string): Known | undefined {
    const { ports, store } = this.#deps;
    // The slot may have moved while the request waited.
    if (!store.shardMetadata.slots.owns(mutation.slot)) return undefined;
    const clockMs = this.#deps.clock.at(ports.timers.now());
    const row = store.read(mutation.slot, key, clockMs);
    const allowance = this.#allowances.get(key);
    const own = allowance?.version === row?.version ? allowance : undefined;
    const { isAllowed, remaining, resetMs, left } = decideLimit(mutation, row, clockMs, own?.spent);
    if (isAllowed && mutation.cost > 0) {
      if (own === undefined || own.closedMs !== undefined || mutation.cost > left) return undefined;
      add(own.spent, mutation, { atMs: clockMs, cost: mutation.cost });
    }
    return { status: "known", outcome: { kind: "limited", isAllowed, remaining, resetMs }, clockMs };
  }

  /** Logs a mutation that settles the limit's allowance, if there is one. */
  async #log(mutation: LimitMutation, key: string, deadlineMs: number, isBackground: boolean): Promise<WriteResult> {
    const allowance = this.#allowances.get(key);
    if (allowance !== undefined) allowance.closedMs = this.#deps.ports.timers.now();
    const spent = allowance && { version: allowance.version, takes: encodeTakes(allowance.spent) };
    // Registers the entry before it submits it. Submitting may run a turn, which would otherwise send a second
    // settlement.
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    this.#logging.set(key, { slot: mutation.slot, ended });
    try {
      const result = await this.#submit({ ...mutation, spent }, deadlineMs, isBackground);
      this.#noteResult(mutation, key, result);
      return result;
    } finally {
      this.#logging.delete(key);
      resolve();
    }
  }

  #noteResult(mutation: LimitMutation, key: string, result: WriteResult): void {
    const { core, driver, ports, store } = this.#deps;
    const row = store.read(mutation.slot, key, store.clockMs);
    // A changed row ends the allowance. If the row is unchanged, this entry was lost or repeated an earlier request,
    // and the next entry settles the allowance.
    if (row?.version !== this.#allowances.get(key)?.version) this.#allowances.delete(key);
    if (mutation.ahead === undefined || result.status !== "applied") return;
    const hasTaken = result.outcome.kind === "limited" && result.outcome.isAllowed;
    // Opens no allowance if the term has changed, because the row may then come from another leader's entry that was
    // applied in the same turn.
    if (!hasTaken || result.term !== core.status.term || row === undefined || !hasAllowance(row)) return;
    const openedMs = ports.timers.now();
    this.#allowances.set(key, { mutation, version: row.version, openedMs, spent: [] });
    // The turn sets the driver's timer, if the group is quiescent.
    if (core.status.quiescent) driver.backgroundTurn();
  }

  #demandOf(key: string): Demand {
    const demand = this.#demands.get(key) ?? new Demand();
    this.#demands.set(key, demand);
    return demand;
  }
}

/** Estimates the costs that were asked of one limit in the last second. */
class Demand {
  /** Costs in the second that began at `#sinceMs`, and in the one before. */
  #asked = 0;
  #askedBefore = 0;
  #sinceMs = 0;

  note(cost: number, nowMs: number): void {
    const agoMs = nowMs - this.#sinceMs;
    if (agoMs >= RATE_MS || agoMs < 0) {
      this.#askedBefore = agoMs < 2 * RATE_MS ? this.#asked : 0;
      this.#asked = 0;
      this.#sinceMs = agoMs < 2 * RATE_MS ? this.#sinceMs + RATE_MS : nowMs;
    }
    this.#asked += cost;
  }

  /** Assumes that the requests of the earlier second came evenly. */
  inLastSecond(nowMs: number): number {
    const share = 1 - (nowMs - this.#sinceMs) / RATE_MS;
    return this.#asked + Math.round(this.#askedBefore * Math.max(0, Math.min(1, share)));
  }
}
