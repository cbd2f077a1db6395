// Pure. A sum over all namespaces of a shard. Reading it visits only those that have changed since it was last read.

import type { Usage } from "../../store/model/entry.ts";
import { ChangedNamespaces } from "../../store/state/changed-namespaces.ts";
import type { Store } from "../../store/store.ts";

export class NamespaceSum {
  readonly #usage: Store["usage"];
  readonly #amountOf: (usage: Usage) => number;
  readonly #changed = new ChangedNamespaces();
  /** The amounts that `#total` contains, without those that are 0. */
  readonly #amounts = new Map<string, number>();
  #total = 0;

  /** `amountOf` must depend only on its argument, and return an integer, which is 0 for an empty namespace. */
  constructor(usage: Store["usage"], amountOf: (usage: Usage) => number) {
    this.#usage = usage;
    this.#amountOf = amountOf;
    usage.reportTo(this.#changed);
  }

  get total(): number {
    for (const namespace of this.#changed.take() ?? [...this.#amounts.keys(), ...this.#usage.names()]) {
      const amount = this.#amountOf(this.#usage.of(namespace));
      this.#total += amount - (this.#amounts.get(namespace) ?? 0);
      if (amount === 0) this.#amounts.delete(namespace);
      else this.#amounts.set(namespace, amount);
    }
    return this.#total;
  }
}
