// Pure. When work counts as overdue. These constants have their own file, so that a view needs none of the schemas.

/** The age at which the last health check is overdue: two of its ten-minute runs were missed. */
export const HEALTH_CHECK_AGE_MS_MAX = 30 * 60_000;

/** Why periodic compaction or a wipe may be late. */
export const OVERDUE_REASONS = [
  "health_check",
  "paused",
  "limit",
  "damage",
  "move",
  "transaction",
  "no_answer",
  "standby",
] as const;
export type OverdueReason = (typeof OVERDUE_REASONS)[number];
