// Pure. The cost of a million operations at list prices, computed from counters. Halo's prices are those of the
// cluster's own cost report. Prices of the systems it is compared with are from November 2026 (docs/operate/cost.md).

import prices from "../../worker/admin/cost/list-prices.json" with { type: "json" };

/** List prices in dollars for a million units. */
export const PRICES = {
  workerRequests: prices.workerMillionRequests,
  workerCpuMs: prices.workerMillionCpuMs,
  objectRequests: prices.objectMillionRequests,
  rowsWritten: prices.millionRowsWritten,
  rowsRead: prices.millionRowsRead,
  objectGbSeconds: prices.objectMillionGbSeconds,
  kvReads: 0.5,
  kvWrites: 5,
  /** Price without a monthly plan: $0.20 for 100,000 commands. */
  upstashCommands: 2,
} as const;

/** Memory in GB for which an object is billed while it is awake. */
export const OBJECT_GB = prices.objectGb;

/** Totals over all measured operations. */
export interface Usage {
  readonly operations: number;
  /** Calls between objects. The one call from the edge that each operation makes is not included. */
  readonly calls: number;
  readonly rowsWritten: number;
  readonly cpuSeconds: number;
  /** How long the objects were awake, in seconds. */
  readonly awakeSeconds: number;
  /** The number of objects. */
  readonly objects: number;
}

/**
 * Returns the cost in dollars of a million operations like the measured ones. All CPU time has the Worker's price,
 * which is more than the platform bills.
 */
export function moneyPerMillion({ operations, calls, rowsWritten, cpuSeconds, awakeSeconds, objects }: Usage) {
  const worker = PRICES.workerRequests;
  const cpu = ((cpuSeconds * 1_000) / operations) * PRICES.workerCpuMs;
  const requests = (1 + calls / operations) * PRICES.objectRequests;
  const rows = (rowsWritten / operations) * PRICES.rowsWritten;
  const duration = ((awakeSeconds * objects * OBJECT_GB) / operations) * PRICES.objectGbSeconds;
  return { worker, cpu, objects: requests, rows, duration, total: worker + cpu + requests + rows + duration };
}

/**
 * Returns the cost in dollars of a million operations on Workers KV. It includes the request to a Worker, because
 * clients reach Workers KV only through one.
 */
export function kvPerMillion(writeShare: number): number {
  return PRICES.workerRequests + (1 - writeShare) * PRICES.kvReads + writeShare * PRICES.kvWrites;
}
