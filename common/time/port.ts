// The clock and timers that platform-free code takes as an argument.

export interface ReplicaTimers {
  /** Milliseconds since the Unix epoch. */
  now(): number;
  /** Calls `run` after `ms`. Returns a function that cancels the timer. */
  after(ms: number, run: () => void): () => void;
}
