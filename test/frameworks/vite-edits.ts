// In `vite dev`, an edit shows at the next request, although the Worker's version stays and the old page is still fresh.

import { strict as assert } from "node:assert";
import { readFileSync } from "node:fs";
import path from "node:path";
import { until } from "../../tools/local/until.ts";
import type { Served } from "../package/project.ts";
import { commandWith, type Reader } from "./reader.ts";
import { TIMEOUT } from "./visits.ts";

/** No edit reloads this module, so the middleware stays the same function. */
const CACHED = `
import { Halo } from "halo-cache";
import { cache } from "halo-cache/hono";
import { embedded } from "halo-cache/worker";

export const cached = cache({ halo: new Halo({ binding: embedded }), ttlMs: 3_600_000 });`;
const ENTRY = `
import { Hono } from "hono";
import { cached } from "./cached.ts";
import { TEXT } from "./text.ts";

export { HaloAdmin, HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

const render = async (c) => c.html(TEXT + " " + (await import("./lazy.ts")).TEXT);
export default new Hono().get("/uncached", render).get("/page", cached, render);`;

/** Expects a project with Halo and Vite. */
export async function expectViteEditsToShow(reader: Reader): Promise<void> {
  await reader.once("npm install hono");
  const edit = (module: string, text: string) => reader.write(`src/${module}.ts`, `export const TEXT = "${text}";`);
  const start = () => reader.serve(commandWith("install", "vite dev"));
  reader.write("src/cached.ts", CACHED);
  reader.write("src/index.ts", ENTRY);
  edit("text", "a");
  edit("lazy", "a");
  let server = await start();
  await expectPage(server, "a a");
  edit("text", "b");
  await expectPage(server, "b a");
  edit("lazy", "b");
  await expectPage(server, "b b");
  await server.stop();

  const { version_metadata, ...config } = JSON.parse(
    readFileSync(path.join(reader.directory, "wrangler.jsonc"), "utf8"),
  );
  assert.ok(version_metadata, "init has added the binding");
  reader.write("wrangler.jsonc", JSON.stringify(config));
  // Each start follows an edit that no dev server has seen.
  for (const text of ["c", "d"]) {
    edit("text", text);
    server = await start();
    await expectPage(server, `${text} b`);
    edit("text", `${text}2`);
    await expectPage(server, `${text}2 b`);
    await server.stop();
  }
}

/** Waits for Vite to load the edit. The next request must show it, and a later one must be a hit. */
async function expectPage({ url }: Served, expected: string): Promise<void> {
  const isLoaded = async () => (await (await fetch(`${url}/uncached`)).text()) === expected;
  await until("Vite has loaded the edit", () => isLoaded().catch(() => false), TIMEOUT);
  const visit = async () => {
    const response = await fetch(`${url}/page`);
    return { body: await response.text(), isHit: /; hit/.test(response.headers.get("Cache-Status") ?? "") };
  };
  assert.equal((await visit()).body, expected);
  await until("the edited page is cached", async () => (await visit()).isHit, TIMEOUT);
  assert.equal((await visit()).body, expected);
}
