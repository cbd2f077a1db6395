// The states that the store will have after each batch of the log's tail (mechanisms/log-tail.ts). A follower of a quiet
// shard may keep the same tail for any number of quorum reads, so it applies the tail to forks of its store only once.
// The forks count in the replica's memory, which drops them first (host/isolate-memory.ts). Platform-free.
//
// Invariant: the states are used only at the position of the log for which they were made. A checkpoint leaves them
// valid, because it changes only where the store finds its rows.

import { decodeBatch } from "../../store/batch-codec.ts";
import type { Store } from "../../store/store.ts";
import { logTail } from "../mechanisms/log-tail.ts";
import type { Services } from "../mechanisms/services.ts";

export class TailStates {
  readonly #deps: Services<"core" | "store">;
  #kept: { readonly position: string; readonly states: readonly Store[] | undefined } | undefined;

  constructor(deps: Services<"core" | "store">) {
    this.#deps = deps;
  }

  /** The forks that are in memory. */
  get forks(): readonly Store[] {
    return this.#kept?.states ?? [];
  }

  /**
   * Returns the state after each unapplied batch, in order. Returns undefined if the unapplied entries are too many, or
   * change members or slots.
   */
  current(): readonly Store[] | undefined {
    this.dropIfOutdated();
    this.#kept ??= { position: this.#position, states: this.#applyTail() };
    return this.#kept.states;
  }

  dropIfOutdated(): void {
    if (this.#kept !== undefined && this.#kept.position !== this.#position) this.drop();
  }

  drop(): void {
    this.#kept = undefined;
  }

  /** Identifies the tail, because logs with the same last index and term have the same entries (Raft, section 5.3). */
  get #position(): string {
    const { appliedIndex, lastIndex, lastTerm } = this.#deps.core.status;
    return `${appliedIndex} ${lastIndex} ${lastTerm}`;
  }

  #applyTail(): readonly Store[] | undefined {
    const { core, store } = this.#deps;
    const tail = logTail(core);
    if (tail === undefined || tail.some(({ kind }) => kind === "config")) return undefined;
    const states: Store[] = [];
    for (const { kind, data } of tail) {
      if (kind !== "batch") continue;
      const state = (states.at(-1) ?? store).fork();
      state.apply(decodeBatch(data));
      if (state.shardMetadata.slots.dirty > 0) return undefined;
      states.push(state);
    }
    return states;
  }
}
