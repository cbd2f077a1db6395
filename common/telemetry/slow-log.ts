// Pure. Keeps the last slow requests of an isolate or a replica in a ring of fixed size. The entries contain keys, so
// only callers who may see the whole cluster may read them.

/** Maximum number of entries kept by an isolate or replica. */
export const SLOW_ENTRIES_MAX = 128;
/** Maximum length of a key in the log. Longer keys are cut. */
export const SLOW_KEY_CHARS_MAX = 256;

export interface SlowEntry {
  /** When the request ended, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  readonly ms: number;
  readonly operation: string;
  /** Namespace and key as the client sent them. Null: the operation has no single key. */
  readonly namespace: string | null;
  readonly key: string | null;
  readonly shard: number | null;
  /** Where the request was measured: a replica's name, or "edge". */
  readonly replica: string;
  readonly level: string | null;
  /** HTTP status at the edge; status of the reply in a replica. */
  readonly status: string;
}

export class SlowLog {
  readonly #slowMs: number;
  readonly #entries: SlowEntry[] = [];
  #next = 0;
  /** Number of all slow requests, including those that the ring no longer has. */
  total = 0;

  /** A request is slow if it takes at least `slowMs`. Infinity turns the log off. */
  constructor(slowMs: number) {
    this.#slowMs = slowMs;
  }

  isSlow(ms: number): boolean {
    return ms >= this.#slowMs;
  }

  note(entry: SlowEntry): void {
    const key = entry.key === null ? null : cut(entry.key);
    this.#entries[this.#next] = { ...entry, key };
    this.#next = (this.#next + 1) % SLOW_ENTRIES_MAX;
    this.total += 1;
  }

  /** Returns up to `limit` slow requests, newest first. */
  list(limit: number): readonly SlowEntry[] {
    return newestFirst(this.#entries, limit);
  }
}

export function newestFirst(entries: readonly SlowEntry[], limit: number): readonly SlowEntry[] {
  return entries.toSorted((left, right) => right.atMs - left.atMs).slice(0, limit);
}

function cut(key: string): string {
  return key.length <= SLOW_KEY_CHARS_MAX ? key : `${key.slice(0, SLOW_KEY_CHARS_MAX).toWellFormed()}…`;
}
