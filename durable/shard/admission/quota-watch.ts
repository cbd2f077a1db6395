// Pure. Knows which namespaces are so near their quotas that a leader may have to remove something from them.
//
// Invariant: the answer depends only on the store's counters, and not on the writes that this replica has admitted. So it is
// complete after hibernation, an election, a slot move and a snapshot. Only the first call visits all namespaces, as does
// the first after a snapshot. Later ones visit those that have changed.

import { PROXY_NAMESPACE } from "../../../common/keys/keyspace.ts";
import type { ChangedNamespaces } from "../../store/state/changed-namespaces.ts";
import type { Store } from "../../store/store.ts";

/** `stop` and `start`: the namespace's rows are above that mark of eviction. `outcomes`: its idempotency records exceed their share. */
const MARKS = ["stop", "start", "outcomes"] as const;
export type Mark = (typeof MARKS)[number];

type Counters = Pick<Store, "outcomeQueues" | "usage" | "watchNamespaces">;

export class QuotaWatch {
  readonly #counters: Counters;
  readonly #marksOf: (namespace: string) => Record<Mark, boolean>;
  readonly #changed: ChangedNamespaces;
  readonly #above: Record<Mark, Set<string>> = { stop: new Set(), start: new Set(), outcomes: new Set() };

  /** `marksOf` tells which marks a namespace exceeds now. */
  constructor(counters: Counters, marksOf: (namespace: string) => Record<Mark, boolean>) {
    this.#counters = counters;
    this.#marksOf = marksOf;
    this.#changed = counters.watchNamespaces();
  }

  /** The namespaces that exceed the mark. */
  above(mark: Mark): readonly string[] {
    for (const namespace of this.#changed.take() ?? this.#allNames()) this.#update(namespace);
    // The proxy's quota is the space that the others leave, so it changes without a write of its own.
    this.#update(PROXY_NAMESPACE);
    return [...this.#above[mark]];
  }

  #allNames(): ReadonlySet<string> {
    const { outcomeQueues, usage } = this.#counters;
    const known = MARKS.flatMap((mark) => [...this.#above[mark]]);
    return new Set([...known, ...usage.names(), ...outcomeQueues.namespaces()]);
  }

  #update(namespace: string): void {
    const exceeds = this.#marksOf(namespace);
    for (const mark of MARKS) {
      if (exceeds[mark]) this.#above[mark].add(namespace);
      else this.#above[mark].delete(namespace);
    }
  }
}
