// The experiments of POST /admin/v1/probe that make many calls. Each ends by itself, at a limit on calls and one on time.

import type { ProbeReply } from "../../durable/wire/probe.ts";
import { classifyTransportError, isAccountLoad } from "../shards/transport-errors.ts";
import {
  type BindingCalls,
  type BurstResult,
  type LoadResult,
  PROBE_BINDING_MS,
  PROBE_LOAD_CALLS_MAX,
  PROBE_LOAD_LOOPS,
} from "./probe-schemas.ts";

/** The platform's other errors for overload limit the number, the size or the rate of calls, and not their wait. */
const QUEUED_TOO_LONG = /Requests queued for too long/;

/** Makes calls one after another, until `most` have succeeded, one has failed, or the time is over. */
export async function countBindingCalls(
  call: () => Promise<unknown>,
  most: number,
  now: () => number,
): Promise<BindingCalls> {
  const endAt = now() + PROBE_BINDING_MS;
  let succeeded = 0;
  try {
    for (; succeeded < most && now() < endAt; succeeded++) await call();
    return { succeeded, hasFailed: false };
  } catch {
    return { succeeded, hasFailed: true };
  }
}

/** Keeps PROBE_LOAD_LOOPS calls open for `forMs`, divided evenly among the objects. */
export async function generateLoad(
  objects: readonly (() => Promise<ProbeReply>)[],
  forMs: number,
  now: () => number,
): Promise<LoadResult> {
  const endAt = now() + forMs;
  let hasFailed = false;

  async function loop(call: () => Promise<ProbeReply>): Promise<number[]> {
    const servedAt: number[] = [];
    for (let sent = 0; sent < PROBE_LOAD_CALLS_MAX / PROBE_LOAD_LOOPS && now() < endAt && !hasFailed; sent++) {
      try {
        servedAt.push((await call()).startedMs);
      } catch (error) {
        // A saturated object may shed calls. The load must continue then, or the object would fall idle.
        hasFailed ||= Object(error).overloaded !== true;
      }
    }
    return servedAt;
  }

  const loopsOf = (call: () => Promise<ProbeReply>) =>
    Promise.all(Array.from({ length: PROBE_LOAD_LOOPS / objects.length }, () => loop(call)));
  const servedAt = (await Promise.all(objects.map(loopsOf))).map((loops) => loops.flat());
  return { servedAt, hasFailed };
}

/** Opens `calls` calls together, and times the first. */
export async function sendBurst(call: () => Promise<unknown>, calls: number, now: () => number): Promise<BurstResult> {
  const sentMs = now();
  const results = await Promise.allSettled(Array.from({ length: calls }, () => call().then(() => now() - sentMs)));
  const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
  // The account's limit on load says nothing about this object's queue.
  const isOverload = (error: unknown) => classifyTransportError(error).kind === "overloaded" && !isAccountLoad(error);
  const isQueuedTooLong = errors.some((error) => isOverload(error) && QUEUED_TOO_LONG.test(String(error)));
  return {
    tookMs: results[0]?.status === "fulfilled" ? results[0].value : undefined,
    refusal: isQueuedTooLong ? "queued_too_long" : errors.some(isOverload) ? "overloaded" : undefined,
    hasFailed: !errors.every(isOverload),
  };
}
