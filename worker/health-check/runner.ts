// Runs the health check inside an object, because the free plan gives a cron invocation only 10 ms of CPU time. A runner
// has the class of the Directory (../directory-object.ts). It is no cluster's Directory, and stores nothing.
//
// Invariant: the health check depends on no single runner. The cron trigger tries two, and then does the work itself.

import { ExpectedError } from "../../common/expected-error.ts";
import { reported } from "../../common/telemetry/error-log.ts";
import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import { createTimers } from "../../common/time/timers.ts";
import { Directory } from "../../durable/index.ts";
import { directoryNamespace } from "../../durable/wire/stubs/namespaces.ts";
import type { Variables } from "../../settings/read.ts";
import { ALL_HOMES_MS_MAX, runHealthCheck, validSettings } from "./run.ts";

/** How long the cron trigger waits for a runner to start. A new object of a large Worker takes more than a second. */
const START_MS_MAX = 5_000;
/** How much longer the cron trigger waits for a runner's reply after the time for its work has ended. */
const REPLY_MS_MAX = 5_000;
/**
 * The longest wait for one runner, so that a hung call leaves time for the next runner. It exceeds the five minutes in
 * which a health check may begin replacements.
 */
const RUNNER_MS_MAX = 360_000;

export class DirectoryAndRunner extends Directory {
  /** Shows that the object responds. A health check may take minutes, so its own call would reveal a hang too late. */
  async ping(): Promise<true> {
    return true;
  }

  /**
   * Returns the message of the first failure, or null. Rejects if no Directory has answered: the cause may be this
   * object's own calls, and another runner should try.
   */
  async runHealthCheck(withinMs: number): Promise<string | null> {
    let hasBegun = false;
    try {
      await runHealthCheck(this.env, withinMs, () => {
        hasBegun = true;
      });
      return null;
    } catch (error) {
      if (hasBegun && error instanceof Error) return error.message;
      throw error;
    }
  }
}

/** The handler of the cron trigger. */
export async function runCron(env: Variables): Promise<void> {
  try {
    await delegate(env);
  } catch (error) {
    throw reported(error, { operation: "healthCheck" });
  }
}

async function delegate(env: Variables): Promise<void> {
  const [main, other = main] = validSettings(env).HALO_HOME;
  const timers = createTimers();
  const endsAt = timers.now() + ALL_HOMES_MS_MAX;
  const leftMs = () => endsAt - timers.now();
  for (const [index, { region }] of [main, other].entries()) {
    // The name contains the region, because an object never leaves its first region. So a recovery gets new runners.
    const name = `halo:health-check:${region}:${index}`;
    const options = { locationHint: region, retry: { maxRetries: 0 } };
    const runner = directoryNamespace(env).getByName(name, options) as unknown as DirectoryAndRunner;
    if (await inTime(runner.ping(), START_MS_MAX, timers)) {
      // Without a reply in this time, the next runner begins. This one may still be working, which is safe because
      // health checks may overlap.
      const waitMs = Math.min(RUNNER_MS_MAX, leftMs() + REPLY_MS_MAX);
      const failure = await inTime(runner.runHealthCheck(leftMs()), waitMs, timers);
      if (failure === null) return;
      if (failure !== undefined) throw new ExpectedError(failure);
    }
    log.warn("health_check_retried", { runner: name });
    if (leftMs() <= 0) throw new ExpectedError("the health check did not end in time");
  }
  await runHealthCheck(env, leftMs());
}
