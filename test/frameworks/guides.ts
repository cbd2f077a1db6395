// Follows the guides with the newest packages that npm serves. Code and commands come from the pages. This file adds only
// what a page expects its reader to have, such as a Worker, and checks what the page promises.

import { strict as assert } from "node:assert";
import { cpSync } from "node:fs";
import path from "node:path";
import { getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { until } from "../../tools/local/until.ts";
import type { Served } from "../package/project.ts";
import { blocksOf } from "../support/procedure.ts";
import { blockWith, commandWith, type Reader } from "./reader.ts";
import { TIMEOUT } from "./visits.ts";
import { expectViteEditsToShow } from "./vite-edits.ts";

export const GUIDES: Readonly<Record<string, (reader: Reader) => Promise<void>>> = {
  install: followInstall,
  hono: followHono,
  "hono-beside": followHonoBeside,
  "hono-oldest": tryOldestHono,
  vite: followVite,
  "vite-beside": followViteBeside,
  "npm-start": bindToLocalCluster,
  testing: followTesting,
  "vitest-plugin": followTestingInPlugin,
  cf: followCf,
};

export const WORKER = { name: "shop", main: "src/index.ts", compatibility_date: "2026-11-01" };
export const NEW_PACKAGE = "npm init --yes && npm pkg set type=module";
const linesOf = (page: string, text: string) => blockWith(page, text).code.split("\n");
export const [INSTALL = "", INIT = ""] = linesOf("install", "npm install halo-cache");
const [INIT_BESIDE = "", DEV_BESIDE = ""] = linesOf("beside", "init --beside");

/** Creates the Worker that a reader already has, and installs Halo's package. */
async function newWorker(reader: Reader, config: object = {}): Promise<void> {
  reader.clear();
  await reader.once(`${NEW_PACKAGE} && npm install --save-dev wrangler typescript`);
  await reader.once(INSTALL);
  reader.write("wrangler.jsonc", JSON.stringify({ ...WORKER, ...config }, null, 2));
  reader.write(WORKER.main, "export default {};");
}

export async function newWorkerWithHalo(reader: Reader): Promise<void> {
  await newWorker(reader);
  await reader.run(INIT);
  reader.save(blockWith("install", "halo.embedded"));
}

async function checkTypes(reader: Reader): Promise<void> {
  const compilerOptions = { strict: true, skipLibCheck: true, noEmit: true, module: "preserve", lib: ["es2024"] };
  reader.write("tsconfig.json", JSON.stringify({ compilerOptions, include: ["*.ts", "src"] }));
  await reader.run(`${commandWith("install", "wrangler types")} && npx tsc`);
}

/** Race: on a busy machine, Halo starts so slowly that a cache times out and falls back. This waits for the first hit. */
async function untilStarted({ url }: Served): Promise<void> {
  const page = async () => await (await fetch(url)).text();
  await until("the page is cached", async () => new Set([await page(), await page()]).size === 1, TIMEOUT);
}

/** A command with `--local` reads the value that the application has stored. */
async function expectSameValue(reader: Reader, server: Served): Promise<void> {
  await untilStarted(server);
  assert.match(await reader.run(blockWith("install", "get page:home").code, server), /^(rendered at \d+)\n"?\1"?$/);
}

/** Without Halo, `getOrSet` still returns a page, but with another time for each request. Returns the page. */
export async function expectCached(reader: Reader, server: Served): Promise<string> {
  await untilStarted(server);
  const output = await reader.run(blockWith("install", "curl").code, server);
  return /^(rendered at \d+)\n\1$/.exec(output)?.[1] ?? assert.fail(`expected one page twice:\n${output}`);
}

async function followInstall(reader: Reader): Promise<void> {
  await newWorkerWithHalo(reader);
  await checkTypes(reader);
  await expectCached(reader, await reader.serve(commandWith("install", "wrangler dev")));
  await reader.run(commandWith("install", "doctor --local"));
  const { url } = await reader.serve(commandWith("install", "console --local"), /(http:\S+)\/console#/);
  assert.match(await (await fetch(`${url}/console`)).text(), /console\/app\.js/);
}

async function followHono(reader: Reader): Promise<void> {
  await newWorkerWithHalo(reader);
  await reader.once("npm install hono");
  reader.save(blockWith("responses", "// src/index.ts"));
  await checkTypes(reader);
  const server = await reader.serve(commandWith("responses", "wrangler dev"));
  await untilStarted(server);
  const output = await reader.run(blockWith("responses", "curl -s localhost:8787 -w").code, server);
  assert.match(output, /^(rendered at \d+) .*\n\1 Halo; hit/);
  await expectEditsToShow(reader, server);
}

/** Each reload of `wrangler dev` is a new version, so edited HTML shows at once, although the old page is still fresh. */
async function expectEditsToShow(reader: Reader, { url }: Served): Promise<void> {
  const { code } = blockWith("responses", "// src/index.ts");
  for (const edit of ["first", "second"]) {
    const routes = `app.get("/edit", (c) => c.text("${edit}"));
      app.get("/page", cache({ halo, ttlMs: 3_600_000 }), (c) => c.html("${edit}"));`;
    reader.write(WORKER.main, `${code}\n${routes}`);
    const isLoaded = async () => (await (await fetch(`${url}/edit`)).text()) === edit;
    // A request fails if the reload interrupts it.
    await until("Wrangler has loaded the edit", () => isLoaded().catch(() => false), TIMEOUT);
    const visit = async () => {
      const response = await fetch(`${url}/page`);
      return { body: await response.text(), status: response.headers.get("Cache-Status") ?? "" };
    };
    assert.equal((await visit()).body, edit);
    await until("the edited page is cached", async () => (await visit()).status.includes("hit"), TIMEOUT);
  }
}

async function followHonoBeside(reader: Reader): Promise<void> {
  await newWorker(reader, { main: "src/shop.ts" });
  await reader.once("npm install hono");
  reader.save(blockWith("responses", "// src/shop.ts"));
  await reader.run(INIT_BESIDE);
  await checkTypes(reader);
  const server = await reader.serve(DEV_BESIDE);
  // See `untilStarted` for the race.
  const status = async () => (await fetch(`${server.url}/products/coffee`)).headers.get("Cache-Status") ?? "";
  await until("another product is cached", async () => (await status()).includes("hit"), TIMEOUT);
  const { code, output = "" } = blockWith("responses", "curl -s localhost:8787/products");
  const withoutAge = (text: string) => text.replaceAll(/ttl=\d+/g, "ttl");
  assert.match(output, /250.*hit.*\n.*"price":200/, "the page shows a hit, and the new price after the purge");
  assert.equal(withoutAge(await reader.run(code, server)), withoutAge(output));
}

/** The middleware refuses the last Hono that hides the headers of earlier middleware, and works with the next one. */
async function tryOldestHono(reader: Reader): Promise<void> {
  await newWorker(reader);
  await reader.once("npm install hono-4.7@npm:hono@4.7 hono-4.8@npm:hono@4.8.0");
  reader.write("two-users.js", TWO_USERS);
  assert.match(await reader.run("node two-users.js hono-4.7"), /^(?:500 .*needs Hono 4\.8.*\n){2}0 runs$/);
  assert.match(await reader.run("node two-users.js hono-4.8"), /^200 .* ada .*stored\n200 .* bob .*hit.*\n1 runs$/);
}

const TWO_USERS = `
import { cache } from "halo-cache/hono";
import { createTestHalo } from "halo-cache/testing";

const { Hono } = await import(process.argv[2]);
const app = new Hono().onError((error, c) => c.text(error.message, 500));
let runs = 0;
app.use((c, next) => {
  c.header("X-Token", c.req.header("Cookie"));
  return next();
});
app.get("/", cache({ halo: createTestHalo(), ttlMs: 60_000, ignoreHeaders: ["Cookie"] }), (c) => c.json(++runs));
for (const Cookie of ["ada", "bob"]) {
  const response = await app.request("/", { headers: { Cookie } });
  console.log(response.status, await response.text(), response.headers.get("X-Token"), response.headers.get("Cache-Status"));
}
console.log(runs, "runs");
process.exit();`;

async function addVite(reader: Reader, page: "install" | "beside"): Promise<void> {
  await reader.once(blockWith("install", "--save-dev vite").code);
  reader.save(blockWith(page, "// vite.config.ts"));
}

async function runInVite(reader: Reader): Promise<void> {
  for (const commands of [["vite dev"], ["vite build", "vite preview"]]) {
    const server = await reader.serve(commands.map((text) => commandWith("install", text)).join("\n"));
    await expectSameValue(reader, server);
    await server.stop();
  }
  await reader.run(`${commandWith("install", "wrangler deploy")} --dry-run`);
}

async function followVite(reader: Reader): Promise<void> {
  await newWorkerWithHalo(reader);
  await addVite(reader, "install");
  await runInVite(reader);
  await expectViteEditsToShow(reader);
}

async function followViteBeside(reader: Reader): Promise<void> {
  await newWorker(reader);
  await reader.run(INIT_BESIDE);
  await addVite(reader, "beside");
  await checkTypes(reader);
  reader.write(WORKER.main, blockWith("beside", "env.HALO").code);
  await runInVite(reader);
  reader.write("count-modules.js", COUNT_MODULES);
  const modules = Number(/(\d+) modules$/m.exec(await reader.run("node count-modules.js"))?.[1]);
  assert.ok(modules > 0 && modules < VITE_MODULES_LIMIT, `Vite has compiled ${modules} modules of Halo's Worker`);
}

/** The first call waits while Vite compiles these modules. Hundreds of them make it time out on a busy machine. */
const VITE_MODULES_LIMIT = 50;
const COUNT_MODULES = `
import { createServer } from "vite";

const server = await (await createServer()).listen();
await (await fetch(server.resolvedUrls.local[0])).text();
console.log(server.environments.shop_halo.moduleGraph.idToModuleMap.size + " modules");
await server.close();
process.exit();`;

/** Runs `npm start` of this checkout in the reader's home folder. */
export async function startCluster(reader: Reader): Promise<Served> {
  const options = `--data "$HOME/data-$$" --port ${await freePort()}`;
  return await reader.serve(`cd "${projectRoot}" && npm start -- ${options}`, /URL +(http:\S+).*Ctrl-C/s);
}

/** docs/operate/local-clusters.md promises this for both tools. */
async function bindToLocalCluster(reader: Reader): Promise<void> {
  await newWorker(reader, getStaticTOMLValue(parseTOML(blockWith("beside", "[[services]]").code)));
  reader.write(WORKER.main, blockWith("beside", "env.HALO").code);
  await addVite(reader, "install");
  await startCluster(reader);
  const page = await expectCached(reader, await reader.serve(commandWith("install", "wrangler dev")));
  assert.equal(await expectCached(reader, await reader.serve(commandWith("install", "vite dev"))), page);
}

/** The project is like that of `cf init`: it has version 2 of the Vite plugin, and no Wrangler. */
async function followCf(reader: Reader): Promise<void> {
  await reader.run(`${NEW_PACKAGE} && npm install --save-dev cf vite @cloudflare/vite-plugin@2`);
  reader.save(blockWith("install", "// vite.config.ts"));
  const worker = { name: "my-worker", compatibilityDate: WORKER.compatibility_date, entrypoint: WORKER.main };
  reader.write("cloudflare.config.ts", `export default ${JSON.stringify({ worker })};`);
  reader.write(WORKER.main, "export default {};");
  await reader.run(INSTALL);
  assert.match(await reader.run(INIT), /HaloReplica: exports\.durableObject/);
  reader.save(blockWith("install", "halo.embedded"));
  reader.save(blockWith("install", "// cloudflare.config.ts"));
  const server = await reader.serve(commandWith("install", "cf dev"));
  await expectCached(reader, server);
  await reader.run(blockWith("install", "doctor --local").code);
  await expectSameValue(reader, server);
}

/** Vitest also fails if it finds no test. A busy machine may need more than its five seconds for one. */
const VITEST = "npx vitest run --maxWorkers=1 --testTimeout=60000";

/** The page describes this test in words. */
const TEST_OF_MOCK = `
import { expect, test } from "vitest";
import worker from "../src/embedded";

test("the Worker stores its page in the test Halo", async () => {
  const response = await worker.fetch(new Request("https://example.com/"), {}, { waitUntil: () => {} });
  expect(await halo.get("page:home")).toBe(await response.text());
});`;

async function followTesting(reader: Reader): Promise<void> {
  await newWorker(reader);
  await reader.once("npm install --save-dev vitest");
  for (const block of blocksOf("docs/use/testing.md").filter(({ heading }) => !heading.includes("plugin")))
    reader.save(block.code.includes("vi.mock") ? { ...block, code: block.code + TEST_OF_MOCK } : block);
  reader.write("src/embedded.ts", blockWith("install", "halo.embedded").code);
  await reader.run(VITEST);
}

/** Runs the gate's tests of `reset()` and of fake timers, with the page's configuration. */
async function followTestingInPlugin(reader: Reader): Promise<void> {
  await newWorkerWithHalo(reader);
  await reader.once("npm install --save-dev vitest @cloudflare/vitest-plugin");
  const project = path.join(projectRoot, "test/package/projects/plugin");
  for (const folder of ["src", "test"])
    cpSync(path.join(project, folder), path.join(reader.directory, folder), { recursive: true });
  for (const file of ["test/setup.ts", "vitest.config.ts"]) reader.save(blockWith("testing", `// ${file}`));
  assert.doesNotMatch(await reader.run(`${VITEST} 2>&1`), /Cannot perform I\/O/);

  await newWorker(reader);
  await reader.run(INIT_BESIDE);
  reader.save(blockWith("testing", "// src/index.ts"));
  reader.save(blockWith("beside", "// vitest.config.ts"));
  reader.write("test/beside.test.ts", TEST_BESIDE);
  await reader.run(VITEST);
}

const TEST_BESIDE = `
import { exports } from "cloudflare:workers";
import { expect, test } from "vitest";

test("the binding reaches Halo's Worker", async () => {
  expect(await (await exports.default.fetch("https://example.com/")).text()).toBe("visit 1");
});`;
