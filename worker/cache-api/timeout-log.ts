// Logs that an isolate skips the Cache API because it is slow. Reads still succeed then, so nothing else would show it.

import { log } from "../../common/telemetry/log.ts";
import type { CallKind } from "./allowance.ts";

/** The least time between two lines. An isolate tries a slow Cache API again every few seconds. */
export const TIMEOUT_LOG_MS = 60_000;

export type TimeoutLog = (calls: CallKind, timeoutMs: number) => void;

/**
 * Creates the function that logs timeouts. An isolate needs exactly one, because all its homes use the same Cache API.
 */
export function timeoutLog(now: () => number): TimeoutLog {
  let nextMs = Number.NEGATIVE_INFINITY;
  return (calls, timeoutMs) => {
    if (now() < nextMs) return;
    nextMs = now() + TIMEOUT_LOG_MS;
    log.warn("cache_api_slow", { calls, timeoutMs });
  };
}
