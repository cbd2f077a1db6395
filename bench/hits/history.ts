// Pure. Records the writes of a run, and computes from them how stale a read was.

export interface Write {
  readonly startedMs: number;
  /** Infinite until the write is acknowledged. */
  endedMs: number;
}

export class History {
  readonly #writes = new Map<string, Write[]>();

  /** Records the start of a write. Its `version` counts the key's writes from 1. */
  begin(key: string, nowMs: number): { readonly write: Write; readonly version: number } {
    const write = { startedMs: nowMs, endedMs: Number.POSITIVE_INFINITY };
    const writes = this.#writes.get(key) ?? [];
    this.#writes.set(key, writes);
    return { write, version: writes.push(write) };
  }

  /** Returns the version of the last write that has begun, or 0 if the key still has its first value. */
  latest(key: string): number {
    return this.#writes.get(key)?.length ?? 0;
  }

  /** The age of the oldest write that a read has certainly missed. Writes that overlap may apply in either order. */
  stalenessMs(key: string, version: number, readStartedMs: number): number {
    const writes = this.#writes.get(key) ?? [];
    const seenMs = writes[version - 1]?.endedMs ?? Number.NEGATIVE_INFINITY;
    const missed = writes.filter(({ startedMs }) => startedMs > seenMs);
    return Math.max(0, ...missed.map(({ endedMs }) => readStartedMs - endedMs));
  }
}
