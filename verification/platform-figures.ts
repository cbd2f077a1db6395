// Pure. What Halo assumes about Cloudflare's production platform: each figure and limit, with its source and date.
// `halo-cache selftest` compares a deployment with them, and its `--json` writes measured figures in the same format.

import { z } from "zod";
import { PLAN_LIMITS, type PlanLimits } from "../common/plan-limits.ts";

const ms = z.number().min(0).max(3_600_000);
const count = z.int().positive();
/** A duration that varies: log-normal, given by its median and its 99th percentile. */
const latency = z.strictObject({ p50Ms: ms, p99Ms: ms }).refine(({ p50Ms, p99Ms }) => p50Ms <= p99Ms, "p50Ms > p99Ms");
export type Latency = z.infer<typeof latency>;

/** `null` stands for "no limit". */
export const profileSchema = z.strictObject({
  /** The share of a region's new objects that each data centre gets, as weights. */
  dataCentres: z.record(z.string().regex(/^\w{1,16}$/), z.number().positive()),
  /** A call between two places in one region, without the callee's work. */
  roundTrip: latency,
  /** The extra latency of a call to or from each data centre, for its distance from the others. */
  distanceMs: z.record(z.string(), ms),
  /** How long the output gate holds messages after a write. */
  write: latency,
  /** Start of an object that has hibernated and is still on its host. */
  wake: latency,
  /** Start of an object that has left its host. */
  coldStart: latency,
  /** First start of an object. */
  create: latency,
  hibernateAfterMs: ms,
  /** Idle time after which an object leaves its host. */
  evictAfterMs: ms,
  /** Length of a stall of one object's storage. */
  storageStallMs: ms,
  /** How long the objects of a lost data centre stay unreachable before they start in another. */
  relocateAfterMs: ms,
  callDepthMax: count.nullable(),
  /** Calls to objects that one request may have open. A further call waits. */
  openCallsMax: count.nullable(),
  /** Calls to objects that one invocation of a Worker may make. */
  objectCallsMax: count,
  /** Calls of `fetch` and the Cache API that one invocation may make. */
  subrequestsMax: count,
  /** The rate at which one machine sends, and at which it receives. */
  bytesPerSecond: count.nullable(),
  /** Whether `Date.now()` never passes the earliest pending timer. */
  isClockHeldBack: z.boolean(),
  isolateMemoryBytes: count,
  requestCpuMs: count,
  objectStorageBytes: count,
  accountStorageBytes: count.nullable(),
  rowsWrittenPerDay: count.nullable(),
  rowsReadPerDay: count.nullable(),
  workerRequestsPerDay: count.nullable(),
  objectRequestsPerDay: count.nullable(),
  objectGbSecondsPerDay: count.nullable(),
});
export type Profile = Readonly<z.infer<typeof profileSchema>>;

/** One figure. `free` and `worst` equal `paid` where they are absent. */
interface Row<T> {
  readonly paid: T;
  readonly free?: T;
  readonly worst?: T;
  /** A page of Cloudflare's documentation, a GitHub repository or issue, or the reason for an assumption. */
  readonly source: string;
  /** The month in which the source was read. */
  readonly date: `${number}-${number}`;
}

const date = "2026-12";
const LIMITS_PAGE = "developers.cloudflare.com/durable-objects/platform/limits";
const WORKERS_LIMITS_PAGE = "developers.cloudflare.com/workers/platform/limits";
const PRICING_PAGE = "developers.cloudflare.com/durable-objects/platform/pricing";
const LIFECYCLE_PAGE = "developers.cloudflare.com/durable-objects/concepts/durable-object-lifecycle";

function planLimit<Name extends keyof PlanLimits>(name: Name, source: string): Row<PlanLimits[Name]> {
  return { paid: PLAN_LIMITS.paid[name], free: PLAN_LIMITS.free[name], source, date };
}

/** `worst` is the paid plan at the slow end of each report, with each disputed limit in force. */
export const PLATFORM: { readonly [Name in keyof Profile]: Row<Profile[Name]> } = {
  dataCentres: {
    paid: { IAD: 27, EWR: 17, ATL: 9, MIA: 7, ORD: 4 },
    source: "diggerhq/opencomputer#670: 64 objects with the hint enam; assumed for every region",
    date,
  },
  roundTrip: {
    paid: { p50Ms: 12, p99Ms: 18 },
    worst: { p50Ms: 18, p99Ms: 36 },
    source: "lumenize/lumenize, apps/nebula/test/browser/RESULTS.md; diggerhq/opencomputer#654: 10 to 18 ms",
    date,
  },
  distanceMs: {
    paid: { IAD: 0, EWR: 6, ATL: 13, ORD: 18, MIA: 28 },
    source: "diggerhq/opencomputer#654: IAD to MIA takes 35 to 49 ms; the others are scaled by distance from IAD",
    date,
  },
  write: {
    paid: { p50Ms: 12, p99Ms: 21 },
    worst: { p50Ms: 30, p99Ms: 60 },
    source: "lumenize/lumenize, blog of 2026-05-03: 10 to 13 ms; the tail is assumed",
    date,
  },
  wake: { paid: { p50Ms: 10, p99Ms: 25 }, worst: { p50Ms: 30, p99Ms: 75 }, source: "assumed: not published", date },
  coldStart: {
    paid: { p50Ms: 241, p99Ms: 709 },
    source: "lumenize/lumenize, experiment on alarms of April 2026",
    date,
  },
  create: {
    paid: { p50Ms: 800, p99Ms: 2_000 },
    worst: { p50Ms: 1_300, p99Ms: 3_000 },
    source:
      "lumenize/lumenize: median 1.3 s with a large Worker; Cloudflare says a few hundred ms; the tail is assumed",
    date,
  },
  hibernateAfterMs: { paid: 10_000, source: LIFECYCLE_PAGE, date },
  evictAfterMs: { paid: 105_000, worst: 70_000, source: `${LIFECYCLE_PAGE}: 70 to 140 s`, date },
  storageStallMs: {
    paid: 60_000,
    worst: 80_000,
    source: "ColeMurray/background-agents#561, reported for D1, which runs on Durable Objects",
    date,
  },
  relocateAfterMs: { paid: 300_000, source: "assumed: not published", date },
  callDepthMax: { paid: 16, source: "tldraw/tldraw#5722", date },
  openCallsMax: { paid: null, worst: 6, source: "disputed: cloudflare/cloudflare-docs#22320", date },
  objectCallsMax: { paid: 10_000, free: 1_000, source: WORKERS_LIMITS_PAGE, date },
  subrequestsMax: { paid: 10_000, free: 50, source: WORKERS_LIMITS_PAGE, date },
  bytesPerSecond: { paid: 50e6, worst: 10e6, source: "assumed: not published", date },
  isClockHeldBack: { paid: true, source: "cloudflare/workerd: TimerChannel::now, IoContext::now", date },
  isolateMemoryBytes: { paid: 128 * 1024 * 1024, source: `${PRICING_PAGE}: shared by the isolate's objects`, date },
  requestCpuMs: { paid: 30_000, free: 10, source: WORKERS_LIMITS_PAGE, date },
  objectStorageBytes: planLimit("objectStorageBytes", `${LIMITS_PAGE}: 1 GB on the free plan, by the FAQ`),
  accountStorageBytes: planLimit("accountStorageBytes", LIMITS_PAGE),
  rowsWrittenPerDay: planLimit("rowsWrittenPerDay", PRICING_PAGE),
  rowsReadPerDay: planLimit("rowsReadPerDay", PRICING_PAGE),
  workerRequestsPerDay: planLimit("workerRequestsPerDay", WORKERS_LIMITS_PAGE),
  objectRequestsPerDay: planLimit("objectRequestsPerDay", PRICING_PAGE),
  objectGbSecondsPerDay: planLimit("objectGbSecondsPerDay", PRICING_PAGE),
};
