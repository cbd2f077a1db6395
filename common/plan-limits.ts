// Pure. The limits of Cloudflare's plans that Halo has to stay within. tools/platform/profiles.ts has their sources.

export const PLANS = ["free", "paid"] as const;
export type Plan = (typeof PLANS)[number];

/** `null`: no limit. Daily limits apply to the whole account, and reset at 00:00 UTC. */
export interface PlanLimits {
  /** Size of one object's SQLite database. A write beyond it throws `SQLITE_FULL`. */
  readonly objectStorageBytes: number;
  readonly accountStorageBytes: number | null;
  readonly rowsWrittenPerDay: number | null;
  readonly rowsReadPerDay: number | null;
  readonly workerRequestsPerDay: number | null;
  readonly objectRequestsPerDay: number | null;
  readonly objectGbSecondsPerDay: number | null;
}

export const PLAN_LIMITS: Readonly<Record<Plan, PlanLimits>> = {
  free: {
    objectStorageBytes: 1e9,
    accountStorageBytes: 5e9,
    rowsWrittenPerDay: 100_000,
    rowsReadPerDay: 5_000_000,
    workerRequestsPerDay: 100_000,
    objectRequestsPerDay: 100_000,
    objectGbSecondsPerDay: 13_000,
  },
  paid: {
    objectStorageBytes: 10e9,
    accountStorageBytes: null,
    rowsWrittenPerDay: null,
    rowsReadPerDay: null,
    workerRequestsPerDay: null,
    objectRequestsPerDay: null,
    objectGbSecondsPerDay: null,
  },
};
