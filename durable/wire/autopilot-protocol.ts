// Pure. The Directory's reply to a replica that has reported its demand.

export interface DemandReply {
  /** The epoch of the newest topology. */
  readonly epoch: number;
  /**
   * Whether the report counts in full. It does not if it was measured under an outdated topology or during a resize.
   */
  readonly isRecorded: boolean;
  /** Minimum time between the report and the next one. */
  readonly retryAfterMs: number;
}
