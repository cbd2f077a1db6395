// Proposes the garbage collector's removals. A quiescent leader defers the removal of a few expired rows until the next
// write, so that both share a log row and a call. Expired rows count as absent meanwhile. Platform-free.

import { invariant } from "../../../common/invariant.ts";
import { encodeBatch } from "../../store/batch-codec.ts";
import type { Batch, Mutation } from "../../store/command.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import type { Services } from "../mechanisms/services.ts";

/** Maximum number of rows that are held back. More are worth a log entry of their own. */
const HELD_ROWS_MAX = 64;

export type RowName = Pick<EntryHead, "slot" | "key" | "version">;

type RemovalsDeps = Services<"damage" | "core" | "store">;

export class Removals {
  readonly #deps: RemovalsDeps;
  readonly #onProposed: (index: number, term: number, batch: Batch) => void;
  readonly #held = new Map<string, RowName>();
  #proposedIndex = 0;

  constructor(deps: RemovalsDeps, onProposed: (index: number, term: number, batch: Batch) => void) {
    this.#deps = deps;
    this.#onProposed = onProposed;
  }

  /** Log index of the last proposal in this leadership. */
  get proposedIndex(): number {
    return this.#proposedIndex;
  }

  get isHolding(): boolean {
    return this.#held.size > 0;
  }

  /** Whether no entry is in flight, so that the next proposal is applied to the present state. */
  get isAllApplied(): boolean {
    const { appliedIndex, lastIndex } = this.#deps.core.status;
    return appliedIndex === lastIndex;
  }

  leadershipChanged(): void {
    this.#proposedIndex = 0;
  }

  /**
   * Returns the time at which expiry is checked: the leader's clock if no entry is in flight, and otherwise the store's
   * clock. A batch in flight may contain an access that extends a row's lifetime. That row may have expired by the
   * leader's clock, but not yet at the time of the batch. If nothing is in flight, a proposed removal gets this time as
   * its stamp, and comes next in the log.
   */
  clockMs(nowMs: number): number {
    const { store } = this.#deps;
    return this.isAllApplied ? Math.max(nowMs, store.clockMs) : store.clockMs;
  }

  /** Holds back the removal of expired rows, if the group is quiescent and they are few. */
  maybeHold(expired: readonly EntryHead[]): boolean {
    if (!this.#deps.core.status.quiescent || this.#held.size + expired.length > HELD_ROWS_MAX) return false;
    for (const row of expired) this.#held.set(row.key, nameOf(row));
    return true;
  }

  /** Proposes the held removals if another entry is about to be stored, the group is awake, or `isUrgent`. */
  turnEnded(nowMs: number, isUrgent: boolean): void {
    const { core } = this.#deps;
    if (this.#held.size === 0 || !core.status.canPropose) return;
    if (isUrgent || !core.status.quiescent || core.status.stableIndex < core.status.lastIndex) this.propose([], nowMs);
  }

  /** Proposes the deferred removals and then `mutations` as one entry, in the order in which they were decided. */
  propose(mutations: readonly Mutation[], nowMs: number): void {
    const { core, store } = this.#deps;
    const held: Mutation[] = this.#held.size === 0 ? [] : [{ kind: "reclaim", rows: [...this.#held.values()] }];
    this.#held.clear();
    const readable = [...held, ...mutations].map((mutation) => this.#deps.damage.readable(mutation));
    const batch: Batch = { stampMs: Math.max(nowMs, store.clockMs), mutations: readable };
    const proposal = core.propose("batch", encodeBatch(batch), nowMs, { isClients: false });
    invariant(proposal !== undefined, "the core accepts a proposal while it can propose");
    this.#proposedIndex = proposal.index;
    this.#onProposed(proposal.index, proposal.term, batch);
  }
}

export function nameOf({ slot, key, version }: EntryHead): RowName {
  return { slot, key, version };
}
