// What `init` prints is true for the project at hand, and the commands that it recommends work there.

import { readFile, writeFile } from "node:fs/promises";
import path from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { haloWorkerOf } from "../../../cli/wrangler/halo-project.ts";
import { halo } from "../../support/cli.ts";
import { createProject, refusalOf } from "./init-project.ts";

const withKV = (binding: string, config: object = {}) => ({ kv_namespaces: [{ binding, id: "1" }], ...config });
const REPLACE = ["--replace-kv", "SESSIONS"];
const PAGES = { main: undefined, pages_build_output_dir: "public" };

describe("--replace-kv", () => {
  test("warns of the rollback and of previews", async () => {
    const { stdout } = await (await createProject(withKV("SESSIONS"))).init(...REPLACE);
    expect(stdout).toContain("cannot be rolled back");
    expect(stdout).toMatch(/A Preview.*production KV namespace/);
    expect(stdout).toContain("It replaces failed replicas, and keeps voters in different data centres");
  });

  test("with --beside adds no objects to the application, which can still be rolled back", async () => {
    const { stdout } = await (await createProject(withKV("SESSIONS"))).init(...REPLACE, "--beside");
    expect(stdout).toMatch(/Worker app-halo by name\. A Preview.*production data.*rename app-halo/);
    expect(stdout).not.toContain("rolled back");
  });

  test.each(["KV", "MY_KV", "KV_STORE"])("does not repeat KV in the new name of %s", async (name) => {
    const project = await createProject(withKV(name));
    await project.init("--replace-kv", name, "--beside");
    expect(JSON.parse(await project.read("wrangler.jsonc"))).toMatchObject({
      kv_namespaces: [{ binding: `${name}_SOURCE` }],
      services: [{ binding: "HALO" }, { binding: name, props: { kv: `${name}_SOURCE` } }],
    });
  });

  test("names the Vitest configurations that keep the binding on KV", async () => {
    const project = await createProject(withKV("SESSIONS"), {
      "vitest.config.mts": 'cloudflareTest({ miniflare: { kvNamespaces: ["OTHER", "SESSIONS"] } });',
      "test/vitest.e2e.config.js": "cloudflareTest({ miniflare: { kvNamespaces: { SESSIONS: 'id' } } });",
      "vite.config.ts": 'cloudflareTest({ miniflare: { kvNamespaces: ["SESSIONS_KV"] } }); // not SESSIONS',
    });
    const { stdout } = await project.init(...REPLACE);
    expect(stdout.match(/[\w.]+(?= defines SESSIONS .*stay on KV)/g)).toEqual([
      "vitest.config.mts",
      "vitest.e2e.config.js",
    ]);
  });
});

describe("--beside is recommended", () => {
  test.each([
    ["a flag against Halo", { compatibility_flags: ["disable_ctx_exports"] }],
    ["a Pages project", PAGES],
  ])("for %s, with the options that make it succeed", async (_what, config) => {
    const project = await createProject(withKV("SESSIONS", config));
    const command = /`npx halo-cache init (--beside [^`]*)`/.exec(await refusalOf(project, ...REPLACE))?.[1] ?? "";
    expect(command).toBe("--beside --replace-kv SESSIONS");
    expect((await project.init(...command.split(" "))).status).toBe(0);
  });

  test.each([
    ["a date without RPC", { compatibility_date: "2023-05-18" }, '"compatibility_date": "202'],
    ["a generated entry with such a date", { main: "dist/a.js", compatibility_date: "2023-05-18" }, '"2024-04-03"'],
    ["a flag against RPC", { compatibility_flags: ["no_rpc", "nodejs_compat"] }, '["nodejs_compat"]'],
  ])("not for %s, where it fails too", async (_what, config, line) => {
    const project = await createProject(withKV("SESSIONS", config));
    for (const args of [[], REPLACE, ["--beside"]]) {
      const message = await refusalOf(project, ...args);
      expect(message).toContain(line);
      expect(message).not.toContain("--beside");
    }
  });
});

describe("--beside after Halo was installed inside the Worker", () => {
  const CLASSES = ["HaloReplica", "HaloDirectory"];
  const CREATED = { tag: "halo-1", new_sqlite_classes: CLASSES };
  const exported = (fields: object) => ({
    exports: Object.fromEntries(CLASSES.map((name) => [name, { type: "durable-object", ...fields }])),
  });

  test("changes nothing, says what to undo, and warns of the loss of data", async () => {
    const project = await createProject({});
    await project.init();
    expect(await refusalOf(project, "--beside")).toMatch(
      /undo .*cron trigger.*Keep the HALO_ .*HALO_KV.*deletes their data.*halo-cache export/s,
    );
  });

  test.each([
    ["classes in exports", exported({ storage: "sqlite" }), []],
    ["inherited classes", { migrations: [CREATED], env: { live: {} } }, ["--env", "live"]],
    ["one remaining class", { migrations: [CREATED, { tag: "2", deleted_classes: ["HaloReplica"] }] }, []],
  ])("is refused for %s", async (_what, config, args) => {
    expect(await refusalOf(await createProject(config), "--beside", ...args)).toContain("already declares");
  });

  test("is not offered as the remedy for a flag", async () => {
    const project = await createProject({ migrations: [CREATED], compatibility_flags: ["disable_ctx_exports"] });
    expect(await refusalOf(project)).not.toContain("--beside");
  });

  test.each([
    ["a migration has deleted the classes", { migrations: [CREATED, { tag: "2", deleted_classes: CLASSES }] }],
    ["exports has deleted them", exported({ state: "deleted" })],
    ["only another environment has them", { env: { live: { migrations: [CREATED] } } }],
  ])("works if %s, and commands then reach the new Worker", async (_what, config) => {
    const project = await createProject(config);
    expect((await project.init("--beside")).status).toBe(0);
    expect(haloWorkerOf(await readWithWrangler(project.file, ""))).toBe("app-halo");
  });
});

describe("init without --beside adds no second Halo", () => {
  test.each([[[]], [["--plan", "paid"]], [["--env", "live"]], [REPLACE]])("after --beside, with %j", async (args) => {
    const filesAfter = async (...more: readonly string[]) => {
      const project = await createProject(withKV("SESSIONS", { env: { live: {} } }));
      await project.init("--beside");
      expect((await project.init(...args, ...more)).status).toBe(0);
      return [await project.read("wrangler.jsonc"), await project.read("halo/wrangler.jsonc")];
    };
    expect(await filesAfter()).toEqual(await filesAfter("--beside"));
  });

  test.each(["HaloEntrypoint", "HaloKV"])("to a Worker that binds to the %s of another", async (entrypoint) => {
    const services = [{ binding: "CACHE", service: "shared", entrypoint }];
    const project = await createProject(withKV("SESSIONS", { services }));
    expect(await refusalOf(project)).toMatch(/Halo in the Worker shared.*--config/);
    expect(await refusalOf(project, ...REPLACE)).toMatch(/Halo in the Worker shared.*migrate-from-kv/);
  });

  test("to an environment that binds to another Worker than the one beside it", async () => {
    const services = [{ binding: "CACHE", service: "shared", entrypoint: "HaloEntrypoint" }];
    const project = await createProject({ env: { live: { services } } });
    await project.init("--beside");
    expect(await refusalOf(project, "--env", "live")).toContain("Halo in the Worker shared");
  });
});

async function adviceOfTokenNew(directory: string, ...flags: string[]): Promise<string> {
  const before = process.cwd();
  process.chdir(directory);
  onTestFinished(() => process.chdir(before));
  return (await halo(["token", "new", "a", "--scope", "read", "--list", "tokens.json", ...flags])).stderr;
}

test.each([
  [["--beside"], {}, /secret put HALO_TOKENS -c halo.wrangler\.jsonc < tokens\.json/],
  [
    [],
    { "halo/wrangler.jsonc": '{ "main": "other.ts" }', "halo/other.ts": "" },
    /secret put HALO_TOKENS < tokens\.json/,
  ],
])("after init with %j, token new advises setting the secret of Halo's Worker", async (args, files, command) => {
  const project = await createProject({}, files);
  await project.init(...args);
  expect(await adviceOfTokenNew(project.directory)).toMatch(command);
});

test("token new advises the secret of the given environment", async () => {
  const project = await createProject({ env: { staging: {} } });
  await project.init("--beside", "--env", "staging");
  expect(await adviceOfTokenNew(project.directory, "--env", "staging")).toMatch(/jsonc --env staging < tokens\.json/);
});

test("token new advises no command for an environment that the project lacks", async () => {
  const project = await createProject({});
  await project.init();
  expect(await adviceOfTokenNew(project.directory, "--env", "stagin")).toContain(
    "runs Halo in the environment stagin.",
  );
});

test.each([
  ["2020-01-31T00:00:00Z", /is not in the future/],
  ["2999-01-31T00:00:00Z", /Add this entry/],
])("token new --expires %s prints %s", async (time, expected) => {
  expect((await halo(["token", "new", "a", "--scope", "read", "--expires", time])).stderr).toMatch(expected);
});

test("init --beside warns of each setting of the application that Halo's Worker lacks", async () => {
  const vars = { HALO_NAMESPACES: { sessions: { eviction: "never" } }, HALO_HOME: "weur", HALO_TOKENS: "[]" };
  const project = await createProject({ vars: { ...vars, HALO_URL: "https://halo.test", HALO_TOKEN: "of a client" } });
  const { stdout } = await project.init("--beside", "--home", "weur");
  expect(stdout.match(/(?<=Warning: )HALO_\w+/g)).toEqual(["HALO_TOKENS", "HALO_NAMESPACES"]);
  expect(stdout).toMatch(/HALO_NAMESPACES in .*Move it to `vars` in \S*halo.wrangler\.jsonc/);
  expect(stdout).toMatch(/HALO_TOKENS in .*Make it a secret/);
});

test("init --beside does not advise moving a setting that would select another cluster or home", async () => {
  const project = await createProject({ vars: { HALO_CLUSTER: "old", HALO_HOME: "enam" } });
  const { stdout } = await project.init("--beside", "--home", "weur");
  for (const name of ["HALO_CLUSTER", "HALO_HOME"]) expect(stdout).toMatch(new RegExp(`${name} in .*Remove it`));
});

test("init --beside says how to keep Halo's data in the application's jurisdiction", async () => {
  const project = await createProject({ vars: { HALO_JURISDICTION: "eu" } });
  // The second run finds Halo's Worker, which still has no jurisdiction.
  for (const { stdout } of [await project.init("--beside"), await project.init("--beside")]) {
    expect(stdout).toMatch(/HALO_JURISDICTION in .*`init --beside --jurisdiction <name>` before .*empty cluster/);
    expect(stdout).not.toContain("Remove it");
  }
  expect((await project.init("--beside", "--jurisdiction", "eu")).stdout).not.toContain("Warning: HALO_");
});

test("init --beside names the option for a cluster's name, and none for an incarnation or an empty value", async () => {
  const vars = { HALO_CLUSTER: "old", HALO_INCARNATION: "2:eeur", HALO_JURISDICTION: "" };
  const { stdout } = await (await createProject({ vars })).init("--beside");
  expect(stdout).toMatch(/HALO_CLUSTER in .*`init --beside --cluster <name>` before .*empty cluster/);
  expect(stdout).toMatch(/HALO_INCARNATION in .*Remove it, because only `recover` sets it/);
  expect(stdout).toMatch(/HALO_JURISDICTION in .*Remove it/);
});

test("init --beside advises merging namespaces that differ between the two Workers", async () => {
  const project = await createProject({ vars: { HALO_NAMESPACES: { sessions: { evict: false } } } });
  await project.init("--beside");
  const file = path.join(project.directory, "halo/wrangler.jsonc");
  const own = '"vars": { "HALO_NAMESPACES": { "pages": { "ttlMs": 60000 } },';
  await writeFile(file, (await readFile(file, "utf8")).replace('"vars": {', own));
  const { stdout } = await project.init("--beside");
  expect(stdout).toMatch(/HALO_NAMESPACES in .*Merge it into the value in \S*halo.wrangler\.jsonc/);
  expect(stdout).not.toContain("Remove it");
});

test("token new does not advise a secret for a Worker that binds to another's Halo", async () => {
  const project = await createProject({
    services: [{ binding: "HALO", service: "halo", entrypoint: "HaloEntrypoint" }],
  });
  expect(await adviceOfTokenNew(project.directory)).toContain("HALO_TOKENS of the Worker that runs Halo");
});

describe("init without --beside configures the Worker itself", () => {
  const boundTo = (service: string) => ({ services: [{ binding: "HALO", service, entrypoint: "HaloEntrypoint" }] });
  const INSIDE = { migrations: [{ tag: "halo-1", new_sqlite_classes: ["HaloReplica", "HaloDirectory"] }] };
  const ENTRY = 'export * from "halo-cache/worker";\nexport { default } from "halo-cache/worker";\n';
  const folderWith = (code: string) => ({ "halo/wrangler.jsonc": '{ "main": "index.ts" }', "halo/index.ts": code });

  test.each([
    ["it already contains Halo", { ...INSIDE, ...boundTo("shared") }, folderWith(ENTRY)],
    ["it binds to itself", boundTo("app"), {}],
    ["the folder halo has another Worker", {}, folderWith("export default {};")],
  ])("if %s", async (_what, config, files) => {
    const project = await createProject(config, files);
    await project.init();
    expect(await project.read("wrangler.jsonc")).toContain("HALO_REPLICAS");
  });
});

describe("for development, --beside advises", () => {
  const INSTALLED = { "node_modules/@cloudflare/vite-plugin/package.json": "{}" };
  const DEPENDENT = '{ "dependencies": { "@cloudflare/vite-plugin": "1" } }';
  const ASTRO_ADAPTER = "node_modules/@astrojs/cloudflare/package.json";
  const [PLUGIN, TERMINAL] = ["auxiliaryWorkers", "second terminal"];

  test.each([
    [PLUGIN, "Astro", { ...INSTALLED, "astro.config.mjs": "" }],
    [PLUGIN, "Astro under pnpm", { [ASTRO_ADAPTER]: DEPENDENT, "astro.config.mjs": "" }],
    [PLUGIN, "a project that lists the plugin", { ...INSTALLED, "vite.config.ts": "", "package.json": DEPENDENT }],
    [PLUGIN, "a workspace that imports it", { ...INSTALLED, "vite.config.ts": 'import "@cloudflare/vite-plugin";' }],
    [TERMINAL, "SvelteKit, whose adapter installs it", { ...INSTALLED, "vite.config.ts": "", "package.json": "{}" }],
    [TERMINAL, "SvelteKit under pnpm", { "vite.config.ts": "" }],
    [TERMINAL, "an Astro from before the plugin", { [ASTRO_ADAPTER]: "{}", "astro.config.mjs": "" }],
    [TERMINAL, "Nuxt", { "nuxt.config.ts": "" }],
    [TERMINAL, "Next.js", { "next.config.ts": "" }],
  ])("%s for %s", async (advice, _what, files) => {
    const { stdout } = await (await createProject({}, files)).init("--beside");
    expect([PLUGIN, TERMINAL].filter((each) => stdout.includes(each))).toEqual([advice]);
  });
});

describe("in a project of pnpm", () => {
  const LOCK = { "pnpm-lock.yaml": "" };

  test.each([
    ["the next steps", {}, ["init"]],
    ["the next steps in JSON", {}, ["init", "--json"]],
    ["the next steps of --beside", {}, ["init", "--beside"]],
    ["the notes", withKV("SESSIONS"), ["init", ...REPLACE]],
    ["a refusal", PAGES, ["init"]],
    ["the advice of doctor", {}, ["doctor", "--offline"]],
    ["the advice of doctor in JSON", {}, ["doctor", "--offline", "--json"]],
  ])("pnpm runs the commands in %s", async (_what, config, args) => {
    const { file } = await createProject(config, LOCK);
    const { stdout, stderr } = await halo([...args, "--config", file]);
    expect(stdout + stderr).toContain("pnpm exec halo-cache ");
    expect(stdout + stderr).not.toMatch(/\bnp[mx] /);
  });
});

test("a Pages project gets `wrangler pages dev`, which has no --env", async () => {
  const project = await createProject({ ...PAGES, env: { preview: {} } });
  const { stdout } = await project.init("--beside", "--env", "preview");
  expect(stdout.match(/wrangler (pages )?dev -c.*/g)).toEqual([
    `wrangler pages dev -c ${project.file} -c ${project.at("halo/wrangler.jsonc")}`,
  ]);
});

test.each([["init"], ["doctor", "--offline"]])("%s names a Wrangler 3 without loading it", async (...args) => {
  const { file } = await createProject(
    {},
    {
      "node_modules/wrangler/package.json": '{ "version": "3.60.0" }',
      "node_modules/wrangler/index.js": "throw new Error('loaded');",
    },
  );
  const { status, stdout, stderr } = await halo([...args, "--config", file]);
  expect([status === 0, stdout + stderr]).toEqual([false, expect.stringContaining("Wrangler 3.60.0 is installed")]);
});

describe("if Wrangler does not load", () => {
  const needing = (node: string) => ({
    "node_modules/wrangler/package.json": JSON.stringify({ version: "4.200.0", engines: { node } }),
    "node_modules/wrangler/index.js": "throw new TypeError('a function is missing');",
  });

  test.each([["init"], ["doctor", "--offline"], ["count", "--local"]])(
    "%s names the Node that it needs",
    async (...args) => {
      const { file } = await createProject({}, needing(">=99.1.0"));
      const { status, stdout, stderr } = await halo([...args, "--config", file]);
      expect([status === 0, stdout + stderr]).toEqual([
        false,
        expect.stringContaining("needs Node.js 99.1.0 or later"),
      ]);
    },
  );

  test("a Node that is new enough is not blamed", async () => {
    const { file } = await createProject({}, needing(">=20.0.0"));
    await expect(readWithWrangler(file, "")).rejects.toThrow("a function is missing");
  });
});
