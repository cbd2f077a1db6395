// Reads that wait for a log index to be applied, up to a deadline. Platform-free.

interface WaitingRead {
  /** The log index to wait for. It is infinite while the read waits for its read index. */
  index: number;
  readonly deadlineMs: number;
  /** Whether only the current leadership can answer the read, even if the index is applied later. */
  readonly needsLeadership: boolean;
  /** Called with true when the index is applied, or with false if the wait ends before that. */
  readonly settle: (applied: boolean) => void;
}

/**
 * Maximum number of reads that wait at once. Further reads are refused, so that a stuck group cannot fill the memory.
 */
export const WAITING_READS_MAX = 8_192;

const UNCONFIRMED = Number.POSITIVE_INFINITY;

export class ReadQueue {
  readonly #waiting = new Map<number, WaitingRead>();
  #nextId = 1;

  get size(): number {
    return this.#waiting.size;
  }

  get isFull(): boolean {
    return this.size >= WAITING_READS_MAX;
  }

  /** Waits for `index` to be applied. Resolves with false at the deadline. */
  waitFor(index: number, deadlineMs: number, { needsLeadership = false } = {}): Promise<boolean> {
    return new Promise((settle) => this.#waiting.set(this.#nextId++, { index, deadlineMs, needsLeadership, settle }));
  }

  /**
   * Waits until the leader's read index is known and applied. The caller must request that index from the core with the
   * returned `id`.
   */
  waitForReadIndex(deadlineMs: number): { readonly id: number; readonly applied: Promise<boolean> } {
    const id = this.#nextId;
    return { id, applied: this.waitFor(UNCONFIRMED, deadlineMs) };
  }

  confirmReadIndex(id: number, index: number): void {
    const read = this.#waiting.get(id);
    if (read?.index === UNCONFIRMED) read.index = index;
  }

  settleApplied(appliedIndex: number): void {
    this.#settle(true, ({ index }) => index <= appliedIndex);
  }

  /** Fails the reads that need the leadership, and the reads that wait for a read index, which will never come. */
  leadershipLost(): void {
    this.#settle(false, ({ index, needsLeadership }) => needsLeadership || index === UNCONFIRMED);
  }

  expire(nowMs: number): void {
    this.#settle(false, ({ deadlineMs }) => deadlineMs <= nowMs);
  }

  #settle(isApplied: boolean, isDue: (read: WaitingRead) => boolean): void {
    for (const [id, read] of this.#waiting) {
      if (!isDue(read)) continue;
      this.#waiting.delete(id);
      read.settle(isApplied);
    }
  }
}
