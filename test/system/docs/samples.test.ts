// The output that the docs show is what the CLI prints in that state. A page marks a sample with
// `<!-- sample: scenario/name -->`. After you change the output or the version, `npm run generate:samples` rewrites them.

import { globSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withCluster } from "../../support/platform/fixture.ts";
import { CONFIGURATION_FAILURES, LIMITS, REPLICA_FAILURES } from "./samples/failures.ts";
import { Recorder, type Scenario, VARIABLES } from "./samples/recorder.ts";
import { ROUTINE } from "./samples/routine.ts";

const SCENARIOS = { ...ROUTINE, ...REPLICA_FAILURES, ...LIMITS, ...CONFIGURATION_FAILURES };
/** Fixed, so that PLATFORM_SEED does not change the output. */
const SEED = 1;
const PAGES = globSync("docs/{operate,reference,understand}/**/*.md");
const SAMPLE = /^( *)<!-- sample: ([\w-]+)\/([\w-]+) -->.*?<!-- sample: end -->/gms;

const marked = PAGES.flatMap((page) => [...readFileSync(page, "utf8").matchAll(SAMPLE)]);

function samplesOf({ variables, run }: Scenario): Promise<ReadonlyMap<string, string>> {
  const directory = realpathSync(mkdtempSync(path.join(tmpdir(), "halo-test-")));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const all = { ...VARIABLES, ...variables };
  return withCluster(
    all,
    async (cluster) => {
      const recorder = new Recorder(cluster, directory, all);
      await run(cluster, recorder);
      return recorder.samples;
    },
    SEED,
  );
}

test.each(Object.entries(SCENARIOS))("the samples of %s are up to date", async (scenario, steps) => {
  const samples = await samplesOf(steps);
  for (const page of PAGES) {
    const text = readFileSync(page, "utf8");
    const current = text.replaceAll(SAMPLE, (old, indent: string, of: string, name: string) => {
      const sample = `<!-- sample: ${of}/${name} -->\n\n${samples.get(name)}\n\n<!-- sample: end -->`;
      return of === scenario ? sample.replaceAll(/^(?=.)/gm, indent) : old;
    });
    if (process.env.WRITE_SAMPLES === "1" && current !== text) writeFileSync(page, current);
    else expect(text, `${page}: run \`npm run generate:samples\``).toBe(current);
  }
  const shown = marked.filter(([, , of]) => of === scenario).map(([, , , name]) => name);
  expect(new Set(shown)).toEqual(new Set(samples.keys()));
});

test("every sample belongs to a scenario", () => {
  expect(marked.map(([, , of = ""]) => of).filter((of) => !(of in SCENARIOS))).toEqual([]);
});
