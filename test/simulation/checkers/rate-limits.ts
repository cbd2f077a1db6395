// A rate limit never allows more than its limit in any window by the shard's clock, whatever other limits have its name. The
// moment at which the budget is whole again says when the request was counted: one window before that. A sliding window is
// promised to be as long as said less 50 ms, or a tenth. A limit above BUCKETS_MAX counts by grains, and may lose one.
//
// A token bucket never allows more than its size and what it has gained between any two requests.
//
// Every refund that may have been applied raises these bounds by its amount.

import type { LimitMutation } from "../../../durable/store/command.ts";
import { BUCKETS_MAX } from "../../../durable/store/commands/limit.ts";
import type { CommandOperation } from "../workload/history.ts";
import type { Report } from "./report.ts";

interface Allowed {
  readonly cost: number;
  readonly resetMs: number;
  readonly clockMs: number;
}

/**
 * The time in which a token bucket regains a request's cost. It ends when the bucket is full again. The unit is a
 * millisecond divided by the limit, in which a token takes exactly `windowMs`.
 */
interface RefillSpan extends Allowed {
  readonly start: bigint;
  readonly end: bigint;
}

export function checkRateLimit(name: string, operations: readonly CommandOperation[], report: Report): void {
  const limits = new Map<string, { readonly rule: LimitMutation; readonly allowed: Allowed[]; refunded: number }>();
  for (const { command, told, outcome, clockMs = 0 } of operations) {
    if (command.kind !== "limit") continue;
    const { cost, limit, windowMs, algorithm, refund = 0 } = command;
    const of = `${limit} ${windowMs} ${algorithm}`;
    const found = limits.get(of) ?? { rule: command, allowed: [], refunded: 0 };
    limits.set(of, found);
    if (outcome !== "fail") found.refunded += refund;
    if (told?.kind === "limited" && told.isAllowed && cost > 0)
      found.allowed.push({ cost, resetMs: told.resetMs, clockMs });
  }
  for (const { rule, allowed, refunded } of limits.values()) {
    const excess = (rule.algorithm === "token_bucket" ? bucketExcess : windowExcess)(rule, allowed, refunded);
    if (excess !== undefined) report(`${name}: ${excess}, the limit is ${rule.limit}`);
  }
}

function windowExcess(rule: LimitMutation, allowed: readonly Allowed[], refunded: number): string | undefined {
  const { limit, windowMs, algorithm } = rule;
  const slackMs = Math.max(Math.min(50, windowMs / 10), limit > BUCKETS_MAX ? windowMs / BUCKETS_MAX : 0);
  const spanMs = algorithm === "fixed_window" ? windowMs : windowMs - slackMs;
  for (const { resetMs } of allowed) {
    const inWindow = allowed.filter((one) => one.resetMs > resetMs - spanMs && one.resetMs <= resetMs);
    const sum = inWindow.reduce((total, { cost }) => total + cost, 0);
    if (sum > limit + refunded) return `${sum} were allowed in the ${spanMs} ms up to ${resetMs - spanMs}`;
  }
  return undefined;
}

/**
 * A request was counted no later than its reply, and no earlier than a window before the bucket is full again. A repeated
 * reply has a later clock, which only loosens the check.
 *
 * The refill spans of two requests overlap only by refunded tokens. So the spans within any period cost at most what the
 * bucket gains in it, plus the refunds. `resetMs` does not tell the order of the requests, because a refund moves it back.
 */
function bucketExcess(rule: LimitMutation, allowed: readonly Allowed[], refunded: number): string | undefined {
  const { limit, windowMs } = rule;
  const early = allowed.find(({ resetMs, clockMs }) => resetMs > clockMs + windowMs);
  if (early !== undefined) return `a request was allowed at ${early.clockMs} that left less than an empty bucket`;
  const spans = allowed.toSorted((one, other) => one.resetMs - other.resetMs).map((one) => refillSpanOf(rule, one));
  for (const { start } of spans) {
    let sum = 0;
    for (const { cost, end, resetMs } of spans.filter((span) => span.start >= start)) {
      sum += cost;
      // Adds a millisecond, because `resetMs` is rounded up.
      if (BigInt(sum - refunded) * BigInt(windowMs) > end - start + BigInt(limit))
        return `${sum} were allowed of the tokens that the bucket gains from ${start / BigInt(limit)} to ${resetMs}`;
    }
  }
  return undefined;
}

function refillSpanOf({ limit, windowMs }: LimitMutation, request: Allowed): RefillSpan {
  const end = BigInt(request.resetMs) * BigInt(limit);
  return { ...request, start: end - BigInt(request.cost) * BigInt(windowMs), end };
}
