// Tells when this replica's own leadership begins or ends, and lets requests wait until a leader is known.
// Platform-free.

import type { Replica } from "../../raft/replica.ts";

/** Maximum number of requests that wait for an election at the same time. */
const AWAITING_MAX = 8_192;

export class Leadership {
  readonly #core: Replica;
  #led: { readonly term: number } | undefined;
  #awaiting: { readonly deadlineMs: number; readonly settle: (known: boolean) => void }[] = [];

  constructor(core: Replica) {
    this.#core = core;
  }

  get isAwaited(): boolean {
    return this.#awaiting.length > 0;
  }

  get waiting(): number {
    return this.#awaiting.length;
  }

  /** Whether this replica has begun or ceased to lead since the last call. A new term counts as a new leadership. */
  changed(): boolean {
    const { role, term } = this.#core.status;
    const leads = role === "leader";
    if (leads === (this.#led !== undefined) && (!leads || this.#led?.term === term)) return false;
    this.#led = leads ? { term } : undefined;
    return true;
  }

  /** Resolves true once a leader is known and not suspected, and false at the deadline. */
  await(deadlineMs: number): Promise<boolean> {
    if (this.#awaiting.length >= AWAITING_MAX) return Promise.resolve(false);
    return new Promise((settle) => this.#awaiting.push({ deadlineMs, settle }));
  }

  settle(): void {
    if (this.#awaiting.length === 0 || this.#core.status.leader === undefined || this.#core.status.suspectsLeader)
      return;
    this.#finish(this.#awaiting, true);
    this.#awaiting = [];
  }

  expire(nowMs: number): void {
    if (this.#awaiting.length === 0) return;
    const late = this.#awaiting.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    this.#awaiting = this.#awaiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    this.#finish(late, false);
  }

  #finish(waiting: readonly { readonly settle: (known: boolean) => void }[], known: boolean): void {
    for (const { settle } of waiting) settle(known);
  }
}
