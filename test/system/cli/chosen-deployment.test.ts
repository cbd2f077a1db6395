// A command acts only on the Worker that its user means: it writes no data to a deployment that is only the default, and
// does not guess the environment that Vite builds.

import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { unstable_readConfig } from "wrangler";
import { EXIT } from "../../../cli/exit.ts";
import { halo } from "../../support/cli.ts";
import { createProject } from "./init-project.ts";

const OBJECT = { type: "durable-object", storage: "sqlite" };
const kvOf = (service: string) => [{ binding: "S", service, entrypoint: "HaloKV", props: { namespace: "kv.s" } }];
const CONFIG = {
  exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT },
  services: kvOf("app"),
  env: { live: { services: kvOf("app-live") }, next: { services: kvOf("app-next") } },
};
const FILES = {
  "node_modules/wrangler/index.js": "module.exports = { ...globalThis.imitatedWrangler };",
  "bulk.json": '[{ "key": "a", "value": "1" }]',
};

/** Enters a project whose Wrangler is imitated. `run` also returns the Workers to which the command has connected. */
async function enter(files: Record<string, string> = {}, shell: Record<string, string> = {}) {
  const project = await createProject(CONFIG, { ...FILES, ...files });
  const [directory, variables] = [process.cwd(), process.env];
  process.chdir(project.directory);
  process.env = { HOME: project.directory, XDG_CONFIG_HOME: project.directory, ...shell };
  onTestFinished(() => {
    process.chdir(directory);
    process.env = variables;
    vi.unstubAllGlobals();
  });
  const reached: string[] = [];
  const getPlatformProxy = async ({ configPath }: { configPath: string }) => {
    const [{ binding, service, remote }] = JSON.parse(readFileSync(configPath, "utf8")).services;
    reached.push(remote ? service : `local ${service}`);
    // Refuses every call, so that the command ends at once.
    const fetch = async () => new Response("refused", { status: 403 });
    return { env: { [binding]: { fetch } }, dispose: async () => undefined };
  };
  vi.stubGlobal("imitatedWrangler", { unstable_readConfig, getPlatformProxy });
  const run = async (line: string, answers?: readonly string[]) => {
    const args = line.split(" ").map((word) => (word === '""' ? "" : word));
    return { ...(await halo(args, answers, process.env)), reached: reached.splice(0) };
  };
  return { project, run };
}

const refusal = (text: string) => ({ status: EXIT.usage, stderr: expect.stringContaining(text), reached: [] });
const NO_CHOICE = refusal("the deployed Worker app: pass --remote to do that, or --local");

describe.each([
  ...["set a 1", "del a", "purge --tag pages", "purge --all --yes", "import bulk.json -n kv.s"],
  ...["kv put S a 1", "kv delete S a", "kv backfill S", "kv backfill S --repair --yes", "kv repair S"],
  ...["kv reconcile S", "kv finish S --yes"],
])("`%s`", (line) => {
  test("fails without a terminal, and says what to pass", async () => {
    expect(await (await enter()).run(line)).toMatchObject(NO_CHOICE);
  });

  test("asks at a terminal, and connects only after a yes", async () => {
    const { run } = await enter();
    const stderr = expect.stringContaining("Change the data of the deployed Worker app?");
    expect(await run(line, [""])).toMatchObject({ status: EXIT.failed, stderr, reached: [] });
    expect(await run(line, ["y"])).toMatchObject({ stderr, reached: ["app"] });
  });

  test("needs no answer with --remote or --local", async () => {
    const { run } = await enter();
    expect((await run(`${line} --remote`)).reached).toEqual(["app"]);
    expect((await run(`${line} --local`)).reached).toEqual(["local app"]);
  });
});

test("neither an environment nor a configuration chooses the deployment", async () => {
  const { run } = await enter();
  expect(await run("set a 1 --env live")).toMatchObject(refusal("Worker app-live: pass --remote"));
  expect(await run("set a 1 --config wrangler.jsonc")).toMatchObject(NO_CHOICE);
});

test("HALO_URL in .env is no choice, because the command does not follow it", async () => {
  const { run } = await enter({ ".env": "HALO_URL=https://halo.test\nHALO_TOKEN=token\n" });
  expect(await run("del a")).toMatchObject(NO_CHOICE);
});

test.each([
  ["del a", { HALO_URL: "https://halo.test" }],
  ["del a --url https://halo.test", {}],
])("`%s` with %j needs no answer", async (line, shell) => {
  const { run } = await enter({}, { ...shell, HALO_TOKEN: "token" });
  const fetch = vi.fn(async () => new Response("refused", { status: 403 }));
  vi.stubGlobal("fetch", fetch);
  expect((await run(line)).reached).toEqual([]);
  expect(fetch).toHaveBeenCalledWith("https://halo.test/v1/kv/a", expect.objectContaining({ method: "DELETE" }));
});

test("in CI, a write fails at a terminal too", async () => {
  expect(await (await enter({}, { CI: "true" })).run("del a", ["y"])).toMatchObject(NO_CHOICE);
});

test.each(["get a", "scan", "export out.ndjson", "status", "pause", "kv get S a", "kv list S", "kv status"])(
  "`%s` uses the deployment without a question",
  async (line) => expect((await (await enter()).run(line)).reached).toEqual(["app"]),
);

describe("with CLOUDFLARE_ENV in a file of Vite's mode", () => {
  const LIVE = { ".env.production": "CLOUDFLARE_ENV=live\n" };
  const NEEDS_ENV = refusal(".env.production sets CLOUDFLARE_ENV for Vite, but not for this command: pass --env live");

  test.each([
    ...["status", "set a 1 --remote", "kv list S", "kv status", "recover --from enam", "doctor", "doctor --offline"],
    ...["token new a --scope read --list tokens.json", "init --yes"],
  ])("`%s` needs --env", async (line) => {
    const { project, run } = await enter(LIVE);
    const before = project.snapshot();
    expect(await run(line)).toMatchObject({ ...NEEDS_ENV, stdout: "" });
    expect(project.snapshot()).toEqual(before);
  });

  test.each<[string, Record<string, string>, string]>([
    ["a local file", { ".env.production.local": "CLOUDFLARE_ENV=live\n" }, ".env.production.local sets"],
    ["another value in .env", { ...LIVE, ".env": "CLOUDFLARE_ENV=test\n" }, "pass --env live"],
    ["a reference", { ".env": "STAGE=live\n", ".env.production": "CLOUDFLARE_ENV=$STAGE\n" }, "pass --env live"],
    ["the top level", { ".env": "CLOUDFLARE_ENV=live\n", ".env.production": "CLOUDFLARE_ENV=\n" }, 'pass --env ""'],
  ])("the error names what Vite selects: %s", async (_name, files, text) => {
    expect(await (await enter(files)).run("status")).toMatchObject(refusal(text));
  });

  test("the files beside the configuration in --config count", async () => {
    const { project, run } = await enter({ "site/.env.production": LIVE[".env.production"] });
    writeFileSync("site/wrangler.jsonc", await project.read("wrangler.jsonc"));
    expect(await run("status --config site/wrangler.jsonc")).toMatchObject(NEEDS_ENV);
  });

  test.each<[string, Record<string, string>, Record<string, string>, string]>([
    ["status --env live", LIVE, {}, "app-live"],
    ['status --env ""', LIVE, {}, "app"],
    ['doctor --env ""', LIVE, {}, "app"],
    ["status", LIVE, { CLOUDFLARE_ENV: "next" }, "app-next"],
    ["status --local", LIVE, {}, "local app"],
    ["status", { ".env.production": "SECRET=1\nCLOUDFLARE_ENV=\n" }, {}, "app"],
    ["status", { ".env.development": "CLOUDFLARE_ENV=live\n" }, {}, "app"],
  ])("`%s` with the files %j and the shell %j reaches %s", async (line, files, shell, worker) => {
    expect((await (await enter(files, shell)).run(line)).reached).toEqual([worker]);
  });

  test("--local needs --env if the file of `vite dev` has the variable", async () => {
    const { run } = await enter({ ".env.development": "CLOUDFLARE_ENV=live\n" });
    expect(await run("status --local")).toMatchObject(refusal(".env.development sets CLOUDFLARE_ENV"));
  });

  test("`init` suggests only commands that name their environment", async () => {
    const { run } = await enter(LIVE);
    const { stdout } = await run("init --yes --env live");
    expect(stdout).toContain('run `npx halo-cache init --env ""`');
    expect(stdout).toContain("npx halo-cache console --env live   #");
    expect((await run('init --yes --env ""')).stdout).toContain('npx halo-cache console --env ""   #');
  });

  test("a cluster in HALO_URL needs no --env", async () => {
    const { run } = await enter(LIVE, { HALO_URL: "https://halo.test", HALO_TOKEN: "token" });
    vi.stubGlobal("fetch", async () => Response.json({ count: 7 }));
    expect((await run("count")).stdout).toBe("7\n");
  });
});
