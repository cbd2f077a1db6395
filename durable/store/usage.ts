// Pure. Counts rows and bytes, in total and by namespace. Dead rows count until a mutation removes them. Parts of large
// values count towards the bytes of their namespace. Locks and limits count towards no namespace.

import type { Entry, StoredRow, StoreState, Usage } from "./entry.ts";
import { isSystemKey, namespaceOf, parsePartKey } from "./keyspace.ts";
import { NAMESPACES_MAX } from "./limits.ts";
import { Shares } from "./shares.ts";
import { accountedBytes } from "./sizes.ts";

interface Counts {
  keys: number;
  bytes: number;
  /** The caller who wrote the namespace's first row. Undefined: an administrator. */
  readonly owner: string | undefined;
}

export class UsageCounter {
  /** Number of users' entries, without Halo's own rows. */
  keys: number;
  bytes: number;
  expiring: number;
  readonly #byNamespace: Map<string, Counts>;
  readonly #namespaceShares = new Shares(NAMESPACES_MAX);

  constructor({ keys, bytes, expiring, usage }: StoreState) {
    this.keys = keys;
    this.bytes = bytes;
    this.expiring = expiring;
    this.#byNamespace = new Map(usage.map(({ namespace, keys, bytes, owner }) => [namespace, { keys, bytes, owner }]));
    for (const { owner } of usage) this.#namespaceShares.take(owner);
  }

  /** Counts a new row. `owner`: the caller who wrote the entry: see shares.ts. */
  added(entry: Entry, owner?: string | undefined): void {
    this.#count(entry, 1, owner);
  }

  removed(entry: StoredRow): void {
    this.#count(entry, -1, undefined);
  }

  /**
   * Whether the key may be written. False if it would need a new namespace and there are too many, in total or of this
   * caller.
   */
  hasRoomFor(key: string, owner?: string | undefined): boolean {
    return isSystemKey(key) || this.#byNamespace.has(namespaceOf(key)) || this.#namespaceShares.hasRoom(owner);
  }

  of(namespace: string): Usage {
    const { keys, bytes } = this.#byNamespace.get(namespace) ?? { keys: 0, bytes: 0 };
    return { namespace, keys, bytes };
  }

  all(): readonly Usage[] {
    const usage = Array.from(this.#byNamespace, ([namespace, counts]) => ({ namespace, ...counts }));
    return usage.sort((left, right) => (left.namespace < right.namespace ? -1 : 1));
  }

  #count(entry: StoredRow, sign: 1 | -1, writer: string | undefined): void {
    const bytes = sign * accountedBytes(entry);
    this.bytes += bytes;
    if (entry.expiresMs !== undefined) this.expiring += sign;
    const owner = isSystemKey(entry.key) ? parsePartKey(entry.key)?.key : entry.key;
    if (owner === undefined) return;
    const keys = owner === entry.key ? sign : 0;
    this.keys += keys;
    const namespace = namespaceOf(owner);
    let counts = this.#byNamespace.get(namespace);
    if (counts === undefined) {
      counts = { keys: 0, bytes: 0, owner: writer };
      this.#byNamespace.set(namespace, counts);
      this.#namespaceShares.take(writer);
    }
    counts.keys += keys;
    counts.bytes += bytes;
    // A namespace without bytes has no rows, because every row has bytes.
    if (counts.bytes > 0) return;
    this.#byNamespace.delete(namespace);
    this.#namespaceShares.giveBack(counts.owner);
  }
}
