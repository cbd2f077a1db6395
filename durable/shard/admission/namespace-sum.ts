// Pure. A sum over all namespaces of a shard. Reading it visits only those that have changed since it was last read.

import type { Usage } from "../../store/model/entry.ts";
import type { ChangedNamespaces } from "../../store/state/changed-namespaces.ts";
import type { Store } from "../../store/store.ts";

type Counters = Pick<Store, "usage" | "watchNamespaces">;

export class NamespaceSum {
  readonly #counters: Counters;
  readonly #amountOf: (usage: Usage) => number;
  readonly #changed: ChangedNamespaces;
  /** The amounts that `#total` contains, without those that are 0. */
  readonly #amounts = new Map<string, number>();
  #total = 0;

  /** `amountOf` must depend only on its argument, and return an integer, which is 0 for an empty namespace. */
  constructor(counters: Counters, amountOf: (usage: Usage) => number) {
    this.#counters = counters;
    this.#amountOf = amountOf;
    this.#changed = counters.watchNamespaces();
  }

  get total(): number {
    const { usage } = this.#counters;
    for (const namespace of this.#changed.take() ?? [...this.#amounts.keys(), ...usage.names()]) {
      const amount = this.#amountOf(usage.of(namespace));
      this.#total += amount - (this.#amounts.get(namespace) ?? 0);
      if (amount === 0) this.#amounts.delete(namespace);
      else this.#amounts.set(namespace, amount);
    }
    return this.#total;
  }
}
