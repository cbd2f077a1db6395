// Pure. Remembers whose counters have changed since a reader last asked. A leader checks its limits in every turn, and
// would otherwise visit thousands of namespaces for one write. This is not part of the replicated state.

import { NAMESPACES_MAX } from "../../../common/keys/limits.ts";

const NO_NAMES: ReadonlySet<string> = new Set();

export class ChangedNamespaces {
  /** Undefined: any namespace may have changed. */
  #names: Set<string> | undefined;

  note(namespace: string): void {
    this.#names?.add(namespace);
    // A follower never asks, while namespaces come and go.
    if ((this.#names?.size ?? 0) > NAMESPACES_MAX) this.noteAll();
  }

  noteAll(): void {
    this.#names = undefined;
  }

  /**
   * Returns the namespaces that have changed since the last call, including those that are now empty. Returns undefined in
   * the first call, after `noteAll` and after too many changes. The reader must then visit all namespaces, and those that it knew.
   */
  take(): ReadonlySet<string> | undefined {
    const names = this.#names;
    if (names?.size === 0) return NO_NAMES;
    this.#names = new Set();
    return names;
  }
}
