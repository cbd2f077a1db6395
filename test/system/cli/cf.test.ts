// The commands in a project of `cf`, with an imitation of its loader. `npm run test:frameworks` runs the real one.
//
// Invariant: no command edits cloudflare.config.ts, and none edits or reads the Wrangler file that it has replaced.

import { readFileSync } from "node:fs";
import { PassThrough } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import { unstable_readConfig } from "wrangler";
import { cfRestartCommand } from "../../../cli/init/cf.ts";
import { EXPORT_LINE } from "../../../cli/init/entry-lines.ts";
import { recover } from "../../../cli/recover.ts";
import { Output } from "../../../cli/terminal/output.ts";
import { writeSettings } from "../../../cli/transfer/settings.ts";
import { halo } from "../../support/cli.ts";
import { readPage } from "../../support/procedure.ts";
import { createProject, HEAD } from "./init-project.ts";

const CF = "cloudflare.config.ts";
const OBJECT = { type: "durable-object", storage: "sqlite" };
const INSIDE = { exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT } };
const TOOLS = {
  "node_modules/wrangler/index.js": "module.exports = { ...globalThis.imitatedWrangler };",
  "node_modules/cf/package.json": "{}",
  "node_modules/@cloudflare/config/dist/index.mjs": `
    export const loadAndParseConfig = (file, { mode }) => ({ result: { success: true, data: imitatedWorker(mode) } });
    export const convertToWranglerConfig = (data) => data;`,
};

/** Enters a project after `cf migrate`. `worker` returns Wrangler's fields for a mode. */
async function migrated(worker: (mode?: string) => object, files = {}) {
  const all = { [CF]: 'export { default } from "./shop.ts";', ...TOOLS, ...files };
  const project = await createProject({ ...INSIDE, name: "obsolete" }, all);
  const reached: string[] = [];
  const getPlatformProxy = async ({ configPath }: { configPath: string }) => {
    const [{ binding, service }] = JSON.parse(readFileSync(configPath, "utf8")).services;
    reached.push(service);
    const fetch = async () => Response.json({ count: 7 });
    return { env: { [binding]: { fetch, put: async () => undefined } }, dispose: async () => undefined };
  };
  vi.stubGlobal("imitatedWrangler", { unstable_readConfig, getPlatformProxy });
  vi.stubGlobal("imitatedWorker", (mode?: string) => ({ ...HEAD, name: "shop", ...worker(mode) }));
  const texts = () => Promise.all([CF, "wrangler.jsonc"].map(project.read));
  const [before, directory] = [await texts(), process.cwd()];
  process.chdir(project.directory);
  onTestFinished(async () => {
    process.chdir(directory);
    vi.unstubAllGlobals();
    expect(await texts()).toEqual(before);
  });
  return { ...project, reached };
}

function incomplete(): never {
  throw new Error("Migration incomplete.");
}

async function declaration(...args: readonly string[]): Promise<string[]> {
  return JSON.parse((await halo(["init", "--json", ...args])).stdout).declaration;
}

test("init prints the lines of the install page", async () => {
  await migrated(() => ({}));
  const lines = (await declaration()).filter((line) => !line.startsWith("//"));
  expect(lines).toContain('  HaloReplica: exports.durableObject({ storage: "sqlite" }),');
  for (const line of lines) expect(readPage("docs/use/install.md")).toContain(line);
});

test("cf has no field for immediate updates, so only a Worker beside it gets one", async () => {
  const project = await migrated(() => ({}));
  expect((await declaration()).join()).not.toContain("immediate");
  for (const args of [["init"], ["doctor", "--offline"]])
    expect((await halo(args)).stdout).toContain("old settings for up to five minutes");
  await halo(["init", "--beside"]);
  expect(await project.read("halo/wrangler.jsonc")).toContain('"code_update_strategy": { "mode": "immediate" }');
});

test.each([
  ["1.1.0", false],
  ["1.2.0", true],
  ["1.10.0", true],
])("the advice for cf %s has the flag that restarts the objects: %s", async (version, hasFlag) => {
  const project = await migrated(() => ({}), { "node_modules/cf/package.json": JSON.stringify({ version }) });
  const flag = " --durable-objects-code-update-mode immediate";
  expect((await halo(["init"])).stdout.includes(`cf deploy${flag}`)).toBe(hasFlag);
  expect(cfRestartCommand(project.at(CF), "live")).toBe(`npx cf deploy --mode live${hasFlag ? flag : ""}`);
});

test("a mode without Halo gets the choices of the default mode", async () => {
  const vars = { HALO_REPLICAS: "3", HALO_JURISDICTION: "eu" };
  await migrated((mode) => (mode === "staging" ? { name: "shop-staging" } : { ...INSIDE, vars }));
  expect(await declaration("--env", "staging")).toContain('  HALO_JURISDICTION: bindings.text("eu"),');
});

test.each([
  [["--beside"], 'HALO: bindings.worker({ worker: "shop-halo", exportName: "HaloEntrypoint" })'],
  [["--replace-kv", "S"], 'HALO_KV: bindings.json({"S":{"namespace":"kv.s","read":"kv"}})'],
  [[], "compatibilityFlags: ["],
  [[], "CF_VERSION_METADATA: bindings.versionMetadata()"],
  [["--beside"], "CF_VERSION_METADATA: bindings.versionMetadata()"],
])("init %j prints its changes in the syntax of cf", async (args, line) => {
  await migrated(() => ({ compatibility_date: "2025-10-01", kv_namespaces: [{ binding: "S", id: "1" }] }));
  expect((await declaration(...args)).join()).toContain(line);
});

test("with Vite, init --beside starts Halo's Worker in Vite's dev registry", async () => {
  await migrated(() => ({}), { "node_modules/@cloudflare/vite-plugin/package.json": "{}" });
  const { stdout } = await halo(["init", "--beside"]);
  expect(stdout).toMatch(/WRANGLER_REGISTRY_PATH=".+" npx wrangler dev -c halo.wrangler\.jsonc\n +npx cf dev/);
});

test("init does not resize the cluster of an incomplete migration, and names the missing classes", async () => {
  await migrated(incomplete, { [CF]: 'worker: { env: { HALO_REPLICAS: bindings.text("3") } }' });
  const { stdout, stderr } = await halo(["init"]);
  expect([stdout, stderr]).toEqual(["", expect.stringMatching(/Migration incomplete.*HaloReplica: exports/)]);
});

test("init leaves the Worker beside an unreadable file as it is, because it cannot check the mode", async () => {
  const project = await migrated(() => ({}));
  await halo(["init", "--beside"]);
  const before = project.snapshot();
  vi.stubGlobal("imitatedWorker", incomplete);
  expect((await halo(["init", "--env", "typo"])).stderr).toContain("Migration incomplete");
  expect(project.snapshot()).toEqual(before);
});

test.each([["init"], ["doctor"], ["count"], ["kv", "status"]])("%s refuses the obsolete file", async (...args) => {
  await migrated(() => INSIDE);
  expect((await halo([...args, "--config", "wrangler.jsonc"])).stderr).toContain("wrangler.jsonc is obsolete");
});

test("a file that only selects an account leaves the Wrangler file in use", async () => {
  const { reached } = await migrated(incomplete, {
    [CF]: 'import { env } from "node:process"; export default { accountId: env.A }; // for the Worker',
  });
  await halo(["count"]);
  expect(reached).toEqual(["obsolete"]);
});

test("a later loader, which returns the configuration itself, works too", async () => {
  const name = "node_modules/@cloudflare/config/dist/index.mjs";
  const later = TOOLS[name].replace(/result: \{.*?\}/, "config: imitatedWorker(mode)");
  const { reached } = await migrated(() => INSIDE, { [name]: later });
  await halo(["count"]);
  expect(reached).toEqual(["shop"]);
});

test("init evaluates the file with the variables of .env", async () => {
  onTestFinished(() => void delete process.env.NAME_OF_THE_WORKER);
  await migrated(() => ({ name: process.env.NAME_OF_THE_WORKER }), { ".env": "NAME_OF_THE_WORKER=blog" });
  expect((await declaration("--beside")).join()).toContain("blog-halo");
});

test("the variables of .env.<mode> override those of .env, although the search for the project comes first", async () => {
  onTestFinished(() => void delete process.env.NAME_OF_THE_WORKER);
  const files = { ".env": "NAME_OF_THE_WORKER=production", ".env.staging": "NAME_OF_THE_WORKER=staging" };
  const { reached } = await migrated(
    (mode) => ({ ...INSIDE, name: process.env.NAME_OF_THE_WORKER, vars: { mode } }),
    files,
  );
  await halo(["count", "--env", "staging"]);
  expect(reached).toEqual(["staging"]);
});

test("token new suggests no Wrangler command, which would read the obsolete file", async () => {
  await migrated(() => INSIDE);
  const { stderr } = await halo(["token", "new", "a", "--scope", "read", "--list", "tokens.json"]);
  expect(stderr).toContain("store its content as the secret HALO_TOKENS");
});

test("token new does not run the configuration, whose output would follow the token", async () => {
  const worker = vi.fn(() => INSIDE);
  await migrated(worker, { "halo/wrangler.jsonc": "{}" });
  const { stdout } = await halo(["token", "new", "a", "--scope", "read", "--list", "tokens.json"]);
  expect(stdout).toMatch(/^halo_\S+\n$/);
  expect(worker).not.toHaveBeenCalled();
});

test("commands reach the Worker of the mode, and a mistyped mode reaches none", async () => {
  const services = [{ binding: "S", service: "sessions", entrypoint: "HaloKV" }];
  const { reached } = await migrated((mode) => ({ ...INSIDE, services, name: mode === "staging" ? mode : "shop" }));
  for (const line of ["count", "count --env staging", "count --env stagin", "kv put S a 1 --remote"])
    await halo(line.split(" "));
  expect(reached).toEqual(["shop", "staging", "sessions"]);
});

test("with Vite, the default modes are those of its build and its server", async () => {
  const vite = { "node_modules/@cloudflare/vite-plugin/package.json": "{}" };
  const { reached } = await migrated((name) => ({ ...INSIDE, name }), vite);
  for (const where of ["--remote", "--local"]) await halo(["count", where]);
  expect(reached).toEqual(["production", "development"]);
});

test("a file that cannot be read is reported, and the documented file reaches the Worker by its name", async () => {
  const byName = /halo\.json`:\s+```json\n(.*?)```/s.exec(readPage("docs/reference/cli.md"))?.[1];
  const { reached } = await migrated(incomplete, { "halo.json": byName });
  expect((await halo(["count"])).stderr).toContain("Migration incomplete");
  await halo(["count", "--config", "halo.json"]);
  expect(reached).toEqual(["shop"]);
});

test("doctor names a helper that the file has not imported", async () => {
  await migrated(() => {
    throw new ReferenceError("exports is not defined in ES module scope");
  });
  expect((await halo(["doctor", "--offline"])).stdout).toContain('import `exports` from "cf/config"');
});

test("doctor finds the classes that only the obsolete file declares", async () => {
  await migrated(() => ({}), { "src/index.ts": EXPORT_LINE });
  const { stdout } = await halo(["doctor", "--offline"]);
  expect(stdout).toMatch(/✗ classes +cloudflare\.config\.ts.*\n.*durableObject.*\n✓ entry/);
});

test("import --settings prints the settings that differ", async () => {
  await migrated(() => INSIDE);
  const settings = { HALO_DEFAULT_CONSISTENCY: "eventual" };
  await expect(writeSettings(settings, "wrangler.jsonc")).rejects.toThrow("is obsolete");
  await expect(writeSettings(settings, CF)).rejects.toThrow('HALO_DEFAULT_CONSISTENCY: bindings.text("eventual")');
});

test("recover prints the variables, and leaves the deployment to cf", async () => {
  await migrated(() => INSIDE);
  const stream = new PassThrough() as never;
  const standbys = [{ shard: 0, index: 7, writtenAt: 0, keys: 1 }];
  const view = { recordedAt: 0, incarnation: 1, homeSetting: "weur:enam", standbys };
  const session = {
    out: new Output({ stdout: stream, stderr: stream, isJson: true }),
    surroundings: { environment: {}, stderr: stream },
    target: async () => ({ url: "https://halo.internal", worker: { name: "shop" } }),
    admin: async () => ({ read: async () => ({ ...view, slotsAtRisk: [], silent: [], abandoned: [] }) }),
    confirm: async () => undefined,
  };
  await expect(recover(session as never, { from: "enam" })).rejects.toThrow(/text\("2:enam"\).*npx cf deploy/);
  const out = new Output({ stdout: stream, stderr: stream, isJson: false });
  const line = vi.spyOn(out, "line");
  await recover({ ...session, out, target: async () => ({ url: "http://localhost", binding: {} }) } as never, {
    from: "enam",
  });
  expect(line).toHaveBeenLastCalledWith(expect.stringContaining('bindings.text("2:enam")'));
});

test("init and doctor name cf's field for assets that would answer before Halo", async () => {
  const assets = { not_found_handling: "single-page-application", run_worker_first: ["/api/*"] };
  await migrated(() => ({ ...INSIDE, assets }), { "src/index.ts": 'createHandler({ basePath: "/cache" });' });
  for (const args of [["init"], ["doctor", "--offline"]])
    expect((await halo(args)).stdout).toContain(`set assets: { runWorkerFirst: ["/api/*","/cache/*"] }, in ${CF}`);
});
