// Builds a Nuxt application with the plugin of docs/use/frameworks.md, and visits its cached route in workerd.

import { strict as assert } from "node:assert";
import { existsSync } from "node:fs";
import path from "node:path";
import { until } from "../../tools/local/until.ts";
import type { Served } from "../package/project.ts";
import { NEW_PACKAGE, WORKER } from "./guides.ts";
import { blockWith, type Reader } from "./reader.ts";
import { TIMEOUT } from "./visits.ts";

const WRANGLER_CONFIG = {
  ...WORKER,
  main: ".output/server/index.mjs",
  compatibility_flags: ["nodejs_compat"],
  assets: { directory: ".output/public", binding: "ASSETS" },
};

/** With a page to prerender, the build also runs the plugin in Node. */
const NUXT_CONFIG = {
  compatibilityDate: WORKER.compatibility_date,
  telemetry: false,
  nitro: { preset: "cloudflare_module", prerender: { routes: ["/"] } },
};

const ROUTE = `export default defineCachedEventHandler(() => "rendered at " + Date.now(), { maxAge: 3_600 });`;

export async function tryNuxt(reader: Reader): Promise<void> {
  await reader.run(`${NEW_PACKAGE} && npm install nuxt@4 && npm install --save-dev wrangler`);
  await reader.run("npm install halo-cache");
  reader.write("wrangler.jsonc", JSON.stringify(WRANGLER_CONFIG, null, 2));
  reader.write("nuxt.config.ts", `export default defineNuxtConfig(${JSON.stringify(NUXT_CONFIG)});`);
  reader.write("app/app.vue", "<template><h1>Shop</h1></template>");
  reader.write("server/api/time.ts", ROUTE);
  await reader.run(blockWith("frameworks", "init --beside").code);
  reader.save(blockWith("frameworks", "defineNitroPlugin"));
  await reader.run("npx nuxt build");
  assert.ok(existsSync(path.join(reader.directory, ".output/public/index.html")), "expected a prerendered page");

  await reader.serve(blockWith("frameworks", "wrangler dev").code);
  const first = await reader.serve("npx wrangler dev");
  const cached = await untilCached(first, "/api/time");
  // Nitro's default cache is in memory, so only Halo can keep the result over a restart.
  await first.stop();
  const second = await reader.serve("npx wrangler dev");
  // Race: the new process has not found Halo yet, so a miss would replace the result. Another URL has its own entry.
  await untilCached(second, "/api/time?other");
  assert.equal(await read(second, "/api/time"), cached);

  await second.stop();
  await reader.run("npx nuxt build");
  const rebuilt = await reader.serve("npx wrangler dev");
  await untilCached(rebuilt, "/api/time?other");
  assert.notEqual(await read(rebuilt, "/api/time"), cached, "expected another build to have its own results");
}

async function read({ url }: Served, route: string): Promise<string> {
  const text = await (await fetch(url + route)).text();
  assert.match(text, /^rendered at \d+$/);
  return text;
}

/** Returns the result once three requests in a row get it. Race: Nitro stores a result only after its reply. */
function untilCached(site: Served, route: string): Promise<string> {
  const sameResult = async () => {
    const results = [await read(site, route), await read(site, route), await read(site, route)];
    return new Set(results).size === 1 && results[0];
  };
  return until(`${route} is cached`, sameResult, TIMEOUT);
}
