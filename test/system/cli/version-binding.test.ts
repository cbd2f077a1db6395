// `init` gives an application and its Previews the binding version_metadata, and `doctor` warns if one with Hono lacks it.

import { globSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
// Wrangler loads esbuild, which keeps the working directory of that moment for all later test files.
import "wrangler";
import type { Check } from "../../../cli/doctor/check.ts";
import { fieldAt } from "../../../cli/project/change.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { halo } from "../../support/cli.ts";
import { createProject, type Project } from "./init-project.ts";

const TOML = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
const HONO = { "node_modules/hono/package.json": '{ "name": "hono", "version": "5.0.6" }' };
const ONLY_HALO = {
  "src/index.ts": 'export * from "halo-cache/worker";\nexport { default } from "halo-cache/worker";\n',
};
const USUAL = "CF_VERSION_METADATA";
const bound = (binding: string) => ({ version_metadata: { binding } });

async function init(project: Project, ...args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await project.init(...args);
  expect(status, stderr).toBe(0);
  return stdout.replaceAll(/\s+/g, " ");
}

/** Returns the names that Wrangler gives the binding in the Worker and in its Previews. */
async function namesIn(file: string, environment = ""): Promise<readonly unknown[]> {
  const config = await readWithWrangler(file, environment);
  return [config, config.previews].map((scope) => fieldAt(scope, ["version_metadata", "binding"]));
}

async function adviceFor(project: Project, ...args: readonly string[]): Promise<readonly unknown[]> {
  const before = process.cwd();
  process.chdir(project.directory);
  const { stdout } = await halo(["doctor", "--offline", "--json", ...args]).finally(() => process.chdir(before));
  const { checks } = JSON.parse(stdout) as { checks: Check[] };
  expect(checks.find(({ name }) => name === "configuration")?.verdict).toBe("pass");
  return checks
    .filter(({ name, verdict }) => name === "cached pages" && verdict === "warn")
    .map(({ advice }) => advice);
}

describe.for([[[]], [["--beside"]]] as const)("init %j", ([mode]) => {
  test.for([
    { name: "JSON", config: {}, names: [USUAL, undefined] },
    { name: "TOML", config: TOML, names: [USUAL, undefined] },
    { name: "Previews in JSON", config: { previews: {} }, names: [USUAL, USUAL] },
    { name: "Previews in TOML", config: `${TOML}previews.vars.A = "a"\n`, names: [USUAL, USUAL] },
    { name: "the Worker's own name", config: { ...bound("RELEASE"), previews: {} }, names: ["RELEASE", "RELEASE"] },
    { name: "two own names", config: { ...bound("A"), previews: bound("B") }, names: ["A", "B"] },
    {
      name: "an unsafe binding",
      config: { unsafe: { bindings: [{ name: "RELEASE", type: "version_metadata" }] } },
      names: [undefined, undefined],
    },
    {
      name: "other uses of the usual name",
      config: { vars: { [USUAL]: "a" }, kv_namespaces: [{ binding: `${USUAL}_2`, id: "1" }] },
      names: [`${USUAL}_3`, undefined],
    },
  ])("adds only the missing bindings with $name, which satisfies doctor", async ({ config, names }) => {
    const project = await createProject(config, HONO);
    await init(project, ...mode);
    expect(await namesIn(project.file)).toEqual(names);
    expect(await adviceFor(project)).toEqual([]);
    expect(await init(project, ...mode)).toContain("nothing to change");
  });

  test.for([
    { name: "JSON", config: { ...bound("RELEASE"), previews: {}, env: { live: {}, other: {} } } },
    {
      name: "TOML",
      config: `${TOML}version_metadata = { binding = "RELEASE" }\n[previews]\n[env.live]\n[env.other]\n`,
    },
  ])("gives the name of the top level to the chosen environment in $name", async ({ config }) => {
    const project = await createProject(config, HONO);
    await init(project, ...mode, "--env", "live");
    expect(await namesIn(project.file, "live")).toEqual(["RELEASE", "RELEASE"]);
    expect((await namesIn(project.file, "other"))[0]).toBeUndefined();
    expect(await adviceFor(project, "--env", "live")).toEqual([]);
  });

  test("and doctor name an environment that has Halo, but lacks the binding", async () => {
    const project = await createProject({ env: { live: {} } }, HONO);
    await init(project, ...mode, "--env", "live");
    expect(await init(project, ...mode)).not.toContain("--env live");
    const config = JSON.parse(await project.read("wrangler.jsonc"));
    config.env.live.version_metadata = undefined;
    await project.write("wrangler.jsonc", JSON.stringify(config));
    expect(await init(project, ...mode)).toContain("Before you deploy the environment live");
    expect(await adviceFor(project)).toEqual([]);
    expect(await adviceFor(project, "--env", "live")).toEqual([expect.stringMatching(/"live".*"version_metadata"/)]);
  });
});

test("a Worker that is only Halo gets neither the binding nor a warning", async () => {
  const [alone, beside] = [await createProject({}, { ...HONO, ...ONLY_HALO }), await createProject({})];
  await init(alone);
  await init(beside, "--beside");
  for (const file of [alone.file, beside.at("halo/wrangler.jsonc")]) expect((await namesIn(file))[0]).toBeUndefined();
  expect(await adviceFor(alone)).toEqual([]);
});

test.for([
  { name: "JSON", config: {}, line: `"version_metadata": { "binding": "${USUAL}" } in wrangler.jsonc` },
  { name: "TOML", config: TOML, line: `binding = "${USUAL}" in the table [version_metadata] in wrangler.toml` },
  {
    name: "Previews",
    config: { ...bound("RELEASE"), previews: {} },
    line: '"previews": { "version_metadata": { "binding": "RELEASE" } } in wrangler.jsonc',
  },
])("doctor names the missing line for $name, but only in a project with Hono", async ({ config, line }) => {
  expect(await adviceFor(await createProject(config, HONO))).toEqual([
    `set ${line}, deploy, and purge your pages once`,
  ]);
  expect(await adviceFor(await createProject(config))).toEqual([]);
});

test("the template and each recipe have the binding", async () => {
  const files = globSync("examples/*/wrangler.{jsonc,toml}", { cwd: projectRoot });
  expect(files).toContain(path.join("examples", "page-cache", "wrangler.jsonc"));
  for (const file of files) expect((await namesIn(path.join(projectRoot, file)))[0], file).toBe(USUAL);
});
