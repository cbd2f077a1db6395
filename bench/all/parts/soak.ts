// A long run at 70 % of a path's knee. It shows whether a live leader is replaced, and whether memory grows.
//
// The heap is measured several times before the run and several times after it, under load. A single measurement says
// little, because each replica holds thousands of changed keys between two checkpoints. Each measurement first forces a
// garbage collection through V8's inspector. That pauses the isolate, so nothing is measured during the run itself.

import { pause } from "../../../tools/local/until.ts";
import { run } from "../../harness/contender.ts";
import { round, rounded, type Spread, spread } from "../../harness/statistics.ts";
import type { Halo } from "../../harness/system.ts";
import { bar } from "../../harness/targets.ts";
import { MIX_95_5 } from "../../mixes/catalogue.ts";
import { Inspector } from "../../profile/inspector.ts";
import type { Part } from "../part.ts";
import { kneeOf } from "./saturation.ts";

const SHARE = 0.7;
/**
 * Duration of the warm-up before the first heap measurements, as a share of the run. Tables fill up and code is
 * compiled in that time.
 */
const WARMUP_SHARE = 0.1;
/**
 * Duration of the heap measurements before the run, and again after it, as a share of the run. For a run of 600 s that
 * is two minutes, with some 10,000 writes.
 */
const LOOKS_SHARE = 0.2;
const LOOKS = 5;
const CONNECTIONS = 128;

export const soak: Part = {
  id: "soak",
  title: "a long run at 70 % of saturation",
  bars: [
    bar("soak_false_failovers", "failovers at 70 % of saturation", { most: 0 }, ""),
    bar("soak_heap_growth", "heap after collection, end ÷ beginning", { most: 1.1 }),
  ],
  estimate: ({ soakSeconds, seconds, bisections }) =>
    20 + (6 + bisections) * (seconds + 1) + soakSeconds * (1 + WARMUP_SHARE + 2 * LOOKS_SHARE),
  async run(stage, size) {
    const { soakSeconds } = size;
    const system = await stage.ownHalo("soak", { isInspectable: true });
    await system.data.load(system);
    const mix = { ...(await stage.mix(MIX_95_5, system)), connections: CONNECTIONS };
    const knee = await kneeOf(mix, stage, size);
    const ratePerSecond = Math.max(1, Math.round(knee.ratePerSecond * SHARE));
    stage.progress(`  ${ratePerSecond}/s for ${soakSeconds} s`);
    const part = async (where: string, seconds: number) => {
      const load = await run({ ...mix, ratePerSecond }, seconds);
      stage.complain(where, load);
      return load;
    };
    const lookDuring = async (where: string) => {
      const seconds = soakSeconds * LOOKS_SHARE;
      const [looks] = await Promise.all([looksWithin(seconds, system), part(where, seconds)]);
      const heaps = looks.map(({ heapMiB }) => heapMiB);
      stage.progress(`  ${where}: ${heaps.map((heapMiB) => heapMiB.toFixed(1)).join(", ")} MiB`);
      return {
        heaps,
        terms: looks.map(({ term }) => term),
      };
    };
    await part("soak, warm-up", soakSeconds * WARMUP_SHARE);
    const before = await lookDuring("soak, looks before");
    const { count, p50Ms, p99Ms, maxMs } = await part("soak", soakSeconds);
    const after = await lookDuring("soak, looks after");
    const terms = Math.max(...after.terms) - Math.min(...before.terms);
    const note = `${soakSeconds} s at ${ratePerSecond}/s`;
    return {
      figures: {
        ...{ rate_per_s: ratePerSecond, seconds: soakSeconds, requests: count, terms },
        ...{ p50_ms: round(p50Ms), p99_ms: round(p99Ms), max_ms: round(maxMs) },
        heap_mib: { before: rounded(spread(before.heaps)), after: rounded(spread(after.heaps)) },
      },
      findings: {
        soak_false_failovers: { value: spread([terms]), note },
        soak_heap_growth: { value: growthOf(before.heaps, after.heaps), note: `${note}; medians of ${LOOKS} looks` },
      },
    };
  },
};

/**
 * Returns the ratio of the medians, so that no single measurement decides. Its range covers the ratios of all pairs of
 * measurements.
 */
export function growthOf(before: readonly number[], after: readonly number[]): Spread {
  const [from, to] = [spread(before), spread(after)];
  return { median: to.median / from.median, min: to.min / from.max, max: to.max / from.min };
}

/** Measures the group's highest term, and the isolate's memory after a garbage collection, several times. */
async function looksWithin(seconds: number, { inspectorUrl = "", replicas }: Halo) {
  const looks = [];
  for (let at = 1; at <= LOOKS; at += 1) {
    await pause((seconds * 1_000) / (LOOKS + 1));
    const term = Math.max(...(await replicas()).map(({ term }) => term));
    const inspector = await Inspector.ofWorker(inspectorUrl);
    await inspector.ask("HeapProfiler.collectGarbage");
    const heap = await inspector.ask<{ usedSize: number; backingStorageSize?: number }>("Runtime.getHeapUsage");
    inspector.close();
    const heapMiB = (heap.usedSize + (heap.backingStorageSize ?? 0)) / 2 ** 20;
    looks.push({ term, heapMiB });
  }
  return looks;
}
