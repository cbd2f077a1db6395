// Logs a lock or transaction that has waited long for other callers. Each of its requests may be fast, so the edge
// cannot see the wait.

import { log } from "../../common/telemetry/log.ts";
import { nowMs } from "./retry.ts";

/** The longest wait that is not logged. */
const WAIT_MS_MAX = 1_000;
/** The least time between two lines. */
const CONTENTION_LOG_MS = 60_000;

/** All clients and namespaces of the isolate share this, because an application may create them for each request. */
let lastLineMs = Number.NEGATIVE_INFINITY;

/** `ms` leaves out one attempt, which the call would have needed without other callers too. */
export function logContention(operation: "lock" | "transaction", ms: number, succeeded: boolean, namespace = ""): void {
  // The difference can be negative, because a test's fake timers set the clock back.
  if (ms <= WAIT_MS_MAX || Math.abs(nowMs() - lastLineMs) < CONTENTION_LOG_MS) return;
  lastLineMs = nowMs();
  log.warn("contention", { namespace, operation, ms: Math.ceil(ms), succeeded });
}
