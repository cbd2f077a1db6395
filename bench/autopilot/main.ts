// `npm run bench -- autopilot`: a cluster without an operator. The unchanged Worker runs on the simulated platform, with
// only requests and its cron trigger. Each scenario has a file in this folder. Exit status 0: every target is met.

import { command, JSON_FILE, text, UsageError, whole, writeJson } from "../harness/command.ts";
import { CHECK, RECORD, report } from "../harness/report.ts";
import { type Finding, found, judge, target } from "../harness/targets.ts";
import { dataCentre } from "./data-centre.ts";
import { fill } from "./fill.ts";
import { idle } from "./idle.ts";
import { newIsolate } from "./new-isolate.ts";
import { ramp } from "./ramp.ts";
import type { Scenario } from "./scenario.ts";
import { step3, step10 } from "./step.ts";
import { week } from "./week.ts";
import { wellFilled } from "./well-filled.ts";

/** The scenarios, by their key in the JSON. */
const SCENARIOS: Readonly<Record<string, Scenario>> = {
  ramp,
  step3,
  step10,
  well_filled: wellFilled,
  fill,
  week,
  idle,
  data_centre: dataCentre,
  new_isolate: newIsolate,
};

const LOST = target("acknowledged_lost", "acknowledged writes lost", { most: 0 }, "");

const OPTIONS = {
  only: text("NAMES", `run only these scenarios, separated by commas: ${Object.keys(SCENARIOS).join(", ")}`),
  scale: whole(40, "divide load and capacity by this factor"),
  steadySeconds: whole(20, "end a step after so long without failures or a resize; 600 runs its whole ten minutes"),
  seed: whole(1, "seed of the simulation"),
  json: JSON_FILE,
  check: CHECK,
  record: RECORD,
};

export const autopilot = command("autopilot", OPTIONS, async ({ only, json, check, record, ...options }) => {
  const chosen = (only?.split(",") ?? Object.keys(SCENARIOS)).map((name) => [name, scenarioNamed(name)] as const);
  const measured: Record<string, object> = {};
  const findings: Record<string, Finding> = {};
  let lost = 0;
  for (const [name, scenario] of chosen) {
    const { figures, acknowledgedLost } = await scenario.run(options);
    console.log(
      `${name}: ${Object.entries(figures)
        .map((entry) => entry.join(" "))
        .join(", ")}`,
    );
    const isTarget = ([figure]: readonly [string, number]) =>
      scenario.targets.some(({ id }) => id === `${name}.${figure}`);
    measured[name] = Object.fromEntries(Object.entries(figures).filter(isTarget));
    lost += acknowledgedLost;
    for (const [figure, value] of Object.entries(figures)) findings[`${name}.${figure}`] = found(value);
  }
  const result = { ...measured, acknowledged_lost: lost };
  console.log(`\n${JSON.stringify(result)}`);
  writeJson(json, result);
  const targets = [...chosen.flatMap(([, scenario]) => scenario.targets), LOST];
  const verdicts = judge(targets, { ...findings, acknowledged_lost: found(lost) });
  return report("autopilot", verdicts, record, { check, isPartial: only !== undefined });
});

function scenarioNamed(name: string): Scenario {
  const scenario = SCENARIOS[name];
  if (scenario !== undefined) return scenario;
  throw new UsageError(`There is no scenario "${name}". Expected one of ${Object.keys(SCENARIOS).join(", ")}.`);
}
