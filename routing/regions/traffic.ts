// Pure. Where the requests of a cluster come from, and how long they take. Each edge counts its calls to replicas, and
// sends the counts along with a later call. The replicas add them up by region.

import { REGIONS, type Region } from "./region.ts";

/** `strong_read` and `write`: only the leader answers. `weak_read`: the nearest replica may answer. */
export const CALL_KINDS = ["strong_read", "weak_read", "write"] as const;
export type CallKind = (typeof CALL_KINDS)[number];

export interface CallCount {
  readonly calls: number;
  /** Number of calls that were timed, and the sum of their times in milliseconds. */
  readonly timed: number;
  readonly ms: number;
}

export type CallsByKind = Readonly<Partial<Record<CallKind, CallCount>>>;

/** `unknown`: the edge does not know its region, because its requests came through bindings that did not say it. */
export type Origin = Region | "unknown";
export const ORIGINS: readonly Origin[] = [...REGIONS, "unknown"];

export type CallsByOrigin = Readonly<Partial<Record<Origin, CallsByKind>>>;

export interface Traffic {
  /** When counting began, in milliseconds since the Unix epoch. */
  readonly sinceMs: number;
  readonly calls: CallsByOrigin;
}

const NO_CALLS: CallCount = { calls: 0, timed: 0, ms: 0 };

export function addedCount(one: CallCount = NO_CALLS, other: CallCount = NO_CALLS): CallCount {
  return { calls: one.calls + other.calls, timed: one.timed + other.timed, ms: one.ms + other.ms };
}

/** Adds up counts. Drops origins and kinds that this release does not know. */
export function addedCalls(one: CallsByOrigin, other: CallsByOrigin): CallsByOrigin {
  const sums: Partial<Record<Origin, CallsByKind>> = {};
  for (const origin of ORIGINS) {
    const [left, right] = [one[origin], other[origin]];
    if (left === undefined && right === undefined) continue;
    const kinds = CALL_KINDS.filter((kind) => left?.[kind] !== undefined || right?.[kind] !== undefined);
    sums[origin] = Object.fromEntries(kinds.map((kind) => [kind, addedCount(left?.[kind], right?.[kind])]));
  }
  return sums;
}

/** Adds up what several replicas have counted. Undefined: there is none. */
export function addedTraffic(parts: readonly Traffic[]): Traffic | undefined {
  if (parts.length === 0) return undefined;
  return {
    sinceMs: Math.min(...parts.map(({ sinceMs }) => sinceMs)),
    calls: parts.reduce<CallsByOrigin>((sum, { calls }) => addedCalls(sum, calls), {}),
  };
}

/** How long counts are collected before the older half of them is forgotten: two days, so at least one remains. */
export const TRAFFIC_MS_MAX = 2 * 86_400_000;

/** Halves counts that are too old. The result stands for the second half of the time, as if the rate had not changed. */
export function agedTraffic(traffic: Traffic, nowMs: number): Traffic {
  const { sinceMs, calls } = traffic;
  if (nowMs - sinceMs < TRAFFIC_MS_MAX) return traffic;
  const half = ({ calls, timed, ms }: CallCount): CallCount => ({ calls: calls / 2, timed: timed / 2, ms: ms / 2 });
  const halved = Object.entries(calls).map(([origin, kinds]) => [
    origin,
    Object.fromEntries(Object.entries(kinds).map(([kind, count]) => [kind, half(count)])),
  ]);
  return { sinceMs: (sinceMs + nowMs) / 2, calls: Object.fromEntries(halved) };
}
