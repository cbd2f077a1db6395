// `init` in configurations with several environments. Wrangler's own parser judges the result.

import { describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { undeclaredClasses } from "../../../cli/init/requirements.ts";
import type { Change, Config } from "../../../cli/project/change.ts";
import { editedText } from "../../../cli/project/configuration.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { writeSettings } from "../../../cli/transfer/settings.ts";
import { halo } from "../../support/cli.ts";
import { createProject, HEAD, type Project, refusalOf } from "./init-project.ts";

const OBJECT = { type: "durable-object", storage: "sqlite" };
const MIGRATIONS = { migrations: [{ tag: "v1", new_sqlite_classes: ["Room"] }] };
const EXPORTS = { exports: { Room: OBJECT } };
const DAILY = { triggers: { crons: ["0 0 * * *"] } };
const ENVIRONMENTS = ["", "staging", "live"];

/** What Wrangler would deploy, by environment. */
async function deployments({ file }: Project): Promise<Record<string, Config>> {
  const all = ENVIRONMENTS.map(async (name) => {
    const config = JSON.parse(JSON.stringify(await readWithWrangler(file, name)));
    // Wrangler deploys a configuration without these fields with these values.
    return [name, { observability: { enabled: false }, minify: false, upload_source_maps: false, ...config }];
  });
  return Object.fromEntries(await Promise.all(all));
}

function tomlOf(top: object, env: Readonly<Record<string, object>>): string {
  const changesOf = (fields: object, at: readonly string[]) =>
    Object.entries(fields).flatMap(([key, value]): Change[] =>
      Array.isArray(value) && value.length > 0
        ? value.map((item) => ({ path: [...at, key], item }))
        : [{ path: [...at, key], value }],
    );
  const named = Object.entries(env).flatMap(([name, own]) => [
    { path: ["env", name], value: {} },
    ...changesOf(own, ["env", name]),
  ]);
  return editedText({ file: "a.toml", text: "", config: {} }, [...changesOf({ ...HEAD, ...top }, []), ...named]) ?? "";
}

/** The top level, and the fields of `staging` and of `live`. */
const LAYOUTS: readonly (readonly [string, object, object, object])[] = [
  ["nothing", {}, {}, {}],
  ["migrations only in live", {}, {}, MIGRATIONS],
  ["migrations only in staging", {}, MIGRATIONS, {}],
  ["exports in staging, migrations in live", {}, EXPORTS, MIGRATIONS],
  ["inherited migrations and triggers", { ...MIGRATIONS, ...DAILY }, {}, {}],
  ["inherited exports and triggers", { ...EXPORTS, ...DAILY }, {}, {}],
  ["migrations that live replaces by exports", MIGRATIONS, {}, { migrations: [], ...EXPORTS }],
  ["exports that live replaces by migrations", EXPORTS, {}, { exports: {}, ...MIGRATIONS }],
];

describe.each(["jsonc", "toml"])("a wrangler.%s", (format) => {
  const create = (top: object, staging: object, live: object) =>
    createProject(format === "toml" ? tomlOf(top, { staging, live }) : { ...top, env: { staging, live } });

  test.each(LAYOUTS)("with %s: --env changes that environment and no other", async (_, top, staging, live) => {
    const project = await create(top, staging, live);
    const before = await deployments(project);
    expect(await project.init("--env", "staging")).toMatchObject({ status: EXIT.ok });
    const after = await deployments(project);
    expect({ ...after, staging: undefined }).toEqual({ ...before, staging: undefined });
    expect(undeclaredClasses(after.staging ?? {}, undefined)).toEqual([]);
    // The environment keeps what it had, inherited or not.
    const { exports, migrations, triggers } = before.staging as { exports: object; migrations: []; triggers: Config };
    expect(after.staging).toMatchObject({
      exports,
      migrations: expect.arrayContaining(migrations),
      triggers: { crons: expect.arrayContaining((triggers.crons ?? []) as string[]) },
    });
  });

  test.each(LAYOUTS)("with %s: all environments stay valid, and each can get Halo", async (_, top, staging, live) => {
    const project = await create(top, staging, live);
    for (const name of ENVIRONMENTS) {
      expect(await project.init("--env", name)).toMatchObject({ status: EXIT.ok });
      expect(undeclaredClasses((await deployments(project))[name] ?? {}, undefined)).toEqual([]);
    }
  });

  test.each([
    ["another entry file", {}, { main: "src/other.ts" }],
    ["another entry file and inherited fields", { ...MIGRATIONS, ...DAILY }, { main: "src/other.ts" }],
    ["an old compatibility date", EXPORTS, { compatibility_date: "2024-01-01" }],
    ["migrations", {}, MIGRATIONS],
  ])("keeps Halo of the top level from an environment with %s", async (_, top, live) => {
    const project = await create(top, {}, live);
    const before = await deployments(project);
    const { stdout } = await project.init();
    expect((await deployments(project)).live).toEqual(before.live);
    expect(stdout).toContain("run `npx halo-cache init --env staging`");
  });
});

test("the user learns that an environment no longer inherits migrations", async () => {
  const project = await createProject({ ...MIGRATIONS, env: { staging: {} } });
  expect((await project.init("--env", "staging")).stdout).toContain("staging has its own migrations now");
});

test.each([[[]], [["--beside"]]])("init %j names each environment that still lacks Halo", async (args) => {
  const project = await createProject({ env: { staging: {}, live: {}, jobs: { main: "src/jobs.ts" } } });
  const advised = async (name: string) => {
    const { stdout } = await project.init(...args, "--env", name);
    return Array.from(stdout.matchAll(/Before you deploy .*, run `npx halo-cache (.*)`/g), ([, command]) => command);
  };
  const command = ["init", ...args].join(" ");
  expect(await advised("staging")).toEqual([command, `${command} --env live`]);
  expect(await advised("")).toEqual([`${command} --env live`]);
  expect(await advised("live")).toEqual([]);
});

test("an environment that is already invalid does not stop the others", async () => {
  const project = await createProject({ env: { staging: {}, live: { ...MIGRATIONS, ...EXPORTS } } });
  expect(await project.init("--env", "staging")).toMatchObject({ status: EXIT.ok });
});

test.each([
  ["a variable of Halo's name", { kv_namespaces: [{ binding: "HALO_PLAN", id: "1" }] }, [], /HALO_PLAN/],
  ["the name of Halo's binding", { vars: { HALO: "taken" } }, ["--beside"], /refuse wrangler.jsonc: HALO assigned/],
  ["the same in an environment", { env: { live: { vars: { HALO: "" } } } }, ["--beside", "--env", "live"], /live: /],
])("nothing is written if Wrangler would refuse the result: %s", async (_, config, args, message) => {
  const refusal = await refusalOf(await createProject(config), "--http", ...args);
  expect(refusal).toMatch(message);
  expect(refusal).toMatch(/^halo-cache: nothing was changed, because Wrangler would refuse [^\n\\]+\n$/);
});

describe("a mistyped --env", () => {
  test.each([
    [{ env: { staging: {}, live: {} } }, ["--env", "stagng"], "expected staging or live"],
    [{ env: { staging: {} } }, ["--beside", "--env", "Staging"], "expected staging"],
    [{}, ["--env", "constructor"], "it has none"],
  ])("creates no environment in %j", async (config, args, message) => {
    expect(await refusalOf(await createProject(config), ...args)).toContain(message);
  });

  test("is refused by the other commands that read or change the configuration", async () => {
    const { file } = await createProject({});
    await expect(writeSettings({}, file, "live")).rejects.toThrow('no environment "live"');
    const access = { HALO_URL: "https://halo.invalid", HALO_TOKEN: "token" };
    for (const command of [
      ["doctor", "--offline"],
      ["recover", "--from", "enam"],
    ]) {
      const { stderr } = await halo([...command, "--config", file, "--env", "live"], undefined, access);
      expect(stderr).toContain('no environment "live"');
    }
  });
});

describe("--beside", () => {
  test("binds an environment to Halo's Worker of that environment, and prints the line for Vitest", async () => {
    const project = await createProject({ env: { staging: {}, live: {} } });
    const before = await deployments(project);
    const { stdout } = await project.init("--beside", "--env", "staging");
    const after = await deployments(project);
    const { name } = await readWithWrangler(project.at("halo/wrangler.jsonc"), "staging");
    expect(after).toEqual({
      ...before,
      staging: expect.objectContaining({ services: [expect.objectContaining({ service: name })] }),
    });
    expect(stdout).toContain('miniflare: { workers: [haloWorker({ environment: "staging" })] },');
  });

  test("does not give Halo the name of the user's Worker, which a deployment would replace", async () => {
    expect(await refusalOf(await createProject({}), "--beside", "--name", "app")).toContain("would replace yours");
  });

  test.each([
    ["halo/wrangler.jsonc", '{ "name": "game", "main": "../src/index.ts" }'],
    ["halo/index.ts", "export default {};"],
    ["halo/wrangler.toml", 'name = "game"\nmain = "../src/index.ts"\n'],
  ])("leaves another Worker in %s alone", async (name, text) => {
    expect(await refusalOf(await createProject({}, { [name]: text }), "--beside")).toContain("without Halo");
  });
});
