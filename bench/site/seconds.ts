// Pure. What happened in each second of a run of the site, and the figures that follow from it.

import { align, percentile, round, sum } from "../harness/statistics.ts";

/** A second is bad if this share of its requests take longer than `SLOW_MS`. */
const SLOW_SHARE = 0.1;
const SLOW_MS = 1_000;
/** A request that takes longer is as good as failed. */
const PATIENCE_MS = 5_000;
/** The last seconds of a run stand for the site's steady state. */
const STEADY_SECONDS = 10;

/**
 * The counts of one second. A request counts in the second in which it began. A load or call counts in the second in
 * which it happened.
 */
export class Second {
  /** How long each request took, also if it failed. */
  readonly timesMs: number[] = [];
  /** How long each failed request took. */
  readonly failedMs: number[] = [];
  /** The requests that have failed, or have taken longer than `PATIENCE_MS`. */
  lost = 0;
  /** The loads beyond the one that a missing value needs. */
  loads = 0;
  /** The calls that the edges have made. */
  edgeCalls = 0;
  /** The calls of edges and relays that have arrived, by their kind. */
  readonly calls = new Map<string, number>();
  /** The number of real calls for which the simulated `calls` stand. */
  realCalls = 0;
  /** The relays that have made a call. */
  readonly relays = new Set<string>();
  /** The shards that have been created so far. */
  shards = 0;

  noteRequest(tookMs: number, hasFailed: boolean): void {
    this.timesMs.push(tookMs);
    if (hasFailed) this.failedMs.push(tookMs);
    if (hasFailed || tookMs > PATIENCE_MS) this.lost++;
  }

  get failed(): number {
    return this.failedMs.length;
  }

  get isBad(): boolean {
    const slow = this.timesMs.filter((ms) => ms > SLOW_MS).length;
    return this.failed > 0 || this.loads > 0 || (slow > 0 && slow >= SLOW_SHARE * this.timesMs.length);
  }
}

/** `seconds` begins with the event, and `warmUp` ends there. */
export interface Timeline {
  readonly warmUp: readonly Second[];
  readonly seconds: readonly Second[];
  /** For how many real requests a simulated one stands. */
  readonly scale: number;
  /** The same for a relay. */
  readonly relayScale: number;
  /** As in `Scenario`. */
  readonly peakSeconds?: number | undefined;
}

export type Figures = ReturnType<typeof figuresOf>;

/**
 * Computes the figures of a run. Counts are not scaled up. Each `until` figure is the time from the event's start to
 * the end of the last second that was bad, or that had a failure.
 */
export function figuresOf({ warmUp, seconds, scale, relayScale, peakSeconds }: Timeline) {
  const timesMs = seconds.flatMap((second) => second.timesMs);
  const total = (name: "failed" | "lost" | "loads" | "edgeCalls") => sum(seconds.map((second) => second[name]));
  const steady = seconds.slice(-STEADY_SECONDS);
  const steadyCalls = sum(steady.map(({ realCalls }) => realCalls));
  const peak = seconds.slice(0, peakSeconds);
  const failedMs = seconds.flatMap((second) => second.failedMs);
  return {
    seconds: seconds.length,
    failed: total("failed"),
    failed_share: total("failed") / timesMs.length,
    lost_share: total("lost") / timesMs.length,
    failed_until_seconds: seconds.findLastIndex(({ failed }) => failed > 0) + 1,
    failed_p50_ms: failedMs.length === 0 ? 0 : Math.round(percentile(failedMs, 0.5)),
    goodput: Math.round((scale * sum(peak.map(({ timesMs, lost }) => timesMs.length - lost))) / peak.length),
    loads: total("loads"),
    bad_seconds: seconds.filter(({ isBad }) => isBad).length,
    bad_until_seconds: seconds.findLastIndex(({ isBad }) => isBad) + 1,
    calls_per_request: round(total("edgeCalls") / timesMs.length),
    p50_ms: Math.round(percentile(timesMs, 0.5)),
    shards: seconds.at(-1)?.shards ?? 0,
    bad_seconds_before: warmUp.filter(({ isBad }) => isBad).length,
    steady_real_calls_per_second: Math.round(steadyCalls / steady.length),
    steady_calls_per_request: round(steadyCalls / scale / sum(steady.map(({ timesMs }) => timesMs.length))),
    steady_relays: relayScale * new Set(steady.flatMap(({ relays }) => [...relays])).size,
  };
}

/** A table with a row for each second. */
export function traceOf({ warmUp, seconds }: Timeline): string {
  const rows = [...warmUp, ...seconds].map(({ timesMs, failed, loads, shards, isBad, calls }, at) => {
    const times = [0.5, 0.9].map((share) => Math.round(percentile(timesMs, share)));
    const kinds = [...calls].sort(([, one], [, other]) => other - one).map(([kind, count]) => `${count} ${kind}`);
    const numbers = [at - warmUp.length, timesMs.length, failed, loads, ...times, shards];
    return [...numbers.map(String), isBad ? "bad" : "", kinds.join(", ")];
  });
  return align([["second", "sent", "failed", "loads", "p50", "p90", "shards", "", "calls"], ...rows]);
}
