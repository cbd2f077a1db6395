// Keeps the end of a shard's table of namespaces free for the application's own names. Platform-free.
//
// Invariant: the leader admits no write that adds an unlisted namespace if the shard has UNLISTED_NAMESPACES_MAX of
// them, counting those that unfinished writes may still add. The store enforces only NAMESPACES_MAX, because applying an
// entry must not depend on settings. Slot moves and imports do not pass through here.

import type { Conditions } from "../../../common/keys/conditions.ts";
import { chargedNamespaceOf } from "../../../common/keys/keyspace.ts";
import { SELFTEST_NAMESPACES_MAX, UNLISTED_NAMESPACES_MAX } from "../../../common/keys/limits.ts";
import { FIXED_NAMESPACES, isSelftestNamespace } from "../../../common/keys/reserved-namespaces.ts";
import { isListed, type Namespaces } from "../../../settings/namespace-settings.ts";
import { intactOrUndefined } from "../../persistence/port/damage.ts";
import type { RaftNode } from "../../raft/raft-node.ts";
import { decodeBatch } from "../../store/batch-codec.ts";
import type { KeyMutation, Mutation } from "../../store/command.ts";
import { commandOf, isKeyMutation, needsKeptRecord } from "../../store/commands/table.ts";
import type { Store } from "../../store/store.ts";
import type { Refusal } from "../../wire/protocol.ts";

/** The most bytes of the log that are read at a time. */
const READ_BYTES_MAX = 2 * 1024 * 1024;
const NO_NAMES: ReadonlySet<string> = new Set();

interface NamespaceReserveDeps {
  readonly core: Pick<RaftNode, "entries" | "status">;
  readonly store: Pick<Store, "shardMetadata" | "usage">;
}

export class NamespaceReserve {
  readonly #deps: NamespaceReserveDeps;
  readonly #listed: Namespaces;
  /**
   * By namespace: the number of admitted writes that have not ended. Existing namespaces are included, because an earlier
   * entry may remove the last row of one, and the write then adds it again.
   */
  readonly #held = new Map<string, number>();
  /** The end of the log when the last write ended with an unknown outcome. */
  #abandonedIndex = 0;
  #logged: { readonly term: number; readonly index: number; readonly names: ReadonlySet<string> } | undefined;

  constructor(deps: NamespaceReserveDeps, listed: Namespaces) {
    this.#deps = deps;
    this.#listed = listed;
  }

  /** Returns the refusal if the mutation would add a namespace for which only the reserve is left. */
  refusal(mutation: KeyMutation): Refusal | undefined {
    // Only a transaction writes other keys than its own.
    if (mutation.kind !== "transaction" && this.#needsNoPlace(chargedNamespaceOf(mutation.key))) return undefined;
    const added = new Set(namespacesOf(mutation).filter((name) => !this.#needsNoPlace(name)));
    for (const name of added) {
      const max = isSelftestNamespace(name) ? SELFTEST_NAMESPACES_MAX : UNLISTED_NAMESPACES_MAX;
      if (this.#fits(added, max) || this.#namesInLog().has(name)) continue;
      const reason = `the shard has too many namespaces to add "${name}": put tenants into a prefix of the key, or list this namespace in HALO_NAMESPACES`;
      return { status: "full", reason, isTable: true };
    }
    return undefined;
  }

  /** Counts the namespaces of an admitted write as present, until the returned function is called. */
  hold(mutation: Mutation): () => void {
    const names = namespacesOf(mutation);
    for (const name of names) this.add(name, 1);
    return () => {
      for (const name of names) this.add(name, -1);
    };
  }

  /** Changes the number of unfinished writes to the namespace. */
  add(namespace: string, writes: 1 | -1): void {
    const count = (this.#held.get(namespace) ?? 0) + writes;
    if (count > 0) this.#held.set(namespace, count);
    else this.#held.delete(namespace);
  }

  /** Called when a write ends with an unknown outcome. It is no longer held, but its entry may still be applied. */
  noteUnknownOutcome(): void {
    this.#abandonedIndex = this.#deps.core.status.lastIndex;
  }

  #needsNoPlace(name: string): boolean {
    return (
      this.#deps.store.usage.has(name) ||
      FIXED_NAMESPACES.has(name) ||
      isListed(this.#listed, name) ||
      this.#held.has(name)
    );
  }

  /** Whether the shard has at most `max` namespaces after `added` and all unfinished writes. */
  #fits(added: ReadonlySet<string>, max: number): boolean {
    const { shardMetadata, usage } = this.#deps.store;
    const free = max - usage.namespaces;
    if (added.size > free) return false;
    const { locks } = shardMetadata.transactions;
    const logged = this.#namesInLog();
    if (added.size + this.#held.size + logged.size + locks.size <= free) return true;
    // An intent counts with all its keys, including those that it only reads, so that its changes need no decoding.
    const prepared = Array.from(locks.keys(), chargedNamespaceOf);
    const coming = new Set([...added, ...this.#held.keys(), ...logged, ...prepared]);
    return [...coming].filter((name) => !usage.has(name)).length <= free;
  }

  /**
   * The namespaces of the unapplied entries that no write holds: those of earlier leaders, and those whose outcome was
   * reported as unknown. Usually there are no such entries, and nothing is read.
   */
  #namesInLog(): ReadonlySet<string> {
    const { appliedIndex, lastIndex, leadership, term } = this.#deps.core.status;
    const index = Math.min(lastIndex, Math.max(this.#abandonedIndex, (leadership?.startIndex ?? 0) - 1));
    if (appliedIndex >= index) return NO_NAMES;
    if (this.#logged?.term !== term || this.#logged.index !== index) {
      // A damaged entry is skipped here. The replica reports it when it applies the entry.
      this.#logged = { term, index, names: intactOrUndefined(() => this.#read(appliedIndex + 1, index)) ?? NO_NAMES };
    }
    return this.#logged.names;
  }

  #read(from: number, to: number): ReadonlySet<string> {
    const names = new Set<string>();
    for (let next = from; next <= to; ) {
      const entries = this.#deps.core.entries(next, to, READ_BYTES_MAX) ?? [];
      if (entries.length === 0) break;
      const mutations = entries.flatMap(({ kind, data }) => (kind === "batch" ? decodeBatch(data).mutations : []));
      for (const name of mutations.flatMap(namespacesOf)) names.add(name);
      next += entries.length;
    }
    return names;
  }
}

/** The namespaces in which the mutation may add a row. A name may appear twice. */
function namespacesOf(mutation: Mutation): readonly string[] {
  const written = "transaction" in mutation ? mutation.transaction : mutation;
  if (!isKeyMutation(written) || needsExistingRow(written)) return [];
  const rows = [...commandOf(written).growthsOf(written), ...(needsKeptRecord(written) ? [written] : [])];
  return rows.map(({ key }) => chargedNamespaceOf(key));
}

/**
 * Whether the mutation writes only if a key of its namespace exists. It cannot add that namespace, so it needs no place,
 * and its caller learns at once that the condition has failed. All keys of a transaction have one namespace.
 */
export function needsExistingRow(mutation: Mutation): boolean {
  const written = "transaction" in mutation ? mutation.transaction : mutation;
  // A kept record is written even if the condition fails.
  if (needsKeptRecord(written)) return false;
  if (written.kind !== "transaction") return needsKey(written as Conditions);
  const { compare, onFailure } = written;
  return compare.some(needsKey) && onFailure.every(({ kind }) => kind === "get");
}

function needsKey({ ifMatch, ifValue }: Conditions): boolean {
  return (ifMatch ?? ifValue) !== undefined;
}
