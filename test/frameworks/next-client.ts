// Builds pages that call the client over HTTP with the newest Next.js, and visits them. Next.js replaces the global
// `fetch` with one that caches replies, and that throws to mark a page as dynamic.

import { strict as assert } from "node:assert";
import { rmSync } from "node:fs";
import path from "node:path";
import { Halo } from "../../client/index.ts";
import { freePort } from "../../tools/local/ports.ts";
import { NEW_PACKAGE, startCluster } from "./guides.ts";
import type { Reader } from "./reader.ts";

const GET = 'await halo.get("stock")';
const GET_MANY = '(await halo.getMany(["stock"]))[0]';
const GET_OR_SET = 'await halo.getOrSet("stock", () => "loaded")';

const LAYOUT = `import { Suspense } from "react";

export default function Layout({ children }) {
  return <html><body>{process.env.CACHE_COMPONENTS ? <Suspense>{children}</Suspense> : children}</body></html>;
}`;

/** Returns a page that shows the value of `read`. `head`: the page's settings. */
function pageOf(read: string, head = ""): string {
  return `import { Halo } from "halo-cache";
${head}
const halo = new Halo({ url: process.env.HALO_URL, token: process.env.HALO_TOKEN });

export default async function Page() {
  return <p>{"stock: " + (${read})}</p>;
}`;
}

const PAGES = {
  get: pageOf(GET),
  "get-many": pageOf(GET_MANY),
  "get-or-set": pageOf(GET_OR_SET),
  // This setting lets Next.js cache every request that does not opt out.
  caching: pageOf(GET_MANY, 'export const fetchCache = "default-cache";'),
};

/** With `cacheComponents`, Next.js refuses to prerender a random ID, so docs/use/client.md asks for `connection()`. */
const COMPONENT_PAGES = {
  get: pageOf(GET),
  "get-or-set": pageOf(`await connection(), ${GET_OR_SET}`, 'import { connection } from "next/server";'),
};

export async function tryNextClient(reader: Reader): Promise<void> {
  await reader.run(`${NEW_PACKAGE} && npm install next react react-dom && npx next telemetry disable`);
  await reader.run("npm install halo-cache");
  const cluster = await startCluster(reader);
  const token = /Bearer ([\w-]+)/.exec(cluster.output())?.[1] ?? assert.fail(cluster.output());
  const halo = new Halo({ url: cluster.url, token });
  reader.write(".env", `HALO_URL=${cluster.url}\nHALO_TOKEN=${token}`);
  await expectFreshPages(reader, halo, PAGES, false);
  await expectFreshPages(reader, halo, COMPONENT_PAGES, true);
}

async function expectFreshPages(
  reader: Reader,
  halo: Halo,
  pages: Readonly<Record<string, string>>,
  cacheComponents: boolean,
): Promise<void> {
  for (const folder of ["app", ".next"]) rmSync(path.join(reader.directory, folder), { recursive: true, force: true });
  const config = { cacheComponents, env: { CACHE_COMPONENTS: cacheComponents ? "on" : "" } };
  reader.write("next.config.js", `export default ${JSON.stringify(config)};`);
  reader.write("app/layout.js", LAYOUT);
  for (const [name, page] of Object.entries(pages)) reader.write(`app/${name}/page.js`, page);
  await halo.set("stock", 0);
  assert.doesNotMatch(await reader.run("npx next build 2>&1"), /Halo\w+Error|cache_fallback/);

  const server = await reader.serve(`npx next start -H 127.0.0.1 -p ${await freePort()}`, /(http:\S+).*Ready in/s);
  for (const stock of ["1", "2"]) {
    await halo.set("stock", stock);
    for (const name of Object.keys(pages)) {
      const html = await (await fetch(`${server.url}/${name}`)).text();
      assert.equal(/stock: (\w+)/.exec(html)?.[1], stock, `/${name} must show the last write:\n${html}`);
    }
  }
  await server.stop();
}
