// The npm package as its users meet it: packed, installed into projects outside this repository, prepared by its own
// command, type-checked, bundled, and run in workerd.

import { spawnSync } from "node:child_process";
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { publint } from "publint";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { projectRoot } from "../../tools/local/project.ts";
import { newToken } from "../../tools/local/token.ts";
import { REPORT_FILE, readPublicApi, reportOf } from "../../tools/scripts/public-api.ts";
import { blocksOfPage, read } from "../system/docs/code-blocks.ts";
import { bundlesOnlyUsedParts, hasDocumentedSize } from "./bundles.ts";
import { documentedOf, gapsOf } from "./docstrings.ts";
import { exportsEveryResult } from "./inferred-types.ts";
import { blocksOf, LANGUAGES, TESTED } from "./install-pages.ts";
import { migrateBeside, migrateHono, migrateInside } from "./kv-guide.ts";
import { DEPENDENCIES, install, packInto, UserProject } from "./project.ts";
import { locatesError } from "./source-maps.ts";
import { followTutorial, TUTORIAL_PACKAGES } from "./tutorial.ts";
import { operateWithoutHttp } from "./without-http.ts";

const WORKER = ["wrangler", "typescript"];
const GENERATED_TYPES = ["./worker-configuration.d.ts"];

let directory: string;
let tarball: string;
let installed: string;
const projects: UserProject[] = [];

async function create(name: string, packages: readonly string[]): Promise<UserProject> {
  const project = await UserProject.create(name, installed, packages);
  projects.push(project);
  return project;
}

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-package-"));
  tarball = await packInto(directory);
  installed = await install(tarball);
});

afterEach(async () => {
  for (const project of projects.splice(0)) await project.dispose();
});

afterAll(() => rm(directory, { recursive: true, force: true }));

test("the package follows the rules for packages", async () => {
  const pack = { tarball: new Uint8Array(await readFile(tarball)).buffer };
  const { messages } = await publint({ pack, strict: true });
  expect(messages).toEqual([]);
});

describe("the public API", () => {
  test(`is the one in ${REPORT_FILE}: \`npm run generate:api\` writes it`, async () => {
    expect(reportOf(readPublicApi())).toBe(await readFile(path.join(projectRoot, REPORT_FILE), "utf8"));
  });

  test("has a docstring for each name, and an example and the errors for each function", () => {
    const names = readPublicApi();
    const exported = new Set(names.filter(({ entryPoint }) => entryPoint !== undefined).map(({ name }) => name));
    const documented = documentedOf(names);
    expect(documented.flatMap((one) => gapsOf(one, exported))).toEqual([]);
    const callables = documented.filter(({ isCallable }) => isCallable).map(({ name }) => name);
    expect(callables).toEqual(expect.arrayContaining(["Halo.get", "op.set", "LockLease.renew", "signUrl"]));
    expect(gapsOf({ name: "Halo.other", isCallable: true, docstring: "/** Text. */" }, exported)).toHaveLength(2);
  });
});

test("the types of every entry point resolve in Node and in bundlers", () => {
  const attw = path.join(projectRoot, "node_modules/.bin/attw");
  const options = ["--profile", "esm-only", "--no-definitely-typed", "--format", "ascii"];
  const { status, stdout, stderr } = spawnSync(process.execPath, [attw, tarball, ...options], { encoding: "utf8" });
  expect(status, stdout + stderr).toBe(0);
});

test("a project with `declaration: true` can export what each entry point returns", async () =>
  await exportsEveryResult(await create("start", ["typescript", "hono", "@cloudflare/workers-types"])));

test("every dependency and every bundled package except Hono supports each Node version that `engines` allows", async () => {
  const semver: { subset(range: string, of: string): boolean } = createRequire(import.meta.url)("semver");
  const read = (...file: readonly string[]) => readFile(path.join(projectRoot, ...file), "utf8");
  const nodeOf = async (folder: string) => JSON.parse(await read(folder, "package.json")).engines?.node ?? "*";
  const bundled = (await read("dist/LICENSES.txt")).match(/^\S+(?= \d+\.\d+\.\S+ \()/gm) ?? [];
  const shipped = [...DEPENDENCIES, ...bundled.map((name) => `node_modules/${name}`)];
  expect(shipped).toEqual(expect.arrayContaining(["node_modules/commander", "node_modules/hono"]));
  const allowed = await nodeOf(".");
  // Hono 5 names Node 22, but only its bundled modules ship, as part of the Worker's code. The last test of this file runs
  // them on the Node that has started npm, which may be 20. A new requirement of Hono needs a new review.
  expect(await nodeOf("node_modules/hono")).toBe(">=22.12.0");
  for (const folder of shipped.filter((each) => each !== "node_modules/hono")) {
    const needed = await nodeOf(folder);
    expect.soft(semver.subset(allowed, needed), `${folder} needs Node ${needed}`).toBe(true);
  }
});

// A namespace that is used as a value, as in `instanceof z.core.$ZodObject`, keeps all of zod. That is 390 kB, which each
// cold start would parse.
test("the code for Workers has only the parts of zod that it uses", async () => {
  const locales = await readdir(path.join(projectRoot, "dist/vendor/zod/v4/locales"));
  expect(locales.filter((name) => name.endsWith(".js"))).toEqual(["en.js"]);
});

test("an application's bundle has one copy of each part that it uses, and no other part", async () =>
  await bundlesOnlyUsedParts(await create("start", [])));

test("no file of the package has a path of this machine", async () => {
  const files = await readdir(path.join(projectRoot, "dist"), { recursive: true, withFileTypes: true });
  for (const { parentPath, name } of files.filter((file) => file.isFile()))
    expect((await readFile(path.join(parentPath, name), "utf8")).includes(path.resolve(projectRoot)), name).toBe(false);
});

test("the logged frames of an error name Halo's functions, and lead to the line of its source", async () =>
  await locatesError(await create("start", WORKER)));

test("an existing Hono Worker caches, keeps its data over a restart, and serves a Node program below a path", async () => {
  const project = await create("hono-jsonc", [...WORKER, "hono"]);
  await project.run("npx", "halo-cache", "init", "--yes", "--plan", "free");
  const configured = await readFile(path.join(project.directory, "wrangler.jsonc"), "utf8");
  expect(configured).toContain("// Prices are in cents.");
  expect(configured).toContain('"migrations"');
  await project.run("npx", "halo-cache", "init", "--yes");
  expect(await readFile(path.join(project.directory, "wrangler.jsonc"), "utf8")).toBe(configured);

  await project.run("wrangler", "types");
  await project.checkTypes(GENERATED_TYPES);
  expect(await project.run("wrangler", "deploy", "--dry-run", "--outdir", "out")).not.toMatch(/\[(WARNING|ERROR)\]/);
  const first = await project.serve();
  expect((await fetch(`${first.url}/prices/tea`, { method: "PUT", body: "250" })).status).toBe(204);
  expect(await (await fetch(`${first.url}/cache/console`)).text()).toContain("console/app.js");
  const page = async (at: string) => await (await fetch(`${first.url}${at}`)).text();
  for (const at of ["/pages/random", "/fetched"]) {
    const random = await page(at);
    expect([random.length, await page(at)]).toEqual([36, random]);
  }
  expect(await page("/copied")).toBe("300000 true");
  // Without a token, nothing but the binding reaches the data.
  expect((await fetch(`${first.url}/cache/v1/kv/price:tea`)).status).toBe(503);
  await first.stop();
  const token = newToken();
  const second = await project.serve("--var", `HALO_TOKEN:${token}`);
  expect(await (await fetch(`${second.url}/prices/tea`)).json()).toEqual({ price: 250, currency: "EUR" });

  const program = await create("node", ["typescript", "@types/node"]);
  await program.checkTypes(["node"]);
  const access = { HALO_URL: `${second.url}/cache`, HALO_TOKEN: token };
  expect(await program.runWith(access, "node", "src/index.ts")).toContain("tea costs 250");
});

test("a Worker with migrations and objects of its own counts in the cache", async () => {
  const project = await create("toml-migrations", WORKER);
  await project.run("npx", "halo-cache", "init", "--yes", "--plan", "free");
  const configured = await readFile(path.join(project.directory, "wrangler.toml"), "utf8");
  expect(configured).toContain("# Counts the visitors of one page.");
  expect(configured.match(/\[\[migrations\]\]/g)).toHaveLength(2);

  await project.run("wrangler", "types");
  await project.checkTypes(GENERATED_TYPES);
  await project.run("wrangler", "deploy", "--dry-run", "--outdir", "out");
  const { url, stop } = await project.serve();
  await fetch(`${url}/home`);
  await stop();
  const again = await project.serve();
  expect(await (await fetch(`${again.url}/home`)).json()).toEqual({ visits: 2 });
});

describe("docs/use/install.md, beside.md and http-access.md", () => {
  const paste = (project: UserProject, block: string) => project.run("sh", "-ec", block);
  const compile = async (project: UserProject, entry: string, ...args: readonly string[]) => {
    await project.write("src/index.ts", entry);
    await project.run("wrangler", "types", ...args);
    await project.checkTypes(GENERATED_TYPES);
  };
  const textAt = async (url: string) => await (await fetch(url)).text();

  test("have no block that these tests leave out", () => expect(LANGUAGES).toEqual(TESTED));

  test("Halo in a Worker, over HTTP, and from another Worker", async () => {
    const [commands = "", entry = "", twice = "", pages = ""] = blocksOf("install");
    const project = await create("start", [...WORKER, "hono", "@types/node"]);
    await project.write("src/index.ts", entry);
    // The project has the package from its tarball.
    await paste(project, commands.replace("npm install halo-cache\n", ""));
    await compile(project, entry);
    await hasDocumentedSize(project, "install.md");
    const first = await project.serve();
    const printed = await paste(project, twice.replaceAll("localhost:8787", first.url));
    const page = await textAt(first.url);
    expect(printed).toBe(pages.replaceAll(/rendered at \d+/g, page));
    await first.stop();

    const [open = "", honoEntry = "", access = "", curl, ofCurl, cli, ofCli, program = "", node, ofNode] =
      blocksOf("http-access");
    await paste(project, open);
    await compile(project, honoEntry);
    const { url, stop } = await project.serve();
    expect(await textAt(url)).toBe(page);
    await project.write("greet.ts", program);
    await project.checkTypes(["node"], ["greet.ts"]);
    const outputOf = async (block = "") =>
      `${(await paste(project, `exec 2>&1\n${access.replace("http://localhost:8787", url)}${block}`)).trimEnd()}\n`;
    const masked = (output = "") => output.replace(/version \d+/, "version");
    expect(await outputOf(curl)).toBe(ofCurl);
    expect(masked(await outputOf(cli))).toBe(masked(ofCli));
    expect(await outputOf(node)).toBe(ofNode);
    await stop();

    const [, otherEntry = "", , , binding = ""] = blocksOf("beside");
    await project.write("other.ts", otherEntry);
    await project.write(
      "other.toml",
      `name = "other"\nmain = "other.ts"\ncompatibility_date = "2026-11-01"\n${binding}`,
    );
    expect(await textAt((await project.serve("-c", "other.toml", "-c", "wrangler.jsonc")).url)).toBe(page);
  });

  test("Halo beside a Worker, in `wrangler dev` and in Cloudflare's Vitest plugin", async () => {
    const [commands = "", entry = "", , vitestConfig = ""] = blocksOf("beside");
    const [init = "", dev = ""] = commands.split("\n");
    const both = dev.replace("npx wrangler dev ", "").split(" ");
    const project = await create("beside", [...WORKER, "vitest", "@cloudflare/vitest-plugin", "@types/node"]);
    const printed = await paste(project, init);
    await compile(project, entry, ...both);
    await hasDocumentedSize(project, "beside.md");
    const { url, stop } = await project.serve(...both);
    const page = await textAt(url);
    expect([page, await textAt(url)]).toEqual([expect.stringContaining("rendered at"), page]);
    await stop();

    expect(vitestConfig).toContain(/miniflare: .*\}/.exec(printed)?.[0]);
    await project.write("vitest.config.ts", vitestConfig);
    // The declarations of Vite and Miniflare need packages that are not installed.
    await project.checkTypes(["node"], ["vitest.config.ts"], { skipLibCheck: true });
    expect(await project.run("vitest", "run")).toMatch(/1 passed/);
  });
});

test("docs/tutorial.md: each step prints what the page shows", { timeout: 600_000 }, async () => {
  await followTutorial(await create("start", TUTORIAL_PACKAGES));
});

describe("docs/use/migrate-from-kv.md", () => {
  test("an application moves to Halo, back, and to Halo again while it is written to", {
    timeout: 600_000,
  }, async () => {
    await migrateInside(await create("kv", WORKER));
  });

  test("a Hono application gets a second entry file, and its tests still run in Node", async () => {
    await migrateHono(await create("kv", [...WORKER, "hono"]));
  });

  test("with --beside, no line of its code changes", async () => await migrateBeside(await create("kv", WORKER)));
});

test("without HTTP, the commands and the console work, and a data binding reaches no admin route", async () => {
  await operateWithoutHttp(await create("kv", WORKER));
});

test("docs/use/testing.md: real objects start each test empty, and ignore fake timers", async () => {
  const project = await create("plugin", [...WORKER, "vitest", "@cloudflare/vitest-plugin"]);
  const blocks = blocksOfPage("testing.md", read("docs/use/testing.md"));
  for (const file of ["test/setup.ts", "vitest.config.ts"])
    await project.write(file, blocks.find(({ code }) => code.startsWith(`// ${file}\n`))?.code ?? "");
  const printed = await project.run("vitest", "run", "--maxWorkers=1", "--testTimeout=60000");
  expect(printed).toMatch(/12 passed/);
  expect(printed).not.toContain("Cannot perform I/O");
});

test("a Vitest project tests its own code without a cluster", async () => {
  const project = await create("vitest", ["vitest", "typescript", "@types/node"]);
  await project.checkTypes(["node"]);
  expect(await project.run("vitest", "run")).toMatch(/2 passed/);
});

test("halo-cache/vitest says how to install Wrangler if the project has none", async () => {
  const project = await create("vitest", []);
  await project.write("halo/wrangler.jsonc", "{}");
  await project.write("program.mjs", 'import { haloWorker } from "halo-cache/vitest"; haloWorker();');
  await expect(project.run("node", "program.mjs")).rejects.toThrow(/Wrangler is not installed .* -D wrangler@4/);
});

test("the test Halo runs without the functions that Node 20 lacks", async () => {
  const project = await create("vitest", []);
  const program = `
    delete Map.groupBy, delete Object.groupBy, delete Promise.withResolvers;
    const halo = (await import("halo-cache/testing")).createTestHalo();
    await halo.setMany([["a", 1], ["b", 2]]);
    console.log(await halo.getOrSet("c", () => halo.increment("a").then(String)), await halo.count());`;
  await project.write("program.mjs", program);
  for (const node of ["node", process.env.npm_node_execpath ?? "node"])
    expect(await project.run(node, "program.mjs")).toMatch(/^2 \D*3/);
});
