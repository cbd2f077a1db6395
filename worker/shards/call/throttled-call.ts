// Runs a call to a shard. If its key is hot, the call first waits for its turn (hot-key-throttle.ts). It takes no place in
// the shard's congestion window meanwhile, and its refusal is no reason for the cluster to grow.

import type { FinalRefusal } from "../operations.ts";
import { TOPOLOGY_UNSTABLE } from "../shard-answers.ts";
import type { CallContext, CallPlan, CallResult } from "./call-plan.ts";
import { ShardCall } from "./shard-call.ts";

export function throttledCall<Result extends CallResult>(
  context: CallContext,
  plan: CallPlan<Result>,
): Promise<Result | FinalRefusal> {
  const { alwaysAnswers, counts, now, throttle, times } = context;
  const window = alwaysAnswers ? undefined : throttle.windowOf(plan.flow);
  if (window === undefined) return ShardCall.run(context, plan);
  const startedMs = now();
  const result = window.enter().then(async (leave): Promise<Result | FinalRefusal> => {
    if (leave === undefined) {
      counts.shed++;
      return { status: "overloaded", retryAfterMs: times.overloadedRetryAfterMs };
    }
    // A fill may wait for a loader, and must not keep the key's other readers out for that long.
    if ((plan.waitsMs ?? 0) > 0) leave();
    const deadlineMs = times.deadlineMs - Math.max(0, now() - startedMs);
    try {
      // Race: the plan's shard was removed while the call waited.
      if (plan.isOutdated?.() === true) return TOPOLOGY_UNSTABLE;
      return await ShardCall.run({ ...context, times: { ...times, deadlineMs } }, plan);
    } finally {
      leave();
    }
  });
  // Race: the client disconnects, and its call keeps the flow's only place for seconds. A fill is not kept alive,
  // because it could get a lease after its caller has left.
  if (plan.waitsMs === undefined) context.background?.(result.catch(() => {}));
  return result;
}
