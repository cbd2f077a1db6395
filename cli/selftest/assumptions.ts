// Pure. Sets the result of each probe beside what Halo assumes, and says what follows from it.
// docs/operate/first-deployment.md, "What to do with each result", explains the verdicts.

import { THRESHOLDS } from "../../routing/autopilot/thresholds.ts";
import { regionOfColo } from "../../routing/regions/colo-regions.ts";
import { PLATFORM, type Profile } from "../../verification/platform-figures.ts";
import { PROBE_CHAIN_MAX, PROBE_OPEN_CALLS, type WorkerPlace } from "../../worker/admin/probe-schemas.ts";

/** A limit of the platform, or a lower bound of it. */
export interface Bound {
  readonly value: number;
  /** What ended the probe before it found the limit. If this is absent, `value` is the limit itself. */
  readonly stoppedBy?: string | undefined;
}

export interface MeasuredLimits extends Pick<Profile, "callDepthMax" | "openCallsMax"> {
  /** Like `openCallsMax`, but with a Durable Object as the caller. */
  readonly objectOpenCallsMax: number | null;
  /** Absent: the experiment was inconclusive. */
  readonly isClockHeldBack?: boolean;
}

export const PROBE_TITLES = {
  callDepth: "call depth",
  openCalls: "open calls of a Worker",
  objectOpenCalls: "open calls of an object",
  clock: "clock",
  bindingCalls: "binding calls in a request",
  objectDataCentre: "an object's data centre",
  workerDataCentre: "the Worker's data centre",
  saturation: "calls a second to one object",
  queue: "queue of one object",
} as const;

export interface Finding extends Partial<Bound> {
  readonly name: keyof typeof PROBE_TITLES;
  readonly verdict: "holds" | "differs" | "inconclusive";
  readonly assumed: string;
  readonly measured: string;
  /** What the result means for a deployment. Absent: nothing needs attention. */
  readonly consequence?: string | undefined;
}

/** Cloudflare documents this many Worker invocations for a request. Halo assumes that this limits their depth only. */
const DOCUMENTED_INVOCATIONS = 32;
/** What Workers KV allows a request. */
const KV_OPERATIONS_MAX = 1_000;
/** The two queues of the simulated benchmarks, in milliseconds. */
const QUEUES_MS = { short: 300, long: 5_000 };
/** From this length on, a queue is more like the long one. It is about their geometric mean. */
const LONG_QUEUE_MS_MIN = 1_200;
/** Like a measured delay, the queue may exceed the assumed one by 30%. */
const QUEUE_MS_MAX = 1.3 * QUEUES_MS.long;
const THROUGH_PROXY = "Wrangler's proxy may have used a part of the limit";
const CLOCK_NOT_HELD_BACK =
  "This is expected on a local cluster, because only Cloudflare holds the clock back. Halo works with either clock.";

const figure = (value: number) => value.toLocaleString("en-US");
const textOf = ({ value, stoppedBy }: Bound) => `${stoppedBy === undefined ? "" : "at least "}${figure(value)}`;

/**
 * Compares a measured limit with the needed one. A lower bound can confirm that a limit is high enough, but never that
 * it is too low.
 */
function verdictOf({ value, stoppedBy }: Bound, needed: number): Finding["verdict"] {
  if (value >= needed) return "holds";
  return stoppedBy === undefined ? "differs" : "inconclusive";
}

/**
 * Turns a limit into a lower bound if the request was proxied. It has then passed through other Workers, whose
 * invocations count towards the same limits.
 */
function seenFromCaller(bound: Bound, isProxied: boolean): Bound {
  return isProxied ? { stoppedBy: THROUGH_PROXY, ...bound } : bound;
}

export function limitFindings(
  { callDepthMax, openCallsMax, objectOpenCallsMax, isClockHeldBack }: MeasuredLimits,
  isProxied: boolean,
): Finding[] {
  const assumedDepth = PLATFORM.callDepthMax.paid ?? 0;
  const depth = callDepthMax
    ? seenFromCaller({ value: callDepthMax }, isProxied)
    : { value: PROBE_CHAIN_MAX + 1, stoppedBy: "the probe makes no longer chain" };
  const depthVerdict = verdictOf(depth, assumedDepth);
  const clock = isClockHeldBack ? (["holds", "held back"] as const) : (["differs", "not held back"] as const);
  const [verdict, measured] = isClockHeldBack === undefined ? (["inconclusive", "unknown"] as const) : clock;
  return [
    {
      name: "callDepth",
      verdict: depthVerdict,
      assumed: figure(assumedDepth),
      measured: textOf(depth),
      ...depth,
      consequence: depthVerdict === "differs" ? "Calls between replicas may fail with a depth error." : undefined,
    },
    openCallsFinding("openCalls", openCallsMax, "Further calls wait, so requests that need many shards take longer."),
    openCallsFinding(
      "objectOpenCalls",
      objectOpenCallsMax,
      "Further calls wait, so lost calls between replicas can stop a shard's writes until they end. " +
        'See docs/reference/edge-cases.md, "Slow recovery after lost calls".',
    ),
    {
      name: "clock",
      verdict,
      assumed: "held back by a late timer",
      measured,
      consequence: verdict === "differs" ? CLOCK_NOT_HELD_BACK : undefined,
    },
  ];
}

/** `max` is null if no call had to wait, and 0 if no call was made, which says nothing about the limit. */
function openCallsFinding(name: "openCalls" | "objectOpenCalls", max: number | null, consequence: string): Finding {
  const bound: Bound =
    max === null
      ? { value: PROBE_OPEN_CALLS, stoppedBy: "the probe opens no more calls" }
      : { value: max, ...(max === 0 && { stoppedBy: "the probe could open no call" }) };
  const verdict = verdictOf(bound, PROBE_OPEN_CALLS);
  return {
    name,
    verdict,
    assumed: "no limit",
    measured: textOf(bound),
    ...bound,
    consequence: verdict === "differs" ? consequence : undefined,
  };
}

export function bindingCallsFinding(found: Bound, isProxied: boolean): Finding {
  const bound = seenFromCaller(found, isProxied);
  const isLow = bound.stoppedBy === undefined && bound.value < KV_OPERATIONS_MAX;
  return {
    name: "bindingCalls",
    verdict: verdictOf(bound, DOCUMENTED_INVOCATIONS + 1),
    assumed: `more than ${DOCUMENTED_INVOCATIONS}`,
    measured: textOf(bound),
    ...bound,
    consequence: isLow
      ? `A request fails after ${figure(bound.value)} calls to a service binding, such as HaloEntrypoint or HaloKV. ` +
        `Workers KV allows ${figure(KV_OPERATIONS_MAX)}. Read or write several keys in one call.`
      : undefined,
  };
}

/** Reports whether the objects know their data centres. `colos` has undefined for each object that does not. */
export function objectDataCentreFinding(colos: readonly (string | undefined)[]): Finding {
  const known = colos.flatMap((colo) => colo ?? []);
  const names = known.length === 0 ? "" : `: ${[...new Set(known)].sort().join(", ")}`;
  const holds = known.length === colos.length;
  return {
    name: "objectDataCentre",
    verdict: holds ? "holds" : "differs",
    assumed: "known",
    measured: `known to ${known.length} of ${colos.length}${names}`,
    consequence: holds
      ? undefined
      : "Halo cannot keep voters in different data centres unless they know theirs. Check HALO_COLO_URL.",
  };
}

export function workerDataCentreFinding({ colo, hasAsked }: WorkerPlace): Finding {
  const region = colo === undefined ? undefined : regionOfColo(colo);
  const finding = { name: "workerDataCentre", assumed: "known" } as const;
  if (region !== undefined) return { ...finding, verdict: "holds", measured: `known: ${colo} in ${region}` };
  const [measured, cause] =
    colo !== undefined
      ? [`${colo}, in no known region`, `Halo's table of data centres lacks ${colo}.`]
      : hasAsked
        ? ["unknown", "The trace page gave no answer. Check HALO_COLO_URL."]
        : ["not looked up", "It found that it runs outside Cloudflare, and HALO_COLO_URL is not set."];
  return { ...finding, verdict: "differs", measured, consequence: `The Worker uses no read replicas. ${cause}` };
}

export function saturationFinding(bound: Bound): Finding {
  const { saturatedCallsPerSecond: saturated } = THRESHOLDS;
  const verdict = verdictOf(bound, saturated);
  return {
    name: "saturation",
    verdict,
    assumed: `${figure(saturated)} or more`,
    measured: bound.stoppedBy === undefined ? `about ${figure(bound.value)}` : textOf(bound),
    ...bound,
    consequence: verdict === "inconclusive" ? undefined : consequenceOfCapacity(bound.value),
  };
}

function consequenceOfCapacity(callsPerSecond: number): string {
  const { growCallsPerSecond: grow, saturatedCallsPerSecond: saturated, saturatedShards: shards } = THRESHOLDS;
  const advice = "Raise the minimum of HALO_SHARDS before a peak.";
  if (callsPerSecond <= grow) {
    return `A shard saturates before the autopilot's threshold of ${grow}, so only refused requests cause growth. ${advice}`;
  }
  if (callsPerSecond < saturated) {
    return `The autopilot grows at ${grow}, but a shard never reaches the ${saturated} at which it grows to at least ${shards} shards. ${advice}`;
  }
  return (
    `An object can reach the autopilot's thresholds of ${grow} and ${saturated}. ` +
    "The probe's calls do no work, so a shard serves fewer."
  );
}

/**
 * `bound` is in milliseconds. A lower bound can show that the queue is too long, but never that it is short enough. `rate`
 * is the result of the saturation. If that has not found the object's limit, the calls may have waited in their caller.
 */
export function queueFinding(bound: Bound, rate: Bound): Finding {
  const isLimit = bound.stoppedBy === undefined;
  const isOfObject = isLimit || rate.stoppedBy === undefined;
  const verdict = isOfObject && bound.value > QUEUE_MS_MAX ? "differs" : isLimit ? "holds" : "inconclusive";
  const nearest = bound.value < LONG_QUEUE_MS_MIN ? QUEUES_MS.short : QUEUES_MS.long;
  const consequences = {
    holds: `The benchmarks with a queue of ${figure(nearest)} ms apply.`,
    differs: "An overload may last longer, and fail more requests, than in any benchmark.",
    inconclusive: undefined,
  };
  return {
    name: "queue",
    verdict,
    assumed: `${figure(QUEUES_MS.long)} ms or less`,
    measured: `${isLimit ? "about " : ""}${textOf(bound)} ms`,
    ...bound,
    ...(!isOfObject && { stoppedBy: `${bound.stoppedBy}, and the calls may have waited in their caller` }),
    consequence: consequences[verdict],
  };
}
