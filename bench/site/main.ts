// `npm run bench -- site`: a busy site during a deployment, a rise of its traffic or a fault. All parts are simulated.
// Exit status 0: every target is met.

import { command, flag, JSON_FILE, someOf, UsageError, type Values, whole, writeJson } from "../harness/command.ts";
import { CHECK, RECORD, report } from "../harness/report.ts";
import { found, judge, noisy, target } from "../harness/targets.ts";
import { each } from "../world/comparison.ts";
import { recordSite } from "./pages.ts";
import { PART_NAMES, PARTS, type Part, type PartName, QUEUES_MS } from "./parts.ts";
import { runSite } from "./run.ts";
import { figuresOf, traceOf } from "./seconds.ts";

const SCALE = 40;
const QUEUES = ["long", "short"] as const;

const OPTIONS = {
  only: someOf(PART_NAMES, "run only these parts"),
  seed: whole(45_001, "first seed; use others than the default ones to tune the product"),
  seeds: whole(5, "how many seeds run with the long queue; the short one gets the first"),
  queue: someOf(QUEUES, "run only with these queues, of 5 s and of 300 ms"),
  scale: whole(undefined, `divides the isolates, the requests and the capacity of objects (default: ${SCALE})`),
  seconds: whole(undefined, "how long requests count after the event's start (default: that of the part)"),
  trace: flag("print each second of each run, with its calls by kind"),
  json: JSON_FILE,
  check: CHECK,
  record: { ...RECORD, help: "write the figures of the parts that run into bench/README.md and docs/" },
};

async function measure(name: PartName, options: Values<typeof OPTIONS>) {
  const part: Part = PARTS[name];
  const { scale = part.scale ?? SCALE, seconds = part.seconds, queue: queues = QUEUES } = options;
  const all = queues.flatMap((queue) =>
    Array.from({ length: queue === "long" ? options.seeds : 1 }, (_, at) => ({
      seed: options.seed + at,
      queueMs: QUEUES_MS[queue],
    })),
  );
  const runs = [];
  for (const { seed, queueMs } of part.runsOnce === true ? all.slice(0, 1) : all) {
    const timeline = await runSite({ ...part, seconds }, { seed, scale, queueMs });
    if (options.trace) console.log(traceOf(timeline));
    const run = { seed, queue_ms: queueMs, scale, ...figuresOf(timeline) };
    console.log(`${name} (simulated): ${JSON.stringify(run)}`);
    runs.push(run);
  }
  return runs;
}

export const site = command("site", OPTIONS, async (options) => {
  const { only: names = PART_NAMES, json, check, record } = options;
  if (record && (options.scale ?? options.seconds) !== undefined)
    throw new UsageError("--record needs the default scale and length: leave out --scale and --seconds.");
  const measured = await each(names, (name) => measure(name, options));
  writeJson(json, measured);
  if (record) recordSite(measured);
  const verdicts = names.flatMap((name) =>
    PARTS[name].goals.flatMap(({ id, title, most, of, whyMissed }) => {
      const part: Part = PARTS[name];
      const goal = noisy(target(`${name}.${id}`, `${part.title}: ${title}`, { most }, "", whyMissed));
      return judge([goal], { [goal.id]: found(of(measured[name])) });
    }),
  );
  return report("site", verdicts, record, { check, isPartial: names.length < PART_NAMES.length });
});
