// Stands in for the cron trigger, which workerd alone does not have. Without it, a container would never shrink, replace a
// replica or follow edited settings.

import { setTimeout as sleep } from "node:timers/promises";
import { LOOPBACK } from "../local/ports.ts";

/** The same interval as the cron trigger in wrangler.toml. */
const INTERVAL_MS = 600_000;

/** Runs the health check now, and then at each interval until `signal` is aborted. Runs do not overlap. */
export async function runCron(port: number, token: string, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    // Ignores the reply, because the Worker logs the findings and its own errors. If the request fails, the runtime has
    // ended, and main.ts logs that.
    await fetch(`http://${LOOPBACK}:${port}/`, { headers: { "Halo-Cron": token }, signal })
      .then((response) => response.body?.cancel())
      .catch(() => undefined);
    await sleep(INTERVAL_MS, undefined, { signal }).catch(() => undefined);
  }
}
