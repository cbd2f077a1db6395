// Rate limits at the leader. While many requests come, most are answered from memory: the leader has logged an allowance
// for them (limit.ts). Platform-free.
//
// For each limit, one request at a time goes into the log. The others wait for it, because its allowance may be enough for
// them. So what the leader has taken from an allowance never changes while an entry that lists it is on its way.

import type { LimitMutation, Outcome } from "../../store/command.ts";
import { add, decideLimit, encodeTakes, type Take } from "../../store/commands/limit.ts";
import { limitKey } from "../../store/keyspace.ts";
import type { Refusal } from "../../wire/protocol.ts";
import { LEADER_WAIT_MS } from "../ports.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WriteResult } from "./write-queue.ts";

/**
 * Maximum number of limits that the leader knows. Beyond it, the allowance of the limit that was used least recently counts
 * as used up. One limit has up to 256 takes, so all together have 10 MB at most, and usually far less.
 */
const ALLOWANCES_MAX = 1_024;
/** Maximum number of requests that wait for the log entry of another one. Further ones are refused. */
const WAITING_MAX = 8_192;
const RATE_MS = 1_000;

/** What the leader knows about one limit. */
interface Allowance {
  /** Version of the row with the allowance. Any other row is from another leader. */
  version: number;
  /** What was taken from the allowance. */
  spent: Take[];
  /** Costs that were asked for in the second that began at `sinceMs`, and in the one before. */
  sinceMs: number;
  asked: number;
  askedBefore: number;
}

type Overloaded = Extract<Refusal, { status: "overloaded" }>;

/** An outcome that needed no log entry. */
export interface Known {
  readonly status: "known";
  readonly outcome: Outcome;
  readonly clockMs: number;
}

export class LimitPath {
  readonly #context: ReplicaContext;
  #allowances = new Map<string, Allowance>();
  #term = 0;
  /** Limits of which a request is on its way into the log. Resolves when that has ended. */
  readonly #logging = new Map<string, Promise<unknown>>();
  waiting = 0;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  /** Answers a request from memory, or after `log` has put a mutation into the log. */
  async take(
    mutation: LimitMutation,
    log: (mutation: LimitMutation) => Promise<WriteResult>,
  ): Promise<Known | WriteResult | Overloaded> {
    // The log remembers the outcome of a request that can be repeated. Its entry counts the whole allowance as used.
    if (mutation.idempotency !== undefined) return log(mutation);
    const key = limitKey(mutation);
    const allowance = this.#allowanceOf(key);
    this.#noteAsked(allowance, mutation.cost);
    // Race: another request may have woken first, and be on its way into the log by now.
    for (let other = this.#logging.get(key); other !== undefined; other = this.#logging.get(key)) {
      if (this.waiting >= WAITING_MAX) return { status: "overloaded", retryAfterMs: LEADER_WAIT_MS };
      this.waiting += 1;
      await other;
      this.waiting -= 1;
    }
    const known = this.#fromMemory(mutation, key);
    if (known !== undefined) return known;
    const logged = this.#log(mutation, key, log);
    this.#logging.set(key, logged);
    return logged;
  }

  /**
   * The outcome, if the allowance has room for the request, or the request is refused. Undefined: the request must go into
   * the log.
   */
  #fromMemory(mutation: LimitMutation, key: string): Known | undefined {
    const { ports, store } = this.#context;
    const nowMs = ports.timers.now();
    // Without a lease, another replica may lead, and may have counted the allowance as used up.
    if (!this.#context.driver.serveFromLease(nowMs)) return undefined;
    const clockMs = this.#context.clockAt(nowMs);
    const row = store.read(mutation.slot, key, clockMs);
    const { version, spent } = this.#allowanceOf(key);
    const isOwn = row !== undefined && row.version === version;
    const { isAllowed, remaining, resetMs, left } = decideLimit(mutation, row, clockMs, isOwn ? spent : undefined);
    if (isAllowed && mutation.cost > left) return undefined;
    if (isAllowed && mutation.cost > 0) add(spent, mutation, { atMs: clockMs, cost: mutation.cost });
    return { status: "known", outcome: { kind: "limited", isAllowed, remaining, resetMs }, clockMs };
  }

  async #log(
    mutation: LimitMutation,
    key: string,
    log: (mutation: LimitMutation) => Promise<WriteResult>,
  ): Promise<WriteResult> {
    const allowance = this.#allowanceOf(key);
    const isOwn = this.#context.store.find(mutation.slot, key)?.version === allowance.version;
    const ahead = this.#askedInLastSecond(allowance) - mutation.cost;
    try {
      const result = await log({
        ...mutation,
        ...(isOwn ? { spent: encodeTakes(allowance.spent) } : {}),
        ...(ahead > 0 ? { ahead: Math.min(ahead, mutation.limit) } : {}),
      });
      const outcome = result.status === "applied" ? result.outcome : undefined;
      // Race: an entry whose fate is unknown may still be applied. What is taken after it would be missing there. So the
      // allowance counts as used up.
      if (outcome?.kind !== "limited") allowance.version = 0;
      else if (outcome.isAllowed) {
        allowance.version = this.#context.store.find(mutation.slot, key)?.version ?? 0;
        allowance.spent = [];
      }
      return result;
    } finally {
      this.#logging.delete(key);
    }
  }

  /** Allowances of an earlier leadership do not count: another leader may have counted them as used up. */
  #allowanceOf(key: string): Allowance {
    const { term } = this.#context.core;
    if (term !== this.#term) {
      this.#term = term;
      this.#allowances = new Map();
    }
    const known = this.#allowances.get(key);
    const allowance = known ?? { version: 0, spent: [], sinceMs: 0, asked: 0, askedBefore: 0 };
    // Keeps the map in the order of last use.
    this.#allowances.delete(key);
    this.#allowances.set(key, allowance);
    const [oldest] = this.#allowances.keys();
    if (oldest !== undefined && this.#allowances.size > ALLOWANCES_MAX) this.#allowances.delete(oldest);
    return allowance;
  }

  #noteAsked(allowance: Allowance, cost: number): void {
    const nowMs = this.#context.ports.timers.now();
    const agoMs = nowMs - allowance.sinceMs;
    if (agoMs >= RATE_MS || agoMs < 0) {
      allowance.askedBefore = agoMs < 2 * RATE_MS ? allowance.asked : 0;
      allowance.asked = 0;
      allowance.sinceMs = agoMs < 2 * RATE_MS ? allowance.sinceMs + RATE_MS : nowMs;
    }
    allowance.asked += cost;
  }

  /** Estimated from two seconds with fixed ends, as if the requests of the first one had come evenly. */
  #askedInLastSecond({ sinceMs, asked, askedBefore }: Allowance): number {
    const share = 1 - (this.#context.ports.timers.now() - sinceMs) / RATE_MS;
    return asked + Math.round(askedBefore * Math.max(0, Math.min(1, share)));
  }
}
