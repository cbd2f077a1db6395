// Pure. The parts without a value that a leader knows, and has to keep for their grace time
// (maintenance/orphans.ts). Their bytes are space that is about to return, and a write that needs it may take it at once.

import { invariant } from "../../../common/invariant.ts";
import { chargedNamespaceOf } from "../../../common/keys/keyspace.ts";
import { ByteSums } from "./byte-sums.ts";

/** Maximum number of parts in the list, about 1 GB. Further parts are listed when these are deleted. */
export const ORPHANS_MAX = 1_024;

export interface Orphan {
  readonly slot: number;
  /** The version of the part or its value. The lowest go first. */
  readonly version: number;
  /** The grace time starts here: by this time at the latest, no value named the part. */
  readonly unnamedMs: number;
  /** Replaces `unnamedMs` while writes find no space. It is the same time, or an earlier guess. */
  readonly sinceMs: number;
  /** The space that removing the part will free. */
  readonly bytes: number;
  /** Whether the bytes count as kept data. */
  readonly isKept: boolean;
}

/** The space that a refused write needs of the parts. */
export interface WantedSpace {
  /** Undefined: in the whole shard. */
  readonly namespace: string | undefined;
  readonly bytes: number;
  /** Whether only kept data is in the write's way. */
  readonly isKept: boolean;
}

type Sums = Pick<ByteSums, "of" | "total">;

export class OrphanList {
  /** By key. `isSeen`: the running pass has met the part. */
  readonly #orphans = new Map<string, Orphan & { isSeen: boolean }>();
  readonly #all = new ByteSums();
  readonly #kept = new ByteSums();
  #wanted: WantedSpace | undefined;

  /** The space that the removal of the parts will free, by namespace. */
  get all(): Sums {
    return this.#all;
  }

  /** The part of `all` that counts as kept data. */
  get kept(): Sums {
    return this.#kept;
  }

  get(key: string): Orphan | undefined {
    return this.#orphans.get(key);
  }

  entries(): Iterable<readonly [key: string, orphan: Orphan]> {
    return this.#orphans;
  }

  add(key: string, orphan: Orphan): void {
    this.delete(key);
    if (this.#orphans.size >= ORPHANS_MAX) return;
    this.#orphans.set(key, { ...orphan, isSeen: true });
    this.#count(key, orphan, 1);
  }

  delete(key: string): void {
    const known = this.#orphans.get(key);
    if (known === undefined) return;
    this.#orphans.delete(key);
    this.#count(key, known, -1);
  }

  clear(): void {
    this.#orphans.clear();
    this.#all.clear();
    this.#kept.clear();
    this.#wanted = undefined;
  }

  passBegan(): void {
    for (const orphan of this.#orphans.values()) orphan.isSeen = false;
  }

  /** Drops the parts that the pass has not met. They are gone, or their slot is moving to another shard. */
  passEnded(): void {
    let bytes = 0;
    for (const [key, orphan] of this.#orphans) {
      if (orphan.isSeen) bytes += orphan.bytes;
      else this.delete(key);
    }
    invariant(bytes === this.#all.total, "the sum of the orphans is that of the listed parts");
  }

  want(space: WantedSpace): void {
    this.#wanted = space;
  }

  /** Returns the keys of the parts that the last refused write needs, oldest first. Each request is answered once. */
  takeWanted(): string[] {
    const wanted = this.#wanted;
    if (wanted === undefined) return [];
    this.#wanted = undefined;
    const keys: string[] = [];
    let bytes = 0;
    for (const [key, orphan] of [...this.#orphans].sort(([, one], [, other]) => one.version - other.version)) {
      if (bytes >= wanted.bytes) break;
      const isInScope = wanted.namespace === undefined || wanted.namespace === chargedNamespaceOf(key);
      if (!isInScope || (wanted.isKept && !orphan.isKept)) continue;
      keys.push(key);
      bytes += orphan.bytes;
    }
    return keys;
  }

  #count(key: string, { bytes, isKept }: Orphan, sign: 1 | -1): void {
    const namespace = chargedNamespaceOf(key);
    this.#all.add(namespace, sign * bytes);
    if (isKept) this.#kept.add(namespace, sign * bytes);
    invariant(0 <= this.#kept.total && this.#kept.total <= this.#all.total, "kept orphans are a part of all orphans");
  }
}
