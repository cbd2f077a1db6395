// The open calls to the other members of the group. A call cannot be cancelled. If a peer does not answer by the
// deadline, the call counts as lost. The peer may be frozen, and a late answer is still used. Platform-free.

/**
 * How long an append may stay without an answer before it counts as lost. This is more than the slowest round trip and
 * a long pause together.
 */
export const CALL_DEADLINE_MS = 1_000;

export class PeerCalls {
  /** By peer: the calls that have neither settled nor been given up. late-peers.ts limits their number. */
  readonly #awaited = new Map<string, Set<{ readonly sinceMs: number }>>();
  #size = 0;

  /** Number of calls that have not settled, lost ones included. */
  get size(): number {
    return this.#size;
  }

  /** Starts a call. `onLost` runs if the call fails. A call that passes its deadline is reported by `expire` instead. */
  start<T>(
    to: string,
    nowMs: number,
    call: () => Promise<T>,
    onAnswer: (answer: T) => void,
    onLost: (error?: unknown) => void,
  ): void {
    const calls = this.#awaited.get(to) ?? new Set();
    const open = { sinceMs: nowMs };
    this.#awaited.set(to, calls.add(open));
    this.#size++;
    call().then(
      (answer) => {
        this.#size--;
        calls.delete(open);
        onAnswer(answer);
      },
      (error) => {
        this.#size--;
        if (calls.delete(open)) onLost(error);
      },
    );
  }

  /** Gives up the calls to peers that have missed a deadline, and returns those peers. */
  expire(nowMs: number): readonly string[] {
    const lost: string[] = [];
    for (const [to, calls] of this.#awaited) {
      if (![...calls].some(({ sinceMs }) => nowMs - sinceMs >= CALL_DEADLINE_MS)) continue;
      // All calls to the peer count as lost. Otherwise each would expire by itself, and the leader would try the peer
      // again each time.
      calls.clear();
      lost.push(to);
    }
    return lost;
  }
}
