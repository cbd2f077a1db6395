// The trial Worker's experiments on the Cache API. They call it through Halo's own code, so they also show whether the
// platform accepts Halo's cache names and URLs. Only `limit` makes more than 2 × SAMPLES subrequests.

import * as z from "zod/mini";
import { type Allowance, CALLS_MAX } from "../../worker/cache-api/allowance.ts";
import type { ByteCache } from "../../worker/cache-api/encrypted-cache.ts";

export const CACHE_PROBE_PATH = "/trial/cache/";
export const EXPERIMENTS = ["store", "look-up", "limit"] as const;
export type Experiment = (typeof EXPERIMENTS)[number];

/** The number of entries that `store` writes and `look-up` reads. */
const SAMPLES = 8;
/** `limit` stops here, a little above the free plan's limit of subrequests. */
export const CALLS_TRIED_MAX = 64;
const KEEP_MS = 600_000;
const ENTRY = new Uint8Array(1_024);

export const replySchema = z.object({
  /** A random name of the isolate. */
  isolate: z.string(),
  colo: z.optional(z.string()),
  /** The Worker's clock when the request arrived. */
  arrivedAtMs: z.number(),
  /** Whether the invocation had a full allowance, and still had the same one after its calls. */
  hasOwnAllowance: z.boolean(),
  storesMs: z.array(z.number()),
  lookups: z.array(z.object({ ms: z.number(), isHit: z.boolean() })),
});
export type Reply = z.infer<typeof replySchema>;

export interface ProbePorts {
  readonly cache: ByteCache;
  readonly isolate: string;
  readonly colo: string | undefined;
  allowance(): Allowance;
  now(): number;
}

/**
 * Runs one experiment. `store` reads each entry back at once. When a lookup fails, `limit` stops and returns its
 * results, whereas the other experiments reject.
 */
export async function runExperiment(experiment: Experiment, ports: ProbePorts): Promise<Reply> {
  const { cache, isolate, colo, now } = ports;
  const arrivedAtMs = now();
  const allowance = ports.allowance();
  const wasFull = allowance.lookups === CALLS_MAX.free;
  // Uses up the allowance, so that a later invocation that gets the same one by mistake can detect that.
  allowance.lookups = 0;

  const storesMs: number[] = [];
  const lookups: Reply["lookups"] = [];
  for (let at = 0; at < (experiment === "limit" ? CALLS_TRIED_MAX : SAMPLES); at++) {
    const name = `trial ${at}`;
    if (experiment === "store") {
      const startedMs = now();
      await cache.put(name, ENTRY, KEEP_MS);
      storesMs.push(now() - startedMs);
    }
    const startedMs = now();
    try {
      const isHit = (await cache.get(name)) !== undefined;
      lookups.push({ ms: now() - startedMs, isHit });
    } catch (error) {
      if (experiment === "limit") break;
      throw error;
    }
  }
  const hasOwnAllowance = wasFull && ports.allowance() === allowance;
  return { isolate, colo, arrivedAtMs, hasOwnAllowance, storesMs, lookups };
}
