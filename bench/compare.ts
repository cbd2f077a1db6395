// `npm run bench`: compares Halo with bare Workers that do the same work without Halo. All run in turn on one machine.
// Only ratios within a run are meaningful: absolute figures vary by a factor of two with the state of the machine.

import { amount, command, DIR, flag, JSON_FILE, text, whole, writeJson } from "./harness/command.ts";
import { cpuUs, type Figure, generatorCpuUs, interleave, type Laps, p50, p99, rps } from "./harness/contender.ts";
import { assertRealDisk, factsOf } from "./harness/environment.ts";
import { type BenchPath, selectPaths } from "./harness/paths.ts";
import { onStage } from "./harness/stage.ts";
import { align, round, rounded, type Spread } from "./harness/statistics.ts";
import { type Bar, bar, judge, type Verdict, verdictLine } from "./harness/targets.ts";

const FULL = { rounds: 5, seconds: 5, warmupSeconds: 1 };
const QUICK = { rounds: 3, seconds: 1.5, warmupSeconds: 0.4 };
const OPEN_LOOP = { rounds: 5, seconds: 3 };
const QUICK_OPEN_LOOP = { rounds: 1, seconds: 2 };

export const OPTIONS = {
  quick: flag(`${QUICK.rounds} short rounds, about two minutes`),
  rounds: whole(undefined, `rounds of the closed loop (default ${FULL.rounds}, quick ${QUICK.rounds})`),
  seconds: amount(undefined, `measured seconds of each run (default ${FULL.seconds}, quick ${QUICK.seconds})`),
  connections: whole(32, "connections of the closed loop"),
  // The default rates are at most half of what the slowest system reaches, so that queues stay short.
  getRate: amount(500, "open-loop GETs per second"),
  putRate: amount(150, "open-loop PUTs per second"),
  paths: text("A,B", "only these paths, such as put,bare_row_write; bars of other paths count as not met"),
  dir: DIR,
  json: JSON_FILE,
};

/** Required ratios: the requests per second of `path`, divided by those of `baseline`. */
const BARS: readonly (readonly [path: string, baseline: string, bar: Bar])[] = [
  [
    "put",
    "bare_row_write",
    bar("put_vs_bare_row_write", "replicated PUT against an unreplicated row write", { least: 1 }),
  ],
  ["put", "naive_put", bar("put_vs_naive", "replicated PUT against naive replication", { least: 3 })],
  [
    "strong_get",
    "bare_read",
    bar("strong_get_vs_bare_read", "strong GET against a Map read in one object", { least: 0.8 }),
  ],
];

/** The command. Exit status 0: every reply was right, and every bar was met. */
export const compare = command("", OPTIONS, async ({ quick, getRate, putRate, connections, json, ...options }) => {
  const size = quick ? QUICK : FULL;
  const { rounds = size.rounds, seconds = size.seconds } = options;
  const paths = selectPaths(options.paths?.split(","));
  return await onStage(options.dir, async (stage) => {
    const facts = factsOf(stage.directory);
    const { machine } = facts;
    assertRealDisk(machine);
    const contenders = [];
    for (const { id } of paths) contenders.push(await stage.path(id, { connections }));
    const closed = await interleave(contenders, { ...size, rounds, seconds }, stage);
    const atRate = contenders.map((contender, at) => {
      return { ...contender, ratePerSecond: paths[at]?.method === "PUT" ? putRate : getRate };
    });
    const open = await interleave(atRate, { ...size, ...(quick ? QUICK_OPEN_LOOP : OPEN_LOOP) }, stage);

    const summaries = Object.fromEntries(paths.map((path) => [path.id, summarize(path, closed, open)]));
    const verdicts = judgeRatios(closed);
    const run = { rounds, seconds, connections, open_loop_rates: { get: getRate, put: putRate }, errors: stage.errors };
    writeJson(json, { ...figuresOf(summaries, verdicts), ...facts, ...run });
    console.log(
      `\n${machine.cpu}, ${machine.cores} cores (load average ${machine.load_average} before the run), storage on ${machine.filesystem} (fsync ${machine.fsync_ms} ms); ${connections} connections, ` +
        `${rounds} rounds of ${seconds} s; open loop at ${getRate} GETs and ${putRate} PUTs a second\n`,
    );
    console.log(`${tableOf(Object.values(summaries))}\n\n${align(verdicts.map(verdictLine))}`);
    console.log(stage.errors === 0 ? "every reply was right" : `${stage.errors} wrong replies:`);
    for (const sample of stage.errorSamples) console.log(`  ${sample}`);
    if (stage.errors > 0) console.error(stage.describe());
    // Checks that every acknowledged write was stored.
    for (const name of new Set(paths.filter(({ method }) => method === "PUT").map(({ system }) => system))) {
      const system = await stage.system(name);
      await system.data.readBack(system);
    }
    return stage.errors === 0 && verdicts.every(({ state }) => state === "met") ? 0 : 1;
  });
});

export function judgeRatios(laps: Laps): Verdict[] {
  return BARS.flatMap(([path, baseline, bar]) => judge([bar], { [bar.id]: laps.finding(path, baseline, rps) }));
}

type Summary = ReturnType<typeof summarize>;

/**
 * Returns the figures of a path for the JSON. Most are medians over the rounds; `rps` and `ratio` also have their
 * range. The keys are a stable interface: docs/understand/benchmarks.md explains them. NaN, which becomes null in JSON:
 * the system has no such counter.
 */
export function summarize({ id, title, baseline, byConstruction }: BenchPath, closed: Laps, open: Laps) {
  const middle = (figure: Figure, laps = closed) => round(laps.spread(id, figure).median);
  const perOperation = (name: "calls" | "rows") =>
    byConstruction?.[name] ?? middle(({ work, load }) => Math.max(0, work?.[name] ?? Number.NaN) / load.count);
  const ratio = closed.ratio(id, baseline, rps);
  return {
    title,
    rps: rounded(closed.spread(id, rps)),
    ratio: ratio === undefined ? null : { ...rounded(ratio), baseline },
    p50_ms: middle(p50),
    p99_ms: middle(p99),
    open_loop: {
      p50_ms: middle(p50, open),
      p99_ms: middle(p99, open),
      max_ms: round(open.spread(id, ({ load }) => load.maxMs).max),
    },
    cpu_us: middle(cpuUs),
    generator_cpu_us: middle(generatorCpuUs),
    rpcs_per_op: perOperation("calls"),
    rows_per_op: perOperation("rows"),
    /** Requests in one batch. They share a log entry, and one call to each follower. */
    per_batch: middle(({ work, load }) => load.count / (work?.batches || Number.NaN)),
  };
}

export function tableOf(summaries: readonly Summary[]): string {
  const head = ["path", "req/s (min–max)", "ratio (min–max)", "p50 ms", "p99 ms", "open p50", "open p99"];
  const shown = (spread: Spread, text: (value: number) => string) =>
    `${text(spread.median)} (${text(spread.min)}–${text(spread.max)})`;
  const rows = summaries.map(({ title, ratio, open_loop: open, ...path }) => [
    title,
    shown(path.rps, (rate) => Math.round(rate).toLocaleString("en-US")),
    ratio === null ? "" : `${shown(ratio, (value) => value.toFixed(2))} × ${ratio.baseline}`,
    ...[path.p50_ms, path.p99_ms, open.p50_ms, open.p99_ms].map((ms) => ms.toFixed(1)),
    // Converts µs for each operation to seconds for 1,000 operations.
    ...[path.cpu_us, path.generator_cpu_us].map((us) => (us / 1_000).toFixed(3)),
    ...[path.rpcs_per_op, path.rows_per_op].map((count) => (Number.isNaN(count) ? "" : count.toFixed(2))),
  ]);
  return align([[...head, "CPU s/1,000", "load CPU", "RPCs/op", "rows/op"], ...rows]);
}

export function figuresOf(paths: Readonly<Record<string, Summary>>, verdicts: readonly Verdict[]): object {
  const ofVerdicts = (figure: (verdict: Verdict) => unknown) =>
    Object.fromEntries(verdicts.map((verdict) => [verdict.id, figure(verdict)]));
  return {
    ratios: ofVerdicts(({ finding }) => ("value" in finding ? round(finding.value.median) : null)),
    cpu_us: Object.fromEntries(Object.entries(paths).map(([id, { cpu_us }]) => [id, cpu_us])),
    rows_per_put: paths.put?.rows_per_op ?? null,
    rpcs_per_put: paths.put?.rpcs_per_op ?? null,
    puts_per_batch: paths.put?.per_batch ?? null,
    bars: ofVerdicts(({ bound, state }) => ({ least: bound.least, met: state === "met" })),
    paths,
  };
}
