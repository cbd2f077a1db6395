// The npm package as its users meet it: packed, installed into projects outside this repository, prepared by its own
// command, type-checked, bundled, and run in workerd.

import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { publint } from "publint";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { projectRoot } from "../../cluster/project.ts";
import { newToken } from "../../cluster/token.ts";
import { packInto, UserProject } from "./project.ts";

const WORKER = ["wrangler", "typescript"];
const GENERATED_TYPES = ["./worker-configuration.d.ts"];

let directory: string;
let tarball: string;
const projects: UserProject[] = [];

async function create(name: string, packages: readonly string[]): Promise<UserProject> {
  const project = await UserProject.create(name, tarball, packages);
  projects.push(project);
  return project;
}

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-package-"));
  tarball = await packInto(directory);
});

afterEach(async () => {
  for (const project of projects.splice(0)) await project.dispose();
});

afterAll(() => rm(directory, { recursive: true, force: true }));

test("the package follows the rules for packages", async () => {
  const { messages } = await publint({ pkgDir: projectRoot, strict: true });
  expect(messages).toEqual([]);
});

test("an existing Hono Worker caches, keeps its data over a restart, and serves a Node program below a path", async () => {
  const project = await create("hono-jsonc", [...WORKER, "hono"]);
  await project.run("npx", "halo-cache", "init", "--yes", "--plan", "free");
  const configured = await readFile(path.join(project.directory, "wrangler.jsonc"), "utf8");
  expect(configured).toContain("// Prices are in cents.");
  expect(configured).toContain('"exports"');
  await project.run("npx", "halo-cache", "init", "--yes");
  expect(await readFile(path.join(project.directory, "wrangler.jsonc"), "utf8")).toBe(configured);

  await project.run("npx", "wrangler", "types");
  await project.checkTypes(GENERATED_TYPES);
  expect(await project.run("npx", "wrangler", "deploy", "--dry-run", "--outdir", "out")).not.toMatch(
    /\[(WARNING|ERROR)\]/,
  );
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

  await project.run("npx", "wrangler", "types");
  await project.checkTypes(GENERATED_TYPES);
  await project.run("npx", "wrangler", "deploy", "--dry-run", "--outdir", "out");
  const { url, stop } = await project.serve();
  await fetch(`${url}/home`);
  await stop();
  const again = await project.serve();
  expect(await (await fetch(`${again.url}/home`)).json()).toEqual({ visits: 2 });
});

test("a Worker beside Halo reaches it through a service binding", async () => {
  const project = await create("beside", WORKER);
  await project.run("npx", "halo-cache", "init", "--beside", "--yes", "--plan", "free");
  await project.run("npx", "wrangler", "types", "-c", "wrangler.jsonc", "-c", "halo/wrangler.jsonc");
  await project.checkTypes(GENERATED_TYPES);
  const { url } = await project.serve("-c", "wrangler.jsonc", "-c", "halo/wrangler.jsonc");
  const first = (await (await fetch(`${url}/home`)).json()) as object;
  expect(first).toMatchObject({ source: "loaded" });
  expect(await (await fetch(`${url}/home`)).json()).toEqual({ ...first, source: "cache" });
});

test("a Vitest project tests its own code without a cluster", async () => {
  const project = await create("vitest", ["vitest", "typescript", "@types/node"]);
  await project.checkTypes(["node"]);
  expect(await project.run("npx", "vitest", "run")).toMatch(/2 passed/);
});
