// Invocation logs are off in every configuration that Halo ships or `init` writes. Wrangler's own parser judges the result.

import { globSync, readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { checkConfiguration } from "../../../cli/doctor/configuration.ts";
import { EXIT } from "../../../cli/exit.ts";
import { fieldAt } from "../../../cli/project/change.ts";
import { type Configuration, findConfiguration } from "../../../cli/project/configuration.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { createProject } from "./init-project.ts";

const TOML = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
const ON = { enabled: true };
const OFF = { invocation_logs: false };

const observabilityOf = async (file: string, environment?: string) =>
  (await readWithWrangler(file, environment)).observability;

async function warnings(file: string) {
  const { checks } = await checkConfiguration((await findConfiguration(file)) as Configuration);
  return checks.filter(({ name }) => name === "invocation logs");
}

test("the project, the template and the examples have them off", async () => {
  const patterns = ["", "examples/*/", "examples/frameworks/*/"].map((folder) => `${folder}wrangler.{toml,jsonc}`);
  const files = globSync(patterns, { cwd: projectRoot });
  expect(files.length).toBeGreaterThanOrEqual(7);
  for (const file of files) {
    const found = await findConfiguration(path.join(projectRoot, file));
    expect(fieldAt(found?.config, ["observability", "logs"]), file).toMatchObject(OFF);
  }
});

describe("init", () => {
  test.each<[string, object | string, object]>([
    ["no logs", {}, { enabled: false, logs: OFF }],
    ["no logs in TOML", TOML, { enabled: false, logs: OFF }],
    ["logs", { observability: ON }, { ...ON, logs: OFF }],
    ["a table", `${TOML}[observability]\nenabled = true\n`, { ...ON, logs: OFF }],
    ["an inline table", `${TOML}observability = { enabled = true }\n`, { ...ON, logs: OFF }],
    ["dotted keys", `${TOML}[observability]\nlogs.enabled = true\n`, { logs: { ...ON, ...OFF } }],
    ["dotted keys at the top", `${TOML}observability.logs.enabled = true\n`, { logs: { ...ON, ...OFF } }],
  ])("turns them off, and nothing else on, in a configuration with %s", async (_, config, expected) => {
    const project = await createProject(config);
    expect(await project.init()).toMatchObject({ status: EXIT.ok });
    expect(await observabilityOf(project.file)).toEqual(expected);
    expect(await warnings(project.file)).toEqual([]);
  });

  test("keeps the user's choice, of which `doctor` warns", async () => {
    const observability = { ...ON, logs: { invocation_logs: true } };
    const project = await createProject({ observability });
    expect((await project.init()).stdout).not.toContain("Invocation logs");
    expect(await observabilityOf(project.file)).toEqual(observability);
    expect(await warnings(project.file)).toHaveLength(1);
  });

  test.each([{ observability: ON, env: { staging: {} } }, `${TOML}[observability]\nenabled = true\n[env.staging]\n`])(
    "--env changes only that environment, and says so: %#",
    async (config) => {
      const project = await createProject(config);
      expect((await project.init("--env", "staging")).stdout).toContain("Invocation logs are now off");
      expect(await observabilityOf(project.file, "staging")).toEqual({ ...ON, logs: OFF });
      expect(await observabilityOf(project.file)).toEqual(ON);
      expect(await warnings(project.file)).toHaveLength(1);
    },
  );

  test("--beside turns them off for Halo's Worker only", async () => {
    const project = await createProject({ observability: ON });
    expect((await project.init("--beside")).stdout).not.toContain("version URLs");
    const halo = await findConfiguration(project.at("halo/wrangler.jsonc"));
    expect(halo?.config?.observability).toEqual({ ...ON, logs: OFF });
    expect(await observabilityOf(project.file)).toEqual(ON);
  });
});

test("init and the docs say what objects take from a Worker, and how to avoid it", async () => {
  const { stdout } = await (await createProject({})).init();
  for (const text of [stdout, readFileSync(path.join(projectRoot, "docs/use/beside.md"), "utf8")])
    expect(text).toMatch(/no version URLs.*restarts the cache.*\s.*--beside` avoids both/);
});
