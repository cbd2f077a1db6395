// A rate limit never allows more than its limit in any window by the shard's clock, whatever other limits have its name. The
// moment at which the budget is whole again says when the request was counted: one window before that. A sliding window is
// promised to be as long as said less 50 ms, or a tenth. A limit above BUCKETS_MAX counts by grains, and may lose one.

import { BUCKETS_MAX } from "../../../durable/store/commands/limit.ts";
import type { CommandOperation } from "../workload/history.ts";
import type { Report } from "./report.ts";

export function checkRateLimit(name: string, operations: readonly CommandOperation[], report: Report): void {
  const allowed = operations.flatMap(({ command, told }) => {
    if (command.kind !== "limit" || told?.kind !== "limited" || !told.isAllowed) return [];
    const { cost, limit, windowMs, algorithm } = command;
    const slackMs = Math.max(Math.min(50, windowMs / 10), limit > BUCKETS_MAX ? windowMs / BUCKETS_MAX : 0);
    const spanMs = algorithm === "fixed_window" ? windowMs : windowMs - slackMs;
    return [{ atMs: told.resetMs - spanMs, cost, limit, spanMs, of: `${limit} ${windowMs} ${algorithm}` }];
  });
  for (const { atMs, limit, spanMs, of } of allowed) {
    const inWindow = allowed.filter((one) => one.of === of && one.atMs > atMs - spanMs && one.atMs <= atMs);
    const sum = inWindow.reduce((total, { cost }) => total + cost, 0);
    if (sum <= limit) continue;
    report(`${name}: ${sum} were allowed in the ${spanMs} ms up to ${atMs}, the limit is ${limit}`);
    return;
  }
}
