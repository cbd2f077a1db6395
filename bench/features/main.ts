// `npm run bench -- features`: what each feature costs through each interface, at a usual size and at ten times that.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { command, JSON_FILE, someOf, UsageError, writeJson } from "../harness/command.ts";
import { RECORD, report } from "../harness/report.ts";
import { figure, found, judge, type Target, target } from "../harness/targets.ts";
import { markdown } from "../world/markdown.ts";
import { projectFile, withParts } from "../world/recording.ts";
import { type Counts, countsOf } from "./counts.ts";
import { bundle, type CpuTime, cpuTimes } from "./cpu.ts";
import { JOBS } from "./jobs.ts";
import { loadMillion } from "./million.ts";

type Cost = Counts & CpuTime;
/** The costs of a job at its usual size, and at ten times that. */
type Costs = readonly [usual: Cost, large: Cost];

const ROUNDS = { shared: 4, alone: 5 };

const ratio = ({ haloMs, peerMs }: Cost) => haloMs / peerMs;
const COLUMNS: Readonly<Record<string, (cost: Cost) => number>> = {
  Requests: ({ requests }) => requests,
  Calls: ({ calls }) => calls,
  Rows: ({ rows }) => rows,
  Queries: ({ queries }) => queries,
  "Simulated ms": ({ ms }) => ms,
  "CPU ms": ({ haloMs }) => haloMs,
  "CPU ÷ peer": ratio,
};

/** The id of a target is the name of its job. */
function aim(job: string, title: string, most: number, of: (costs: Costs) => number, whyMissed?: string) {
  return { ...target(job, title, { most }, "", whyMissed), of };
}

const larger = (name: keyof Cost) => (costs: Costs) => costs[1][name];
const growth = (name: keyof Cost) => (costs: Costs) => costs[1][name] / costs[0][name];
const largerRatio = (costs: Costs) => ratio(costs[1]);

const LARGE_GET =
  "Each MiB is read from SQLite, checked, and sent in its own call. The edge then copies it in chunks, to bound its memory.";
const LARGE_SET =
  "Each of three replicas writes the value to its log and to a checkpoint, where KV writes one file. " +
  "SQLite takes a third of the time, and checksums a sixth.";
const COLD_GETS =
  "Two fifths of the time go to reading blocks, because SQLite loads a row of eight blocks to return one. " +
  "Smaller rows would raise the price of writes.";
const APPENDS = "Each append copies the whole value, so the work is quadratic.";

const AIMS = [
  aim("get_after_set_many", "`get` after a `setMany` of 1,000: queries ÷ after one of 100", 1, growth("queries")),
  aim("import_wrangler_10k", "import of 300 values of 10 kB: simulated ms", 1_000, larger("ms")),
  aim("import_wrangler_100k", "import of 30 values of 100 kB: simulated ms", 1_000, larger("ms")),
  aim("keyv_set_many", "Keyv's `setMany` of 1,000: calls", 2, larger("calls")),
  aim("keyv_has_many", "Keyv's `hasMany` of 1,000: calls", 3, larger("calls")),
  aim("unstorage_set_items", "unstorage's `setItems` of 1,000: calls", 2, larger("calls")),
  aim("get_many_large", "`getMany` of 1,000 values of 25 kB: calls", 11, larger("calls")),
  aim("kv_bulk_get_large", "KV's bulk `get` of 100 values of 240 kB: calls", 11, larger("calls")),
  aim("batch_appends", "500 appends to one key: CPU ÷ 50 appends", 15, growth("haloMs"), APPENDS),
  aim("large_json", "`get` of 16 MB as JSON: CPU ÷ Miniflare's KV", 3, largerRatio, LARGE_GET),
  aim("large_text", "`get` of 16 MB as text: CPU ÷ Miniflare's KV", 3, largerRatio, LARGE_GET),
  aim("large_bytes", "`get` of 16 MB as bytes: CPU ÷ Miniflare's KV", 3, largerRatio, LARGE_GET),
  aim("large_set", "`set` of 16 MB: CPU ÷ Miniflare's KV", 6, largerRatio, LARGE_SET),
  aim("get_many_cold", "`getMany` of 500 values that are not in memory: CPU ÷ plain object", 4, largerRatio, COLD_GETS),
  aim("kv_list", "KV's `list` of 10,000 keys: requests", 10, larger("requests")),
];
const MILLION: readonly Target[] = [
  target("million_rows", "a million keys: batch of 50, with merges", { most: 4 }, "rows"),
  figure("million_step", "a million keys: merge step, p99", "ms"),
];

const OPTIONS = { only: someOf([...Object.keys(JOBS), "million"], "the jobs to run"), json: JSON_FILE, record: RECORD };

export const features = command("features", OPTIONS, async ({ only, json, record }) => {
  if (process.platform !== "linux") throw new UsageError("Only Linux reports the CPU time of workerd's main thread.");
  if (record && only !== undefined) throw new UsageError("--record needs all jobs, so leave out --only.");
  const isChosen = (name: string) => only?.includes(name) ?? true;
  const costs = await measure(isChosen);
  const table = tableOf(costs);
  console.log(table);
  const aims = AIMS.filter(({ id }) => isChosen(id));
  const findings = {
    ...Object.fromEntries(aims.map(({ id, of }) => [id, found(of(costs.get(id) as Costs))])),
    ...(isChosen("million") && (await loadMillion())),
  };
  writeJson(json, { jobs: Object.fromEntries(costs), findings });
  const page = projectFile("bench/README.md");
  if (record) writeFileSync(page, withParts(readFileSync(page, "utf8"), "features", { jobs: () => table }, costs));
  return report("features", judge([...aims, ...(isChosen("million") ? MILLION : [])], findings), record);
});

async function measure(isChosen: (name: string) => boolean): Promise<Map<string, Costs>> {
  const code = await bundle();
  // The files are in memory, so that no job waits for the disk. Miniflare keeps its databases in TMPDIR.
  const directory = mkdtempSync("/dev/shm/halo-features-");
  process.env.TMPDIR = directory;
  process.once("exit", () => rmSync(directory, { recursive: true, maxRetries: 5 }));
  const jobs = Object.entries(JOBS).filter(([name]) => isChosen(name));
  // Jobs with a target run alone, so that they do not pay for the merges of others. So do exports, which read all data,
  // and jobs that need another cluster.
  const alone = jobs.filter(([name, job]) => job.isOutside || job.shards || AIMS.some(({ id }) => id === name));
  const times = await cpuTimes(
    jobs.filter((job) => !alone.includes(job)),
    ROUNDS.shared,
    code,
    directory,
  );
  const costs = new Map<string, Costs>();
  for (const [name, job] of jobs) {
    console.error(`measuring ${name}`);
    const rounds = job.isOutside ? ROUNDS.shared : ROUNDS.alone;
    const [usual, large] = times.get(name) ?? (await cpuTimes([[name, job]], rounds, code, directory)).get(name) ?? [];
    const costOf = async (size: number, cpu?: CpuTime) =>
      ({ ...(await countsOf(job, size, `${directory}/${name}`)), ...cpu }) as Cost;
    costs.set(name, [await costOf(job.size, usual), await costOf(10 * job.size, large)]);
  }
  return costs;
}

function tableOf(costs: ReadonlyMap<string, Costs>): string {
  const shown = (value: number) => (value < 10 ? Number(value.toPrecision(2)) : Math.round(value)).toLocaleString("en");
  const rows = Array.from(costs, ([name, both]) => {
    const { title = "", size = 0 } = JOBS[name] ?? {};
    const cells = Object.values(COLUMNS).map((column) => both.map((cost) => shown(column(cost))).join(" → "));
    return [`\`${name}\`: ${title}`, shown(size), ...cells];
  });
  return markdown(["Job", "N", ...Object.keys(COLUMNS)], rows);
}
