// Pure. Limits the retries of an isolate to a share of its clients' requests. A few more per second are allowed, so that an
// isolate with little traffic can retry too (Finagle's retry budget). It keeps one busy isolate from adding load to replicas that
// fail because of overload. It does not limit thousands of quiet isolates, because none of them uses up its reserve.

export interface BudgetLimits {
  /** Extra requests earned by each client request. */
  readonly share: number;
  /** Extra requests earned per second. */
  readonly perSecond: number;
  /** Maximum number of extra requests that can be saved up. An isolate starts with this many. */
  readonly reserve: number;
}

/**
 * Budget for retries: 10 % of the requests, like gRPC's default throttling. The reserve covers the requests in progress
 * when a leader dies.
 */
export const RETRY_BUDGET: BudgetLimits = { share: 0.1, perSecond: 10, reserve: 200 };

export class RequestBudget {
  readonly #limits: BudgetLimits;
  #balance: number;
  #requests = 0;
  #settledMs: number | undefined;

  constructor(limits: BudgetLimits) {
    this.#limits = limits;
    this.#balance = limits.reserve;
  }

  noteRequest(): void {
    this.#requests += 1;
  }

  /** Uses up one extra request. Returns false if none is left. */
  maybeSpend(nowMs: number): boolean {
    const { share, perSecond, reserve } = this.#limits;
    // A clock that was set back counts as if no time had passed.
    const seconds = Math.max(0, nowMs - (this.#settledMs ?? nowMs)) / 1_000;
    this.#balance = Math.min(reserve, this.#balance + this.#requests * share + seconds * perSecond);
    this.#requests = 0;
    this.#settledMs = nowMs;
    if (this.#balance < 1) return false;
    this.#balance -= 1;
    return true;
  }
}
