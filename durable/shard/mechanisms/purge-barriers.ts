// Purge barriers: between a purge's two steps, they keep the fills in its scope from storing. Otherwise a page could be
// loaded after its own shard is purged, from a value whose shard is not purged yet. Platform-free.
//
//   shard of the page    ── purge ▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓▓ lift ──▶   ▓ a load that begins here is refused
//   shard of the value   ─────────────────── purge ▓▓▓▓▓▓▓▓ lift ──▶
//
// Like fill leases, barriers are in the leader's memory only, so a lift writes no row. A barrier is lost if its time runs
// out, the leader changes or its slot moves. The lift tells the edge, which purges the cached values again
// (worker/v1/purge-steps.ts).
//
// Invariant: `lift` counts a key or scope only if every fill lease for it since the purge was granted under the barrier.

import { LruCache } from "../../../common/lru-cache.ts";
import { hash32 } from "../../../routing/hash.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { PurgeBarrier } from "../../store/model/mutation.ts";
import type { Store } from "../../store/store.ts";
import type { BarrierLift } from "../../wire/protocol.ts";
import { type Barrier, hasExpired } from "./barrier.ts";

/** Maximum number of characters in the keys and scopes of all barriers. It suffices for two of the largest purges. */
const BARRED_CHARS_MAX = 2_500_000;
/** What a key or scope counts beside its characters. */
const ITEM_CHARS = 32;
/** The number of lifts whose results are remembered for their retries. */
const LIFTS_MAX = 1_024;

interface PurgeBarriersDeps {
  readonly core: { readonly status: { readonly term: number } };
  readonly store: Store;
}

export class PurgeBarriers {
  readonly #deps: PurgeBarriersDeps;
  readonly #byId = new Map<string, Barrier>();
  /** The values of `#byId`. The list is replaced and never changed, so that fill leases can share it. */
  #raised: readonly Barrier[] = [];
  /** The results of recent lifts, by their id and shards. A lift for other shards is no retry. */
  readonly #lifts = new LruCache<string, number>(LIFTS_MAX);
  #term = 0;
  /** Called when a barrier for which callers wait is lifted. */
  onLifted: () => void = () => undefined;

  constructor(deps: PurgeBarriersDeps) {
    this.#deps = deps;
  }

  /**
   * Raises the barriers of the batch that the store has just applied. The batch must be of this leader's term. After an
   * older one, another leader may have granted leases.
   */
  applied(clockMs: number): void {
    const { barred } = this.#deps.store.visibleChanges;
    if (barred.length === 0) return;
    let chars = this.raised(clockMs).reduce((sum, barrier) => sum + barrier.chars, 0);
    for (const { barrier: asked, subject } of barred) {
      const name = typeof subject === "string" ? subject : JSON.stringify(subject);
      chars += name.length + ITEM_CHARS;
      if (chars > BARRED_CHARS_MAX) return;
      const barrier = this.#byId.get(asked.id) ?? this.#raise(asked, clockMs);
      barrier.chars += name.length + ITEM_CHARS;
      if (typeof subject === "string") barrier.keys.add(subject);
      else barrier.scopes.set(name, subject);
    }
  }

  /** The barriers that are in force. */
  raised(clockMs: number): readonly Barrier[] {
    const { term } = this.#deps.core.status;
    const hasEnded = (barrier: Barrier) => term !== this.#term || hasExpired(barrier, clockMs);
    if (this.#raised.some(hasEnded)) this.#remove(hasEnded);
    this.#term = term;
    return this.#raised;
  }

  /**
   * Lifts a barrier, and returns how many keys and scopes it has covered without a gap. The caller must know that this
   * replica has led until all shards were purged.
   */
  lift({ id, shards, itemsMin = 0 }: BarrierLift, clockMs: number): number {
    this.raised(clockMs);
    const barrier = this.#byId.get(id);
    const name = `${id} ${hash32(shards.join())}`;
    if (barrier === undefined || barrier.keys.size + barrier.scopes.size < itemsMin) return this.#lifts.get(name) ?? 0;
    this.#remove((other) => other === barrier);
    barrier.isLifted = true;
    if (barrier.isAwaited) this.onLifted();
    const lasted = this.#lastedItems(barrier, shards);
    this.#lifts.set(name, lasted);
    return lasted;
  }

  #lastedItems(barrier: Barrier, shards: readonly number[]): number {
    const { slots } = this.#deps.store.shardMetadata;
    // A key is barred only in this shard. A scope is barred in all of `shards`, so its slots may move among those.
    const hasStayed = (slot: number) => slots.owns(slot) && slots.arrivedAt(slot) < barrier.revision;
    const isAmong = [...slots.records()].every(
      ({ revision, peer }) => revision < barrier.revision || shards.includes(peer),
    );
    return [...barrier.keys].map(slotOf).filter(hasStayed).length + (isAmong ? barrier.scopes.size : 0);
  }

  #raise({ id, forMs }: PurgeBarrier, clockMs: number): Barrier {
    const { revision } = this.#deps.store;
    const barrier = {
      keys: new Set<string>(),
      scopes: new Map(),
      revision,
      sinceMs: clockMs,
      untilMs: clockMs + forMs,
      chars: 0,
    };
    this.#byId.set(id, barrier);
    this.#raised = [...this.#raised, barrier];
    return barrier;
  }

  #remove(matches: (barrier: Barrier) => boolean): void {
    for (const [id, barrier] of this.#byId) if (matches(barrier)) this.#byId.delete(id);
    this.#raised = [...this.#byId.values()];
  }
}
