// Pure. The state that commands read and change. Usually that is the store itself. A transaction works on a draft over
// the store, which it can discard as a whole.

import type { Entry, StoredRow } from "../model/entry.ts";
import { valueSize } from "../model/sizes.ts";
import type { ShardMetadata } from "./shard-metadata.ts";

export interface Workspace {
  /** The shard's clock, in milliseconds since the Unix epoch. */
  readonly clockMs: number;
  /** Number of changes so far. */
  readonly revision: number;
  readonly shardMetadata: ShardMetadata;
  /** Returns the stored row, even if it has expired or was purged. Does not read a large value. */
  peek(slot: number, key: string): StoredRow | undefined;
  /**
   * Returns the row with its value, and counts the bytes towards ENTRY_READ_BYTES_MAX, also if they are in memory: all
   * replicas must count the same. The command must declare the row in `Command.reads`.
   */
  load(row: StoredRow): Entry;
  /** Returns the size of the row's value, without reading the value. */
  sizeOf(slot: number, key: string): number | undefined;
  /** Whether the key may be written. False if it would need a new namespace and there are too many. */
  hasCapacityFor(key: string): boolean;
  /** Increases the revision, and returns it as the version of the next change. */
  nextVersion(): number;
  /** Writes `entry`. `present`: the row that it replaces, as `peek` returned it. */
  put(entry: Entry, present: StoredRow | undefined): void;
  /** Deletes a row. `isGarbage`: it had already expired, was purged, or had left with its slot. */
  remove(present: StoredRow, isGarbage?: boolean): void;
  /**
   * Records that the key was written, deleted or purged. From now on, fills that began before `version` are refused.
   */
  noteChange(key: string, version: number): void;
}

/** What a draft has changed in the end: written rows, keys of removed rows, and the keys given to `noteChange`. */
export interface Changes {
  readonly rows: readonly Entry[];
  readonly removed: readonly string[];
  readonly noted: readonly string[];
}

/** Collects changes, and applies them to `base` with `commit()`. */
export class Draft implements Workspace {
  readonly #base: Workspace;
  readonly #rows = new Map<string, Entry | undefined>();
  readonly #steps: ((base: Workspace) => void)[] = [];
  readonly #noted = new Set<string>();
  /** Number of bytes of the values that were written. */
  valueBytes = 0;
  /** Number of bytes of the values that were loaded. */
  readBytes = 0;

  constructor(base: Workspace) {
    this.#base = base;
  }

  get changes(): Changes {
    return {
      rows: [...this.#rows.values()].filter((row) => row !== undefined),
      removed: [...this.#rows.keys()].filter((key) => this.#rows.get(key) === undefined),
      noted: [...this.#noted],
    };
  }

  get clockMs(): number {
    return this.#base.clockMs;
  }

  get revision(): number {
    return this.#base.revision;
  }

  get shardMetadata(): ShardMetadata {
    return this.#base.shardMetadata;
  }

  peek(slot: number, key: string): StoredRow | undefined {
    return this.#rows.has(key) ? this.#rows.get(key) : this.#base.peek(slot, key);
  }

  load(row: StoredRow): Entry {
    this.readBytes += valueSize(row);
    return this.#base.load(row);
  }

  sizeOf(slot: number, key: string): number | undefined {
    return this.#rows.has(key) ? this.#rows.get(key)?.value.byteLength : this.#base.sizeOf(slot, key);
  }

  /**
   * Whether the key may be written. Does not count namespaces that this draft creates. So one transaction can exceed
   * the limit by the number of its operations.
   */
  hasCapacityFor(key: string): boolean {
    return this.#base.hasCapacityFor(key);
  }

  /** Takes the next version from the store. A discarded draft leaves the same gap on every replica. */
  nextVersion(): number {
    return this.#base.nextVersion();
  }

  put(entry: Entry, present: StoredRow | undefined): void {
    this.valueBytes += entry.value.byteLength;
    this.#rows.set(entry.key, entry);
    this.#steps.push((base) => base.put(entry, present));
  }

  remove(present: StoredRow): void {
    this.#rows.set(present.key, undefined);
    this.#steps.push((base) => base.remove(present));
  }

  noteChange(key: string, version: number): void {
    this.#noted.add(key);
    this.#steps.push((base) => base.noteChange(key, version));
  }

  commit(): void {
    for (const step of this.#steps) step(this.#base);
  }
}
