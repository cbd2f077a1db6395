// What the workloads of caches, locks and rate limits share: stampedes, invalidations and the circuit breaker's rule.

import type { Region } from "../../../../routing/regions/region.ts";
import { type Call, failureOf, settledMs } from "../call.ts";
import { AFTERMATH_MS } from "../health.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";

/** Enough for a few round trips between the farthest regions. */
export const SLACK_MS = 2_000;
/** A failure keeps a circuit open for less than this, even if it comes after its call has returned. */
const CIRCUIT_MS = 20_000;
/** docs/reference/error-codes.md: after these refusals, a purge keeps the part that it has finished. */
const PARTIAL_PURGE_SLUGS = ["storage-full", "plan-quota-exceeded", "platform-limit", "table-full"];

/** A write, delete or purge that outdates cached values. */
export interface Invalidation {
  readonly call: Call;
  readonly homes: readonly Region[];
  readonly keys: readonly string[];
  /** Present: it covers only the values with this tag. */
  readonly tag?: string | undefined;
  readonly isSoft?: boolean | undefined;
}

/** Whether the call may have taken effect between the two times. */
export function mayApply(call: Call, fromMs: number, untilMs: number): boolean {
  const mayBePartial = call.isPurge === true && PARTIAL_PURGE_SLUGS.includes(call.error?.slug ?? "");
  return (call.outcome !== "refused" || mayBePartial) && call.startMs <= untilMs && settledMs(call) >= fromMs;
}

/** Whether nothing has disturbed the call's shards or its edge between the two times. */
export function isCalm(world: World, call: Call, startMs = call.startMs, endMs = call.endMs): boolean {
  const hasImport = world.imports.some(
    (one) => one.space.home === call.space.home && one.startMs <= endMs && one.endMs + AFTERMATH_MS >= startMs,
  );
  return !hasImport && world.health.of({ ...call, startMs, endMs }) === "healthy";
}

/** Whether the request has run out of subrequests, even after its calls had returned. */
export function isExhausted({ invocation }: Visit): boolean {
  return Math.min(...Object.values(invocation.left)) < 0;
}

/** Whether the platform may have stopped the request's work by this time. `waitUntil` delays that by 30 seconds. */
export function isCancelled({ leftMs }: Visit, hasWaitUntil: boolean, atMs: number): boolean {
  return leftMs !== undefined && leftMs + (hasWaitUntil ? 30_000 : 0) <= atMs;
}

/** Runs the handler in this request, and at about the same time in a few others. */
export function stampede(world: World, visit: Visit, handler: (visit: Visit) => Promise<unknown>): Promise<unknown> {
  const { random } = visit;
  const join = async (other: Visit) => {
    await other.sleep(other.random.logarithmic(1, 400));
    for (const observer of world.onVisit) observer(other);
    await handler(other);
  };
  const edges = Array.from({ length: 1 + random.below(3) }, () => random.pick([visit.edge, ...world.edges]));
  return Promise.all([handler(visit), ...edges.map((edge) => world.visit(join, edge))]);
}

/** A signal that aborts with an error named `Aborted`. */
export function abortAfter(visit: Visit, ms: number): AbortSignal {
  const controller = new AbortController();
  void visit.sleep(ms).then(() => controller.abort(namedError("Aborted")));
  return controller.signal;
}

export function namedError(name: string): Error {
  return Object.assign(new Error("as the workload has drawn it"), { name });
}

/** A call skips Halo only soon after a failure, or while another call probes. */
export function checkCircuit(world: World, calls: readonly Call[]): void {
  const isSkipped = (call: Call) => failureOf(call)?.slug === "circuit-open";
  for (const call of calls.filter(isSkipped)) {
    const sinceMs = call.startMs - CIRCUIT_MS;
    const isCause = (other: Call) => {
      const mayHaveFailed = other.role === "impatient" || failureOf(other) !== undefined;
      return other.startMs <= call.endMs && other.endMs >= (mayHaveFailed ? sinceMs : call.startMs);
    };
    if (calls.some((other) => other.edge === call.edge && !isSkipped(other) && isCause(other))) continue;
    if (world.health.during(sinceMs, call.endMs).length === 0)
      world.violation("a cache caches", "circuit stays open", call.label, { call });
  }
}
