// Decides whether a shard has space for a slot that another shard wants to move to it. Platform-free.

import { EVICTION_STOP_SHARE } from "../../../common/keys/budget.ts";
import type { Store } from "../../store/store.ts";
import type { ArrivalSize } from "../../wire/move-protocol.ts";
import type { StorageOptions } from "../host/replica-options.ts";
import type { DatabaseSpace } from "./database-space.ts";
import type { KeptData } from "./kept-data.ts";
import type { Occupancy } from "./occupancy.ts";
import { reservableBytes } from "./reserve.ts";
import { namespacesProblem } from "./storage-limits.ts";

interface ArrivalsDeps {
  readonly store: Store;
  readonly storage: StorageOptions;
  readonly kept: KeptData;
  readonly occupancy: Occupancy;
  readonly space: DatabaseSpace;
}

export class Arrivals {
  readonly #deps: ArrivalsDeps;

  constructor(deps: ArrivalsDeps) {
    this.#deps = deps;
  }

  /**
   * Returns why this shard has no space for a slot in addition to the reserved imports in `promised`, or undefined if
   * the slot fits. Evictable rows do not count towards the budget, here or in the slot. A shard that evicts is always
   * nearly full, and could otherwise never take a slot. `isNewShard` is true if the resize that moves the slot has
   * added this shard.
   */
  problem(size: ArrivalSize, promised: readonly ArrivalSize[], isNewShard = false): string | undefined {
    const { kept, occupancy, space, storage, store } = this.#deps;
    if (space.isFull()) return space.reason;
    const held = store.usage.all();
    const expected = promised.flatMap(({ namespaces = [] }) => namespaces);
    const isFullCache = (namespace: string): boolean => occupancy.isFullCache(namespace);
    const problem = namespacesProblem(storage, [...held, ...expected], size, isNewShard, isFullCache);
    if (problem !== undefined) return problem;
    const budgetBytes = storage.storageBytesMax;
    const coming = [size, ...promised];
    const least = coming.reduce((sum, each) => sum + each.keptBytes, kept.bytes);
    const bytes = coming.reduce((sum, each) => sum + each.bytes, occupancy.usedBytes);
    // A new shard counts only kept data, and lets it use the reserve as the source did. So neither a cache nor a slot
    // that has used the reserve stops the cluster's growth.
    const fits = isNewShard
      ? least <= budgetBytes + reservableBytes(budgetBytes, [...held, ...expected, ...(size.namespaces ?? [])])
      : bytes <= budgetBytes || least <= budgetBytes * EVICTION_STOP_SHARE;
    if (fits) return undefined;
    return `${size.bytes} bytes do not fit into the storage budget of ${budgetBytes}: ${least} could not be evicted`;
  }
}
