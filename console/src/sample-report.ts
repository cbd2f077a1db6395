// What `npm start` reports about its sample traffic. A cluster never sends this: the command adds it to the stream of
// events that it forwards to the console.

/** The name of the event whose data is a `SampleReport`. */
export const SAMPLE_EVENT = "sample";

export interface SampleFigures {
  readonly acknowledgedWrites: number;
  /** Reads and writes that failed after the client's own retries, and reads that returned a wrong value. */
  readonly failedRequests: number;
  /** The longest time that one write took, with its retries, since the traffic started or a leader was last killed. */
  readonly longestPauseMs: number;
  /** The result of the latest check. Absent: there was none yet. */
  readonly check?: { readonly checked: number; readonly lost: number } | undefined;
}

export interface SampleStep {
  /** Milliseconds since the Unix epoch. */
  readonly recordedAt: number;
  readonly kind: "traffic" | "kill" | "leader" | "replica" | "result" | "error";
  readonly text: string;
}

export interface SampleReport extends SampleFigures {
  /** The latest steps, oldest first. */
  readonly steps: readonly SampleStep[];
}
