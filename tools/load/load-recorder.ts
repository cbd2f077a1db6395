// Records a load run: right replies with their latency, errors with some samples, duration, and the generator's CPU
// time.

import { createHistogram } from "node:perf_hooks";
import type { LoadResult } from "./workload.ts";

/** The most errors that are kept for printing. */
const ERROR_SAMPLES_MAX = 5;
const MICROSECONDS_PER_MS = 1_000;

export class LoadRecorder {
  readonly #latenciesUs = createHistogram();
  readonly #errorSamples: string[] = [];
  readonly #cpuAtStart = process.cpuUsage();
  readonly #startMs: number;
  #lastMs: number;
  #errors = 0;

  constructor(startMs: number) {
    this.#startMs = startMs;
    this.#lastMs = startMs;
  }

  right(nowMs: number, latencyMs: number): void {
    this.#lastMs = nowMs;
    this.#latenciesUs.record(Math.max(1, Math.round(latencyMs * MICROSECONDS_PER_MS)));
  }

  wrong(nowMs: number, complaint: string): void {
    this.#lastMs = nowMs;
    this.#errors += 1;
    if (this.#errorSamples.length < ERROR_SAMPLES_MAX) this.#errorSamples.push(complaint);
  }

  result(): LoadResult {
    const { user, system } = process.cpuUsage(this.#cpuAtStart);
    const seconds = (this.#lastMs - this.#startMs) / 1_000;
    const { count } = this.#latenciesUs;
    const percentileMs = (percentile: number) =>
      count === 0 ? Number.NaN : this.#latenciesUs.percentile(percentile) / MICROSECONDS_PER_MS;
    return {
      count,
      errors: this.#errors,
      errorSamples: this.#errorSamples,
      seconds,
      rps: seconds > 0 ? count / seconds : 0,
      p50Ms: percentileMs(50),
      p99Ms: percentileMs(99),
      maxMs: percentileMs(100),
      cpuSeconds: (user + system) / 1e6,
    };
  }
}
