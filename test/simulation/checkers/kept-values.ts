// A value stays unless it was written as evictable. Judges the committed log of each shard, for every key: no eviction names a
// kept row, a row has the same flag wherever it moves, and the counters of evictable rows equal a recount. Each replica has the
// same counters, because they are part of the state that replicas compare. cells-model.ts judges what clients see of the flag.

import { chargedNamespaceOf, isSystemKey } from "../../../common/keys/keyspace.ts";
import type { Mutation } from "../../../durable/store/command.ts";
import type { StoredRow } from "../../../durable/store/model/entry.ts";
import { accountedBytes } from "../../../durable/store/model/sizes.ts";
import type { Store } from "../../../durable/store/store.ts";
import type { Coverage } from "../coverage.ts";
import type { Report } from "./report.ts";

/** The only namespace of a simulation that has `evict: true`. */
export const EVICTING_NAMESPACE = "spare";

const isFlagged = (row: StoredRow): boolean => row.extras?.isEvictable === true;

export class KeptValuesChecker {
  readonly #report: Report;
  readonly #coverage: Coverage;
  /** The flag of each row, by its version and key. A row takes its version along when its slot moves. */
  readonly #flags = new Map<string, boolean>();

  constructor(report: Report, coverage: Coverage) {
    this.#report = report;
    this.#coverage = coverage;
  }

  /** `store` is about to apply the mutations. It has no checkpoint, so all of its rows are unwritten. */
  applying(store: Store, index: number, mutations: readonly Mutation[]): void {
    for (const mutation of mutations) {
      if (mutation.kind === "import") {
        this.#coverage.count("evictable row copied to another shard", mutation.rows.filter(isFlagged).length);
      }
      if (mutation.kind !== "reclaim" || mutation.evicts !== true) continue;
      for (const { slot, key, version } of mutation.rows) {
        const row = store.peek(slot, key);
        if (row?.version === version) this.#judgeEviction(store, index, row);
      }
    }
  }

  applied(store: Store, index: number): void {
    if (store.changedRows.length === 0) return;
    for (const { slot, key } of store.changedRows) {
      const row = store.peek(slot, key);
      if (row === undefined) continue;
      const name = `version ${row.version} of ${JSON.stringify(key)}`;
      if (this.#flags.get(name) === !isFlagged(row))
        this.#report(`${name} has become ${isFlagged(row) ? "evictable" : "kept"} at ${index}, without a write`);
      this.#flags.set(name, isFlagged(row));
    }
    this.#recount(store, index);
  }

  #judgeEviction(store: Store, index: number, row: StoredRow): void {
    const namespace = chargedNamespaceOf(row.key);
    if (!isFlagged(row)) {
      if (namespace === EVICTING_NAMESPACE) this.#coverage.count("plain value evicted under evict: true");
      else this.#report(`the kept value of ${JSON.stringify(row.key)} is evicted at ${index}`);
      return;
    }
    const { keys, evictableKeys = 0 } = store.usage.of(namespace);
    if (namespace !== EVICTING_NAMESPACE && evictableKeys < keys)
      this.#coverage.count("value evicted beside kept ones");
    if (row.extras?.purgeRevision !== undefined) this.#coverage.count("value evicted after its slot has moved");
  }

  #recount(store: Store, index: number): void {
    const byNamespace = Map.groupBy([...store.unwritten].filter(isFlagged), ({ key }) => chargedNamespaceOf(key));
    for (const { namespace, evictableKeys = 0, evictableBytes = 0 } of store.usage.all()) {
      const rows = byNamespace.get(namespace) ?? [];
      const keys = rows.filter(({ key }) => !isSystemKey(key)).length;
      const bytes = rows.reduce((sum, row) => sum + accountedBytes(row), 0);
      if (keys === evictableKeys && bytes === evictableBytes) continue;
      this.#report(
        `"${namespace}" counts ${evictableKeys} evictable keys with ${evictableBytes} bytes at ${index}, ` +
          `and has ${keys} with ${bytes}`,
      );
    }
  }
}
