// The values that the workloads of the KV interface write, and the check of what a read returns.

import { isDeepStrictEqual } from "node:util";
import type { KVPutOptions } from "../../../../client/kv/index.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { type Call, settledMs } from "../call.ts";
import { drawOptions } from "../draw.ts";
import { EXPIRY_SLACK_MS } from "./visible-writes.ts";

export interface KVPut {
  /** JSON that no other put has. */
  readonly text: string;
  readonly options: KVPutOptions;
  readonly call: Call;
}

/** What a read has shown of an entry. A field is undefined if the method does not return it. */
export interface KVSeen {
  readonly text?: string | undefined;
  readonly metadata?: unknown;
  readonly expiration?: number | null;
}

export function drawPutOptions(random: SeededRandom, nowMs: number): KVPutOptions {
  return drawOptions<KVPutOptions>(random, {
    expiration: [90, 7_200].map((seconds) => Math.floor(nowMs / 1_000) + seconds),
    expirationTtl: [60, 3_600, 400_000_000],
    metadata: [{ at: nowMs, city: "São Paulo" }, `${nowMs}`, 0, false, ""],
  });
}

/** Rejects with the error of Halo that a KV error wraps, because its name tells the outcome. */
export function withCause<T>(call: Promise<T>): Promise<T> {
  return call.catch((error) => Promise.reject(error.cause ?? error));
}

/** Whether a read between the two times may show `seen` after `put`. An expiry may be `lateMs` late. */
export function explains(put: KVPut | null, seen: KVSeen | null, fromMs: number, untilMs: number, lateMs = 0): boolean {
  if (put === null) return seen === null;
  const { expiration = Number.POSITIVE_INFINITY, expirationTtl, metadata = null } = put.options;
  const endMs = (writtenMs: number) =>
    expirationTtl === undefined ? expiration * 1_000 : writtenMs + expirationTtl * 1_000;
  const earliestMs = endMs(put.call.startMs) - EXPIRY_SLACK_MS;
  const latestMs = endMs(settledMs(put.call)) + EXPIRY_SLACK_MS + lateMs;
  if (seen === null) return untilMs >= earliestMs;
  const shownMs = (seen.expiration ?? Number.POSITIVE_INFINITY) * 1_000;
  return (
    fromMs <= latestMs &&
    (seen.text === undefined || seen.text === put.text) &&
    (seen.metadata === undefined || isDeepStrictEqual(seen.metadata, metadata)) &&
    (seen.expiration === undefined || (earliestMs <= shownMs && shownMs <= latestMs))
  );
}

export function describeMismatch(key: string, seen: KVSeen | null, possible: readonly (KVPut | null)[]): string {
  const shown = (one: KVSeen | null) => JSON.stringify(one && { ...one, text: one.text?.slice(0, 20) });
  const expected = possible.map((put) => shown(put && { text: put.text, ...put.options }));
  return `${key} is ${shown(seen)}, but the last write is ${expected.join(" or ")}`;
}
