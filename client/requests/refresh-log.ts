// Logs failed refreshes, which a stale value hides from the callers.

import { log } from "../../common/telemetry/log.ts";
import { nowMs } from "./retry.ts";

/** The least time between two lines with the same reason. A failing origin would otherwise log one for each key. */
export const REFRESH_LOG_MS = 60_000;

/** `reason` is a word of Halo, from a fixed set. An error's message may quote a key, a URL or a token. */
export type RefreshLog = (reason: string) => void;

export function refreshLog(namespace: string): RefreshLog {
  const nextMs = new Map<string, number>();
  return (reason) => {
    if (nowMs() < (nextMs.get(reason) ?? 0)) return;
    nextMs.set(reason, nowMs() + REFRESH_LOG_MS);
    log.warn("refresh_failed", { namespace, reason });
  };
}
