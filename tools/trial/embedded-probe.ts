// The trial Worker's experiment on the client with the binding `embedded`, which is what applications run.
//
// Invariant: each timed span begins and ends with the reply of a replica, because a Worker's clock on Cloudflare advances
// only with I/O. Local hits alone would always take 0 ms.

import * as z from "zod/mini";
import type { Halo } from "../../client/index.ts";

export const EMBEDDED_PROBE_PATH = "/trial/embedded";
/**
 * The number of weak reads in a request. More would give a more exact time, but the free plan allows only 10 ms of CPU
 * time.
 */
export const WEAK_READS = 100;
const STRONG = { consistency: "strong" } as const;
const WEAK = { consistency: { boundedMs: 60_000 } } as const;

export const sampleSchema = z.object({
  writeMs: z.number(),
  strongReadMs: z.number(),
  /** The time of all weak reads and one strong read after them. */
  weakAndStrongMs: z.number(),
  /** How many of the weak reads the isolate's memory has served. */
  localHits: z.number(),
  /** How many reads have not returned the written value. */
  wrongReads: z.number(),
});
export type Sample = z.infer<typeof sampleSchema>;

export async function takeSample(halo: Halo, now: () => number): Promise<Sample> {
  // Each request uses its own key. The write of an earlier, failed request may be applied late, and would overwrite the
  // value of a shared key.
  const key = crypto.randomUUID();
  const counts = { localHits: 0, wrongReads: 0 };
  const read = async (level: typeof STRONG | typeof WEAK) => {
    const entry = await halo.getEntry(key, level);
    if (entry?.value !== key) counts.wrongReads++;
    return entry?.tier;
  };
  const timed = async (work: () => Promise<unknown>) => {
    const startedMs = now();
    await work();
    return now() - startedMs;
  };

  // The first write wakes the shard and finds its leader.
  await halo.set(key, "");
  const writeMs = await timed(() => halo.set(key, key));
  await read(WEAK);
  await read(STRONG);
  const weakAndStrongMs = await timed(async () => {
    for (let at = 0; at < WEAK_READS; at++) if ((await read(WEAK)) === "isolate") counts.localHits++;
    await read(STRONG);
  });
  const strongReadMs = await timed(() => read(STRONG));
  return { writeMs, strongReadMs, weakAndStrongMs, ...counts };
}
