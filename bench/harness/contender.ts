// Runs paths in alternation, A B C A B C, each after its own warm-up. So the machine is in the same state for all of
// them, and ratios are computed within a round.

import { runClosedLoop, runOpenLoop } from "../../tools/load/loops.ts";
import type { LoadResult, LoadTarget, Workload } from "../../tools/load/workload.ts";
import { cpuSecondsOf } from "./processes.ts";
import { ratioSpread, rounded, type Spread, spread } from "./statistics.ts";
import type { Finding } from "./targets.ts";

export interface Contender {
  /** Name in the JSON. */
  readonly id: string;
  readonly title: string;
  readonly target: LoadTarget;
  /** Processes whose CPU time counts as the system's. */
  readonly pids: readonly number[];
  readonly workload: () => Workload;
  readonly connections: number;
  /** Requests per second in an open loop. Without a rate, the path runs in a closed loop. */
  readonly ratePerSecond?: number | undefined;
}

/** One run of one contender. */
interface Lap {
  readonly load: LoadResult;
  readonly cpuSeconds: number;
}

export interface Rounds {
  readonly rounds: number;
  /** Measured time of each run. */
  readonly seconds: number;
  /** Duration of the load before each measured run. In that time, a group wakes and code is compiled. */
  readonly warmupSeconds: number;
}

export interface Listener {
  /** Reports wrong replies. They make the benchmark fail at its end. */
  complain(where: string, load: LoadResult): void;
  progress(line: string): void;
}

export type Figure = (lap: Lap) => number;
export const rps: Figure = ({ load }) => load.rps;
const p50: Figure = ({ load }) => load.p50Ms;
export const p99: Figure = ({ load }) => load.p99Ms;
export const cpuUs: Figure = ({ load, cpuSeconds }) => (cpuSeconds / load.count) * 1e6;
const generatorCpuUs: Figure = ({ load }) => (load.cpuSeconds / load.count) * 1e6;

export class Laps {
  readonly #laps = new Map<string, { readonly contender: Contender; readonly laps: Lap[] }>();

  add(contender: Contender, lap: Lap): void {
    const { laps } = this.#laps.get(contender.id) ?? { laps: [] };
    this.#laps.set(contender.id, { contender, laps: [...laps, lap] });
  }

  figures(id: string, figure: Figure): readonly number[] {
    return this.#laps.get(id)?.laps.map(figure) ?? [];
  }

  spread(id: string, figure: Figure): Spread {
    return spread(this.figures(id, figure));
  }

  /** Returns the ratio of two paths within each round, or undefined if one of the paths did not run. */
  ratio(id: string, baseline: string, figure: Figure): Spread | undefined {
    const [own, others] = [this.figures(id, figure), this.figures(baseline, figure)];
    return own.length === 0 || others.length === 0 ? undefined : ratioSpread(own, others);
  }

  /** Returns the ratio of two paths as the finding for a target. */
  finding(id: string, baseline: string, figure: Figure, note?: string): Finding {
    const value = this.ratio(id, baseline, figure);
    return value === undefined ? { reason: `${id} or ${baseline} did not run` } : { value, note };
  }

  /** Returns all figures for the JSON. */
  summary(): Record<string, object> {
    const summaries = [...this.#laps.values()].map(({ contender, laps }) => {
      const { id, title, connections, ratePerSecond } = contender;
      const figures = { rps, cpu_us_per_op: cpuUs, generator_cpu_us_per_op: generatorCpuUs, p50_ms: p50, p99_ms: p99 };
      const spreads = Object.entries(figures).map(([name, figure]) => [name, rounded(this.spread(id, figure))]);
      const errors = laps.reduce((sum, { load }) => sum + load.errors, 0);
      const settings = { connections, rate_per_s: ratePerSecond };
      return [id, { title, ...settings, ...Object.fromEntries(spreads), errors }] as const;
    });
    return Object.fromEntries(summaries);
  }
}

export async function interleave(contenders: readonly Contender[], size: Rounds, listener: Listener): Promise<Laps> {
  const laps = new Laps();
  for (let round = 1; round <= size.rounds; round += 1) {
    for (const contender of contenders) {
      // The warm-up has the same rate as the measured run. A faster one would leave garbage, which would be collected
      // during the measured run.
      listener.complain(`${contender.id}, warm-up`, await run(contender, size.warmupSeconds));
      const lap = await measure(contender, size.seconds);
      listener.complain(contender.id, lap.load);
      laps.add(contender, lap);
      const figures = `${Math.round(rps(lap))}/s, p99 ${p99(lap).toFixed(1)} ms, ${cpuUs(lap).toFixed(0)} µs CPU`;
      listener.progress(`  ${round}/${size.rounds} ${contender.title}: ${figures}`);
    }
  }
  return laps;
}

async function measure(contender: Contender, seconds: number): Promise<Lap> {
  const cpuBefore = cpuSecondsOf(contender.pids);
  const load = await run(contender, seconds);
  const cpuSeconds = cpuSecondsOf(contender.pids) - cpuBefore;
  return { load, cpuSeconds };
}

async function run(contender: Contender, seconds: number): Promise<LoadResult> {
  const { target, connections, ratePerSecond } = contender;
  return ratePerSecond === undefined
    ? await runClosedLoop(target, contender.workload(), { connections, seconds })
    : await runOpenLoop(target, contender.workload(), { connections, seconds, ratePerSecond });
}
