// Limits how long a weaker read waits for the leader, if it asks the leader only because of the isolate's own writes.

import { inTime } from "../../common/time/in-time.ts";
import type { SharedCallsDeps } from "../shards/client/shared-calls.ts";

/**
 * How long a weaker read waits for the leader alone. That is enough for a distant leader that has to start, and two
 * such waits still end before a cache falls back to its loader.
 */
export const LEADER_PATIENCE_MS = 750;

/** Returns the result of `strict`. If that is late, also runs `relaxed`, and returns the first defined result. */
export async function orWithoutLeader<Result>(
  { timers, deadlineMs }: Pick<SharedCallsDeps, "timers" | "deadlineMs">,
  strict: Promise<Result>,
  relaxed: () => Promise<Result | undefined>,
): Promise<Result> {
  const prompt = await inTime(strict, Math.min(LEADER_PATIENCE_MS, deadlineMs / 2), timers);
  return prompt ?? Promise.race([strict, relaxed().then((result) => result ?? strict)]);
}
