// Invariant: `init` asks for immediate updates exactly if that affects only Halo's objects, overrides no choice, and every
// tool knows the field. Otherwise `init` and `doctor` say what follows. Wrangler's own parser judges.

import { globSync } from "node:fs";
import path from "node:path";
import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { strategyOf } from "../../../cli/init/requirements.ts";
import { findConfiguration } from "../../../cli/project/configuration.ts";
import { deploymentAdvice, deployWithWrangler, readWithWrangler } from "../../../cli/project/wrangler.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { trialConfig } from "../../../tools/trial/config.ts";
import { halo } from "../../support/cli.ts";
import { createProject, type Project } from "./init-project.ts";

const TOML = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
const IMMEDIATE = { mode: "immediate" };
const ROOM = { name: "ROOM", class_name: "Room" };
const CREATED = { tag: "v1", new_sqlite_classes: ["Room"] };
const FOREIGN = ['name = "ROOM"', 'class_name = "Room"', 'script_name = "chat"'];
const DELAY = "old settings for up to five minutes";

async function strategyIn(file: string, environment?: string): Promise<unknown> {
  return strategyOf(await readWithWrangler(file, environment), undefined);
}

async function checkOf({ file }: Project, ...args: readonly string[]) {
  const { checks } = JSON.parse((await halo(["doctor", "--offline", "--json", "--config", file, ...args])).stdout);
  return checks.find(({ name }: { name: string }) => name === "code updates");
}

test.each<[string, object | string]>([
  ["no objects", {}],
  ["no objects, in TOML", TOML],
  ["another Worker's objects", { durable_objects: { bindings: [{ ...ROOM, script_name: "chat" }] } }],
  ["those in a list of tables", `${TOML}[[durable_objects.bindings]]\n${FOREIGN.join("\n")}\n`],
  ["those in an inline table", `${TOML}durable_objects = { bindings = [{ ${FOREIGN} }] }\n`],
  ["those under a dotted key", `${TOML}durable_objects.bindings = [{ ${FOREIGN} }]\n`],
  ["a class that a migration has deleted", { migrations: [CREATED, { tag: "v2", deleted_classes: ["Room"] }] }],
  ["a deleted export", { exports: { Room: { type: "durable-object", state: "deleted" } } }],
])("a Worker with %s gets immediate updates", async (_, config) => {
  const project = await createProject(config);
  expect(await checkOf(project)).toMatchObject({ verdict: "warn" });
  expect((await project.init()).stdout).not.toContain(DELAY);
  expect(await strategyIn(project.file)).toEqual(IMMEDIATE);
  expect(await checkOf(project)).toBeUndefined();
});

test.each([
  ["a binding", { durable_objects: { bindings: [ROOM] } }],
  ["a binding that names the Worker", { durable_objects: { bindings: [{ ...ROOM, script_name: "app" }] } }],
  ["a migration", { migrations: [CREATED] }],
  ["an export", { exports: { Room: { type: "durable-object", storage: "sqlite" } } }],
])("own objects in %s leave the choice to the user", async (_, config) => {
  const project = await createProject(config);
  expect((await project.init()).stdout).toContain(DELAY);
  expect(await strategyIn(project.file)).toBeUndefined();
  expect(await checkOf(project)).toMatchObject({ verdict: "warn", advice: expect.stringContaining("your own") });
});

test.each([
  [{ mode: "deferred" }, [], DELAY],
  [{ mode: "deferred", max_delay: 900 }, [], "up to 900 s"],
  [IMMEDIATE, [CREATED], "interrupts your own Durable Objects"],
])("the choice %j stays, and is explained", async (strategy, migrations, text) => {
  const project = await createProject({ migrations, durable_objects: { code_update_strategy: strategy } });
  expect((await project.init()).stdout).toContain(text);
  expect(await strategyIn(project.file)).toEqual(strategy);
  expect(await checkOf(project)).toMatchObject({ verdict: "pass", text: expect.stringContaining(text) });
});

test.each([{ env: { staging: {} } }, `${TOML}[env.staging]\n`])("each environment needs it: %j", async (config) => {
  const project = await createProject(config);
  await project.init();
  expect((await checkOf(project, "--env", "staging")).advice).toContain("staging");
  await project.init("--env", "staging");
  expect(await strategyIn(project.file, "staging")).toEqual(IMMEDIATE);
  expect(await checkOf(project, "--env", "staging")).toBeUndefined();
});

test("the advice keeps the user's bindings, which a second key would replace", async () => {
  const project = await createProject({ durable_objects: { bindings: [{ name: "ROOM", class_name: "Room" }] } });
  await project.init();
  expect((await checkOf(project)).advice).toMatch(/^merge .* into your configuration without repeating a key/);
});

test("the advice keeps the user's environments, which a second key would replace", async () => {
  const project = await createProject({ migrations: [CREATED], env: { staging: {} } });
  await project.init("--env", "staging");
  expect((await checkOf(project, "--env", "staging")).advice).toMatch(/^merge "env": .* without repeating a key/);
});

test("an environment that inherits the user's classes does not get it", async () => {
  const project = await createProject({ migrations: [CREATED], env: { staging: {} } });
  expect((await project.init("--env", "staging")).stdout).toContain(DELAY);
  expect(await strategyIn(project.file, "staging")).toBeUndefined();
});

test.each([undefined, "staging"])("--beside sets it for Halo's Worker only, in the environment %s", async (env) => {
  const project = await createProject({ migrations: [CREATED], env: { staging: {} } });
  await project.init("--beside", ...(env === undefined ? [] : ["--env", env]));
  expect(await strategyIn(project.at("halo/wrangler.jsonc"), env)).toEqual(IMMEDIATE);
  expect(await strategyIn(project.file, env)).toBeUndefined();
});

test.each([
  ["wrangler", { version: "4.140.9" }, false],
  ["wrangler", { version: "4.141.0" }, true],
  ["@cloudflare/vitest-plugin", { dependencies: { wrangler: "4.140.0" } }, false],
  ["@cloudflare/vitest-plugin", { version: "1.11.3" }, true],
  ["@cloudflare/vitest-pool-workers", { dependencies: { wrangler: "4.107.0" } }, false],
  ["@cloudflare/vite-plugin", { dependencies: { wrangler: "4.107.0" } }, false],
])("with %s %j, init writes the field: %s", async (name, manifest, isWritten) => {
  for (const [file, ...args] of [["wrangler.jsonc"], ["halo/wrangler.jsonc", "--beside"]] as const) {
    const project = await createProject({}, { [`node_modules/${name}/package.json`]: JSON.stringify(manifest) });
    expect((await project.init(...args)).stdout.includes(`update the package ${name},`)).toBe(!isWritten);
    expect((await project.read(file)).includes("durable_objects")).toBe(isWritten);
  }
});

test.each([
  ["4.140.0", "", "allow five minutes"],
  ["4.141.0", " --durable-objects-code-update-mode immediate", "--durable-objects-code-update-mode immediate"],
])("commands give Wrangler %s only a flag that it knows", async (version, flag, advice) => {
  const { file, write } = await createProject({});
  await write("node_modules/wrangler/package.json", JSON.stringify({ version }));
  await write("node_modules/wrangler/bin/wrangler.js", "console.log(process.argv.slice(2).join(' '))");
  const stderr = new PassThrough();
  await deployWithWrangler(file, undefined, { stderr: stderr as never });
  expect(String(stderr.read())).toBe(`deploy --config ${file}${flag}\n`);
  expect(deploymentAdvice(file)).toContain(advice);
});

test("the repository's own Worker and the trial have it", async () => {
  expect(await strategyIn(path.join(projectRoot, "wrangler.toml"))).toEqual(IMMEDIATE);
  expect(strategyOf({ ...trialConfig("trial", {}) }, undefined)).toEqual(IMMEDIATE);
});

// Users copy these files, and Wrangler 4.107 refuses `durable_objects` without `bindings`.
test.each(globSync("examples/*/wrangler.jsonc", { cwd: projectRoot }))("%s has it, for any Wrangler", async (file) => {
  const found = await findConfiguration(path.join(projectRoot, file));
  expect(found?.config?.durable_objects).toEqual({ bindings: [], code_update_strategy: IMMEDIATE });
});
