// Reads the event `slow_request` from the log file of a real cluster.

import { readFile } from "node:fs/promises";
import { until } from "../../../tools/local/until.ts";
import { TIMEOUT_MS } from "../../support/real-time.ts";

/** With this setting, every write is logged, however fast the machine is. */
export const LOG_EVERY_WRITE = { HALO_SLOW_MS: "1" };

interface SlowRequest {
  readonly operation: string;
  readonly shard: number | null;
  readonly causes: readonly string[];
}

/** Waits until the log has a slow request with this operation, and returns the first one. */
export function firstSlowRequest(logFile: string, operation: string): Promise<SlowRequest> {
  const logged = async () => {
    const lines = (await readFile(logFile, "utf8")).match(/\{"event":"slow_request".*\}/g) ?? [];
    return lines.map((line): SlowRequest => JSON.parse(line)).find((event) => event.operation === operation);
  };
  return until(`${operation} is logged as slow`, logged, { timeoutMs: TIMEOUT_MS });
}
