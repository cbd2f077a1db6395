// `init` and `doctor` say what to set if a Worker lacks AsyncLocalStorage. test/cluster/nested-loads.test.ts compares its rule with workerd.

import { expect, onTestFinished, test } from "vitest";
// Wrangler loads esbuild, which keeps the working directory of that moment for all later test files.
import "wrangler";
import type { Check } from "../../../cli/doctor/check.ts";
import { halo } from "../../support/cli.ts";
import { createProject } from "./init-project.ts";

const EARLY = { compatibility_date: "2026-06-01", compatibility_flags: ["global_fetch_strictly_public"] };
const FLAGS = '"compatibility_flags": ["global_fetch_strictly_public", "nodejs_compat"]';

test.each([
  { name: "an earlier date", config: EARLY, advice: [`set ${FLAGS} in wrangler.jsonc`] },
  { name: "Halo beside the Worker", config: EARLY, init: ["--beside"], advice: [`set ${FLAGS} in wrangler.jsonc`] },
  {
    name: "an environment with an earlier date",
    config: { env: { live: EARLY } },
    env: ["--env", "live"],
    advice: [`set "env": { "live": { ${FLAGS} } } in wrangler.jsonc`],
  },
  { name: "the flag", config: { ...EARLY, compatibility_flags: ["nodejs_compat"] }, advice: [] },
  { name: "a current date", config: {}, advice: [] },
])("doctor's advice for $name", async ({ config, init, env = [], advice }) => {
  const project = await createProject(config);
  if (init !== undefined) await project.init(...init);
  const before = process.cwd();
  process.chdir(project.directory);
  onTestFinished(() => process.chdir(before));
  const { checks } = JSON.parse((await halo(["doctor", "--offline", "--json", ...env])).stdout) as { checks: Check[] };
  const found = checks.filter(({ name }) => name === "nested loads");
  expect(found).toMatchObject(
    advice.map((text) => ({ verdict: "warn", advice: `${text}, and then purge such pages` })),
  );
});

test.each([[[]], [["--beside"]]])("init %j names the flag only if the Worker needs it", async (options) => {
  const printed = async (config: object) => (await (await createProject(config)).init(...options)).stdout;
  expect((await printed(EARLY)).replaceAll(/\s+/g, " ")).toContain(`To prevent that, set ${FLAGS}`);
  expect(await printed({})).not.toContain("nodejs_compat");
});
