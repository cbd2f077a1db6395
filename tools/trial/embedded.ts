// Collects the samples of embedded-probe.ts, and prints their figures.

import { quantile } from "../../cli/selftest/estimates.ts";
import { messageOf } from "../../cli/selftest/outcome.ts";
import type { Output } from "../../cli/terminal/output.ts";
import { plural } from "../../common/plural.ts";
import { type Sample, WEAK_READS } from "./embedded-probe.ts";

const SAMPLES = 20;
/** A few requests may fail, as they may in the self-test, whose client retries them. */
const FAILURES_MAX = 3;

/**
 * Collects samples in the caller's `samples`, so that they survive a failure. Returns the reason if it gives up, after
 * a wrong read or too many failed requests. Rejects only if `signal` has aborted.
 */
export async function measureEmbedded(
  send: () => Promise<Sample>,
  samples: Sample[],
  signal: AbortSignal,
): Promise<string | undefined> {
  const failures: string[] = [];
  while (samples.length < SAMPLES) {
    try {
      const sample = await send();
      samples.push(sample);
      if (sample.wrongReads > 0) return `${plural(sample.wrongReads, "read")} did not return the written value`;
    } catch (error) {
      signal.throwIfAborted();
      if (failures.push(messageOf(error)) > FAILURES_MAX) return failures[0];
    }
  }
  return undefined;
}

/**
 * Returns the times of each operation in milliseconds. A sample counts for "local hit" only if the isolate's memory has
 * served all of its weak reads.
 */
export function timesOf(samples: readonly Sample[]): Record<string, number[]> {
  return {
    write: samples.map(({ writeMs }) => writeMs),
    "strong read": samples.map(({ strongReadMs }) => strongReadMs),
    "local hit": samples
      .filter(({ localHits }) => localHits === WEAK_READS)
      .map(({ weakAndStrongMs, strongReadMs }) => (weakAndStrongMs - strongReadMs) / WEAK_READS),
  };
}

export function printEmbedded(out: Output, samples: readonly Sample[]): void {
  if (samples.length === 0) return;
  const rows = Object.entries(timesOf(samples)).map(([name, timesMs]) => {
    // The clock counts whole milliseconds.
    const stepMs = name === "local hit" ? 1 / WEAK_READS : 1;
    const text = (ms: number) => (ms < stepMs ? `< ${stepMs}` : `${ms}`);
    return [name, ...[0.25, 0.5, 0.75].map((share) => (timesMs.length === 0 ? "-" : text(quantile(timesMs, share))))];
  });
  const columns = ["P25", "P50", "P75"].map((title) => ({ title, align: "right" as const }));
  const hits = samples.reduce((sum, { localHits }) => sum + localHits, 0);
  out.line();
  out.table([{ title: "EMBEDDED, MS" }, ...columns], rows);
  out.line(`${hits} of ${samples.length * WEAK_READS} repeated bounded reads were local hits.`);
}
