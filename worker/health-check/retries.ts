// Invariant: a single failed call neither ends a health check nor counts against a replica. In an incident, a share of
// all calls fails for hours, and that is when repairs are needed. Platform-free.

import { isProgrammingError, referencedErrorId } from "../../common/telemetry/error-details.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { hedged, type Retry, retrying } from "../../common/time/retry.ts";
import { ANSWER_DEADLINE_MS, limitOf, REPLICA_ATTEMPTS_MAX } from "../../durable/wire/health-protocol.ts";
import { classifyTransportError } from "../shards/transport-errors.ts";
import type { ShardBudget } from "./budget.ts";

/** The most attempts of a request to the Directory. If half of all calls fail, only one request in 1,000 fails. */
const DIRECTORY_ATTEMPTS_MAX = 10;
/** The time for one attempt. All attempts together outlast the 30 s for which a recovery waits for a standby. */
const DIRECTORY_ATTEMPT_MS = 4_000;
/**
 * The most retries of calls to replicas, for each shard of the budget. They count towards the plan's limit of calls.
 */
const RETRIES_PER_SHARD_MAX = 8;
/**
 * After this long, a health check stops asking silent replicas a second time, so that time is left for replacements.
 */
const SECOND_WAITS_MS_MAX = 90_000;

export function directoryRetry(timers: ReplicaTimers, cluster: string, attemptMs = DIRECTORY_ATTEMPT_MS): Retry {
  const retry = retrying(timers, DIRECTORY_ATTEMPTS_MAX, isTransient);
  return hedged(retry, timers, attemptMs, `the Directory of ${cluster}`);
}

/** The returned function asks a replica again if the first call has hung until its deadline. */
export function twiceIfSilent(timers: ReplicaTimers): Retry {
  const endsAt = timers.now() + SECOND_WAITS_MS_MAX;
  return async (ask) => {
    const askedAt = timers.now();
    const answer = await ask();
    const hasHung = answer === undefined && timers.now() - askedAt > ANSWER_DEADLINE_MS / 2;
    return hasHung && askedAt < endsAt ? ask() : answer;
  };
}

/**
 * Returns a function that retries lost calls to replicas. All calls of one health check share it and its budget. An
 * error from the replica's own code counts as an answer, and is not retried.
 */
export function replicaRetry(timers: ReplicaTimers, { examined }: ShardBudget): Retry {
  let retriesLeft = examined * RETRIES_PER_SHARD_MAX;
  const isLost = (error: unknown) => isTransient(error) && classifyTransportError(error).kind !== "failed";
  return retrying(timers, REPLICA_ATTEMPTS_MAX, (error) => isLost(error) && retriesLeft-- > 0);
}

/** Whether a retry may succeed. Limits and bugs would fail the next attempt too. */
function isTransient(error: unknown): boolean {
  const { kind } = classifyTransportError(error);
  if (kind === "limit" || kind === "quota" || limitOf(error) !== undefined) return false;
  return !isProgrammingError(error) && referencedErrorId(error) === undefined;
}
