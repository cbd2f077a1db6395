// Logs failed refreshes, which a stale value hides from the callers.

import { log } from "../../common/telemetry/log.ts";
import { nowMs } from "./retry.ts";

/** The least time between two lines with the same reason. A failing origin would otherwise log one for each key. */
export const REFRESH_LOG_MS = 60_000;

/** Logs a failed refresh. `reason` comes from a fixed set, because an error's message may quote a key, URL or token. */
export type RefreshLog = (reason: string) => void;

export function refreshLog(namespace: string): RefreshLog {
  const nextMs = new Map<string, number>();
  return (reason) => {
    if (nowMs() < (nextMs.get(reason) ?? 0)) return;
    nextMs.set(reason, nowMs() + REFRESH_LOG_MS);
    log.warn("refresh_failed", { namespace, reason });
  };
}
