// `halo bench`: a short closed-loop load against a running cluster, with the load generator of the benchmarks. It gives
// a first impression from the user's own location. For comparisons, use `npm run bench`.

import type { Command } from "commander";
import type { LoadResult } from "../../tools/load/workload.ts";
import { BENCH_PREFIX, BenchWorkloads } from "../bench/workload.ts";
import type { Target } from "../connection.ts";
import { CliError, EXIT } from "../exit.ts";
import { isLoopback } from "../profiles.ts";
import type { Start } from "../run.ts";
import type { Session } from "../session.ts";
import { formatCount, parseInteger } from "../terminal/units.ts";
import { parseConsistency } from "./values.ts";

interface BenchOptions {
  readonly seconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly consistency?: string;
  readonly keep?: boolean;
}

/** The default namespace for the keys of the load, separate from the keys of applications. */
const NAMESPACE = "halo-bench";
const TIMEOUT_MS = 10_000;

export function addBench(program: Command, start: Start): void {
  const whole = (min: number, max: number) => (text: string) => parseInteger(text, { min, max });
  program
    .command("bench")
    .description("measure throughput and latency from this machine")
    .option("--seconds <count>", "duration of each of the two phases", whole(1, 600), 5)
    .option("--connections <count>", "number of concurrent connections", whole(1, 256), 8)
    .option("--keys <count>", "number of keys", whole(1, 100_000), 500)
    .option("--value-bytes <count>", "size of each value", whole(1, 1_048_576), 100)
    .option(
      "-c, --consistency <level>",
      "consistency level of the reads",
      (text: string) => parseConsistency(text) && text,
    )
    .option("--keep", "keep the keys; they expire after an hour")
    .action(start(bench));
}

interface Phase {
  readonly what: string;
  readonly result: LoadResult;
}

async function bench(session: Session, options: BenchOptions): Promise<void> {
  const cluster = await session.target();
  const { namespace = NAMESPACE, binding } = cluster;
  if (!isLoopback(cluster.url))
    await session.confirm(
      `Run a load test against ${binding === undefined ? cluster.url : cluster.source}? Its requests are billed.`,
    );
  const { runClosedLoop } = await import("../../tools/load/loops.ts");
  // Makes the command fail before any load if the cluster does not answer or refuses the token.
  const halo = await session.halo(NAMESPACE);
  await halo.count({ prefix: BENCH_PREFIX, signal: session.signal });
  const { url, token } = binding === undefined ? cluster : await gatewayTo(session, cluster);
  const inHome = session.home && { "Halo-Home": session.home };
  const target = { url, headers: { Authorization: `Bearer ${token}`, "Halo-Namespace": namespace, ...inHome } };
  const { connections, seconds } = options;
  const loop = { connections, timeoutMs: TIMEOUT_MS, signal: session.signal };
  const workloads = new BenchWorkloads({ ...options, consistency: options.consistency });
  const phases: Phase[] = [];
  const measure = async (what: string, result: Promise<LoadResult>): Promise<void> => {
    session.out.note(`${what} …`);
    phases.push({ what, result: await result });
  };
  try {
    await measure("first writes", runClosedLoop(target, workloads.load(connections), loop));
    await measure("reads", runClosedLoop(target, workloads.reads(), { ...loop, seconds }));
    await measure("writes", runClosedLoop(target, workloads.writes(), { ...loop, seconds }));
  } finally {
    if (options.keep !== true) await halo.purge({ prefixes: [BENCH_PREFIX] });
  }
  session.signal.throwIfAborted();
  report(session, phases);
}

/** The load generator opens sockets of its own, so it needs an address. */
async function gatewayTo(session: Session, { url, token }: Target) {
  const { openGateway } = await import("../gateway.ts");
  const gateway = await openGateway({ url, token, fetch: session.fetchIn() });
  session.defer(gateway.close);
  session.out.note("these figures include Wrangler's proxy; pass --url to measure the HTTP API");
  return gateway;
}

function report({ out }: Session, phases: readonly Phase[]): void {
  if (out.isJson) {
    out.json(Object.fromEntries(phases.map(({ what, result }) => [what.replace(" ", "_"), result])));
  } else {
    out.table(
      [
        { title: "" },
        { title: "REQUESTS", align: "right" },
        { title: "RATE/S", align: "right" },
        { title: "P50 MS", align: "right" },
        { title: "P99 MS", align: "right" },
        { title: "MAX MS", align: "right" },
        { title: "ERRORS", align: "right" },
      ],
      phases.map(({ what, result }) => [
        what,
        formatCount(result.count),
        formatCount(result.rps),
        result.p50Ms.toFixed(1),
        result.p99Ms.toFixed(1),
        result.maxMs.toFixed(1),
        formatCount(result.errors),
      ]),
    );
  }
  const failed = phases.filter(({ result }) => result.errors > 0);
  if (failed.length === 0) return;
  const errors = failed.reduce((sum, { result }) => sum + result.errors, 0);
  throw new CliError(
    EXIT.failed,
    `${formatCount(errors)} requests failed, for example: ${failed[0]?.result.errorSamples[0]}`,
  );
}
