// A Preview gets only what its `previews` block has. `init` completes the block without changing the user's values, and
// `doctor` warns if a Preview would lack Halo's settings or reach production's Halo.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import path from "node:path";
import { buffer } from "node:stream/consumers";
import { promisify } from "node:util";
import { describe, expect, onTestFinished, test } from "vitest";
// Wrangler loads esbuild, which keeps the working directory of that moment for all later test files.
import "wrangler";
import type { Check } from "../../../cli/doctor/check.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { halo } from "../../support/cli.ts";
import { homeIn } from "../../support/home.ts";
import { createProject, type Project, refusalOf } from "./init-project.ts";

const TOML = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
const FREE = { HALO_PLAN: "free", HALO_REPLICAS: "1" };
const PAID = { HALO_PLAN: "paid", HALO_REPLICAS: "3" };
const EU = { HALO_JURISDICTION: "eu" };
const VERSION = { version_metadata: { binding: "CF_VERSION_METADATA" } };
const kv = (...names: string[]) => ({ kv_namespaces: names.map((binding) => ({ binding, id: `id-${binding}` })) });
const entry = (name: string) => ({ namespace: `kv.${name}`, read: "kv" });
const to = (service: string, binding = "HALO", entrypoint = "HaloEntrypoint") => ({ binding, service, entrypoint });

/** Returns the block that Wrangler uses for the environment. */
async function blockOf({ file }: Pick<Project, "file">, environment = "") {
  return (await readWithWrangler(file, environment)).previews as { vars?: Record<string, unknown> } | undefined;
}

async function init(project: Project, ...args: string[]): Promise<string> {
  const { status, stdout, stderr } = await project.init(...args);
  expect(status, stderr).toBe(0);
  return stdout;
}

async function extend(project: Project, fields: object, file = "wrangler.jsonc"): Promise<void> {
  await project.write(file, JSON.stringify({ ...JSON.parse(await project.read(file)), ...fields }, undefined, 2));
}

/** Returns the text and advice of each warning about Previews. */
async function warnings(project: Project, ...args: string[]): Promise<string[]> {
  const before = process.cwd();
  process.chdir(project.directory);
  const { stdout } = await halo(["doctor", "--offline", "--json", ...args]).finally(() => process.chdir(before));
  const { checks } = JSON.parse(stdout) as { checks: Check[] };
  expect(checks.find(({ name }) => name === "configuration")?.verdict).toBe("pass");
  const found = checks.filter(({ name, verdict }) => name === "previews" && verdict === "warn");
  return found.map(({ text, advice }) => `${text}: ${advice}`);
}

describe("Halo inside the Worker", () => {
  test.each([
    { name: "an empty block", config: { previews: {} }, own: {} },
    { name: "an empty table", config: `${TOML}[previews]\n`, own: {} },
    { name: "an empty inline table", config: `${TOML}previews = {}\n`, own: {} },
    { name: "dotted keys", config: `${TOML}previews.vars.A = "a"\n`, own: { A: "a" } },
    { name: "a table's own value", config: `${TOML}[previews.vars]\nHALO_REPLICAS = 1\n`, own: { HALO_REPLICAS: 1 } },
    { name: "a block's own values", config: { previews: { vars: { A: "a", ...FREE } } }, own: { A: "a", ...FREE } },
    { name: "Wrangler's placeholder", config: { previews: { vars: { HALO_PLAN: "<REPLACE_ME>" } } }, own: {} },
  ])("init adds what is missing to $name, once", async ({ config, own }) => {
    const project = await createProject(config);
    await init(project, "--plan", "paid", "--jurisdiction", "eu");
    expect((await blockOf(project))?.vars).toEqual({ ...PAID, ...EU, ...own });
    expect(await warnings(project)).toEqual([]);
    expect(await init(project)).toContain("nothing to change");
  });

  test("a block that is added later gets a warning, until init has run without --dry-run", async () => {
    const project = await createProject({});
    await init(project);
    expect(await blockOf(project)).toBeUndefined();
    expect(await warnings(project)).toEqual([]);
    await extend(project, { previews: {} });
    expect(await init(project, "--dry-run")).toMatch(/^\+.*HALO_PLAN/m);
    expect(await warnings(project)).toEqual([expect.stringMatching(/lack .*HALO_REPLICAS, HALO_PLAN: .* init /)]);
    await init(project);
    expect(await blockOf(project)).toEqual({ ...VERSION, vars: FREE });
    expect(await warnings(project)).toEqual([]);
  });

  test("init copies no secret, no incarnation and no variable of the application", async () => {
    const shared = { HALO_NAMESPACES: { sessions: { evict: false } }, HALO_SHARDS: 2, HALO_HOME: "weur:enam" };
    const secrets = { HALO_TOKEN: "t".repeat(40), HALO_SIGNING_KEY: "k".repeat(40) };
    const vars = { ...shared, ...secrets, HALO_INCARNATION: "2:enam", HALO_API_KEY: "a", OTHER: "b" };
    const project = await createProject({ vars, previews: {} });
    await init(project, "--http");
    expect(await blockOf(project)).toEqual({ ...VERSION, vars: { ...FREE, ...shared } });
  });

  test("a new value of the Worker leaves the block's value, and init says so", async () => {
    const project = await createProject({ previews: {} });
    await init(project, "--jurisdiction", "us");
    const stdout = await init(project, "--jurisdiction", "fedramp");
    expect(stdout.match(/Previews keep their own \w+/g)).toEqual(["Previews keep their own HALO_JURISDICTION"]);
    expect(await warnings(project)).toEqual([expect.stringContaining("HALO_JURISDICTION, fedramp")]);
  });

  test("init refuses settings that conflict with the block's, and doctor finds invalid ones", async () => {
    const project = await createProject({ previews: { vars: { HALO_HOME: "enam" } } });
    expect(await refusalOf(project, "--jurisdiction", "eu")).toMatch(/previews\.vars conflicts.*HALO_HOME/);
    await extend(project, { previews: { vars: { HALO_SHARDS: "many" } } });
    await init(project);
    expect(await warnings(project)).toEqual([expect.stringMatching(/does not run in Previews: HALO_SHARDS/)]);
  });

  const tables = (place: string, names: string[]) =>
    names.map((name) => `[[${place}]]\nbinding = "${name}"\nid = "id-${name}"\n`).join("");
  test.each([
    { name: "JSON", config: { ...kv("A", "B", "C"), previews: kv("B", "C") } },
    { name: "text", config: { ...kv("A", "B", "C"), vars: { HALO_KV: "{}" }, previews: kv("B", "C") }, isText: true },
    {
      name: "TOML",
      config: TOML + tables("kv_namespaces", ["A", "B", "C"]) + tables("previews.kv_namespaces", ["B", "C"]),
    },
  ])("HALO_KV as $name lists only the KV bindings of the block", async ({ config, isText }) => {
    const project = await createProject(config);
    await init(project, "--replace-kv", "A");
    expect((await blockOf(project))?.vars).toEqual(FREE);
    for (const name of ["B", "C"]) await init(project, "--replace-kv", name);
    const listed = (await blockOf(project))?.vars?.HALO_KV;
    expect(isText ? JSON.parse(listed as string) : listed).toEqual({ B: entry("b"), C: entry("c") });
    expect(await warnings(project)).toEqual([]);
  });

  test.each([
    { name: "JSON", config: { previews: {}, env: { live: { previews: {} } } } },
    { name: "TOML", config: `${TOML}[previews]\n[env.live.previews]\n` },
  ])("an environment's own block in $name gets only that environment's settings", async ({ config }) => {
    const project = await createProject(config);
    await init(project, "--env", "live", "--plan", "paid");
    expect([await blockOf(project), await blockOf(project, "live")]).toEqual([{}, { ...VERSION, vars: PAID }]);
  });

  test.each([
    { name: "JSON", config: { previews: { ...kv("A"), vars: { HALO_SHARDS: "1" } }, env: { live: {}, same: {} } } },
    {
      name: "TOML",
      config: `${TOML}[previews.vars]\nHALO_SHARDS = "1"\n${tables("previews.kv_namespaces", ["A"])}[env.live]\n[env.same]\n`,
    },
  ])("an environment that inherits the block in $name gets a copy if its settings differ", async ({ config }) => {
    const project = await createProject(config);
    await init(project, "--home", "enam");
    const top = await blockOf(project);
    expect(await init(project, "--env", "same", "--home", "enam")).not.toContain("its own previews");
    expect(await init(project, "--env", "live", "--plan", "paid", "--jurisdiction", "eu")).toContain(
      "its own previews",
    );
    expect(await blockOf(project, "live")).toEqual({
      ...kv("A"),
      ...VERSION,
      vars: { HALO_SHARDS: "1", ...PAID, ...EU },
    });
    expect(await blockOf(project)).toEqual(top);
    expect(await warnings(project, "--env", "live")).toEqual([]);
  });

  test("doctor warns if an environment inherits the settings of the top level's Previews", async () => {
    const project = await createProject({ previews: {}, env: { live: { vars: PAID } } });
    await init(project, "--plan", "free");
    expect(await warnings(project, "--env", "live")).toEqual([expect.stringMatching(/HALO_PLAN: .* --env live`/)]);
  });
});

describe("Halo beside the Worker", () => {
  const NONE = /no binding to Halo.*bind HALO in previews\.services to a separate environment of Halo/;
  const SHARED = /production's Halo, app-halo.* to a separate environment of Halo/;

  test("init binds the block to no Halo, and doctor judges its bindings", async () => {
    const project = await createProject({ previews: {} });
    expect(await init(project, "--beside")).toMatch(NONE);
    expect(await blockOf(project)).toEqual(VERSION);
    for (const [services, expected] of [
      [undefined, [NONE]],
      [[to("<REPLACE_ME>")], [NONE]],
      [[to("app-halo-preview", "OTHER")], [NONE]],
      [[{ binding: "HALO", service: "app-halo-preview" }], [NONE]],
      [[to("app-halo")], [SHARED]],
      [[to("app-halo-preview"), to("app-halo", "SESSIONS", "HaloKV")], [SHARED]],
      [[to("app-halo-preview")], []],
    ] as const) {
      await extend(project, { previews: { services } });
      expect(await warnings(project), JSON.stringify(services)).toEqual(
        expected.map((each) => expect.stringMatching(each)),
      );
    }
    await extend(project, { previews: undefined });
    expect(await warnings(project)).toEqual([]);
  });

  test.each(["app-halo", "app-halo-live"])("an environment's Previews must not bind to %s", async (service) => {
    const binding = `binding = "HALO"\nservice = "${service}"\nentrypoint = "HaloEntrypoint"\n`;
    const project = await createProject(`${TOML}[[env.live.previews.services]]\n${binding}`);
    for (const args of [[], ["--env", "live"]]) await init(project, "--beside", ...args);
    expect(await warnings(project)).toEqual([]);
    expect(await warnings(project, "--env", "live")).toEqual([expect.stringMatching(SHARED)]);
  });

  test("the Previews of the top level must not bind to the Halo of the environment production", async () => {
    const services = [to("app-halo-production")];
    const project = await createProject({});
    await init(project, "--beside");
    await extend(project, { previews: { services }, env: { production: { services } } });
    expect(await warnings(project)).toEqual([expect.stringMatching(SHARED)]);
  });

  test("a Preview may keep a KV binding that its Worker has replaced", async () => {
    const services = [to("app-halo-preview")];
    const project = await createProject({ ...kv("A"), previews: { services } });
    expect(await init(project, "--beside", "--replace-kv", "A")).toContain("calls of A fail");
    await extend(project, { previews: { services, ...kv("A") } });
    expect(await warnings(project)).toEqual([]);
  });

  test("the guide's steps give Previews a Halo of their own, and init completes a block of Halo's Worker", async () => {
    const project = await createProject({ previews: { services: [to("app-halo-preview")] } });
    await init(project, "--beside");
    const file = project.at("halo/wrangler.jsonc");
    await extend(project, { env: { preview: {} } }, "halo/wrangler.jsonc");
    expect((await halo(["init", "--config", file, "--env", "preview", "--plan", "paid"])).status).toBe(0);
    expect(await readWithWrangler(file, "preview")).toMatchObject({ name: "app-halo-preview", vars: PAID });
    await extend(project, { previews: {} }, "halo/wrangler.jsonc");
    await init(project);
    expect(await blockOf({ file })).toEqual({ vars: FREE });
    expect(await warnings(project)).toEqual([]);
  });
});

/** Starts an imitation of the API that `wrangler preview` calls. `deployments` gets the settings of each upload. */
async function startApi() {
  const deployments: Record<string, unknown>[] = [];
  const server = createServer(async (request, reply) => {
    const { method, url = "", headers } = request;
    const body = new Response(new Uint8Array(await buffer(request)), {
      headers: { "Content-Type": headers["content-type"] ?? "" },
    });
    if (method === "POST" && url.includes("/deployments"))
      deployments.push(JSON.parse(await new Response((await body.formData()).get("metadata")).text()));
    const success = !url.includes("/deployments/latest");
    const result = { id: "1", name: "branch", slug: "branch", urls: [], subdomain: { previews_enabled: true } };
    reply.writeHead(success ? 200 : 404, { "Content-Type": "application/json" });
    reply.end(JSON.stringify({ success, errors: success ? [] : [{ code: 10_222, message: "not found" }], result }));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  return { deployments, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/client/v4` };
}

test("`wrangler preview` uploads Halo's settings and classes, and nothing else of production", async () => {
  const project = await createProject(
    { ...kv("A"), vars: { PRODUCTION_ONLY: "a" }, previews: {} },
    { "src/index.ts": 'export * from "halo-cache/worker";\nexport default {};\n' },
  );
  await init(project, "--plan", "paid", "--jurisdiction", "eu", "--replace-kv", "A");
  // Replaces Halo's code with empty classes, because bundling it is slow and does not change the settings.
  await project.write(
    "src/index.ts",
    "export class HaloReplica {}\nexport class HaloDirectory {}\nexport default {};\n",
  );
  const api = await startApi();
  const env = {
    PATH: process.env.PATH,
    ...homeIn(project.directory),
    CI: "1",
    CLOUDFLARE_API_BASE_URL: api.url,
    CLOUDFLARE_API_TOKEN: "made-up",
    CLOUDFLARE_ACCOUNT_ID: "a".repeat(32),
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_HIDE_BANNER: "true",
  };
  const wrangler = path.join(projectRoot, "node_modules/wrangler/bin/wrangler.js");
  await promisify(execFile)(process.execPath, [wrangler, "preview", "--name", "branch"], {
    cwd: project.directory,
    env,
  });
  const variables = Object.entries({ ...PAID, ...EU }).map(([name, text]) => [name, { type: "plain_text", text }]);
  const version = { CF_VERSION_METADATA: { type: "version_metadata" } };
  expect(api.deployments.map((each) => each.env)).toEqual([{ ...Object.fromEntries(variables), ...version }]);
  expect(api.deployments[0]?.migrations).toMatchObject({
    steps: [{ new_sqlite_classes: ["HaloReplica", "HaloDirectory"] }],
  });
});
