// Builds the applications of examples/frameworks/ with their locked versions, and visits each in workerd, bound to the
// cluster of `npm start`. Then runs it as docs/use/frameworks.md says for development.

import { strict as assert } from "node:assert";
import { cpSync, existsSync, readFileSync } from "node:fs";
import path from "node:path";
import { Halo } from "../../client/index.ts";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { newToken } from "../../tools/local/token.ts";
import { visitBehindProxy } from "./behind-proxy.ts";
import { startCluster } from "./guides.ts";
import { blockWith, type Reader } from "./reader.ts";
import { VISITS, visitCachedPage, visitLogin } from "./visits.ts";

/** The file with the options of Cloudflare's Vite plugin, for the frameworks that use it. */
const VITE_CONFIGS: Readonly<Record<string, string>> = { astro: "astro.config.js", "react-router": "vite.config.js" };

export async function tryExample(reader: Reader, name: string): Promise<void> {
  const directory = path.join(reader.directory, name);
  if (!existsSync(directory)) {
    const filter = (file: string) => path.basename(file) !== "node_modules";
    cpSync(path.join(projectRoot, "examples/frameworks"), reader.directory, { recursive: true, filter });
  }
  // Installs the versions in the lock file too.
  await reader.once("npm install --no-save --prefer-offline halo-cache");
  await reader.once("npx tsc -p tsconfig.check.json");
  if (name !== "react-router") await reader.run(`npx ${name} telemetry disable`);
  reader.write(`${name}/.dev.vars`, `SESSION_SECRET=${newToken()}`);
  await reader.run(`npm run build:worker --workspace ${name}`);
  const cluster = await startCluster(reader);
  const token = /Bearer ([\w-]+)/.exec(cluster.output())?.[1] ?? assert.fail(cluster.output());
  const serve = () => reader.serve(`cd ${name} && npx wrangler dev`);
  await VISITS[name]?.({ serve, halo: new Halo({ url: cluster.url, token }), directory });
  await cluster.stop();
  await develop(reader, name);
  await reader.stop();
  if (name !== "next") return;
  const origin = await reader.serve(`npx next start next -H 127.0.0.1 -p ${await freePort()}`, /(http:\S+).*Ready in/s);
  await visitBehindProxy(origin.url);
}

async function develop(reader: Reader, name: string): Promise<void> {
  const edit = (file: string, change: (text: string) => string) =>
    reader.write(`${name}/${file}`, change(readFileSync(path.join(reader.directory, name, file), "utf8")));
  // A reader's application has no binding to Halo yet.
  edit("wrangler.jsonc", (text) => text.replace(/\{ "binding": "HALO".*?\},?/, ""));
  await reader.run(`cd ${name} && ${blockWith("frameworks", "init --beside").code}`);
  const config = VITE_CONFIGS[name];
  if (config === undefined) {
    await reader.serve(`cd ${name} && ${blockWith("frameworks", "wrangler dev").code}`);
    return await visitCachedPage(await reader.serve(`cd ${name} && npx wrangler dev`));
  }
  const option = /auxiliaryWorkers:.*?\]/s.exec(blockWith("beside", "auxiliaryWorkers").code)?.[0];
  if (name === "astro") reader.write(`${name}/${config}`, blockWith("frameworks", "astro/config").code);
  else edit(config, (text) => text.replace("cloudflare({", `cloudflare({ ${option},`));
  await visitLogin(await reader.serve(`cd ${name} && npx ${name} dev`));
  await reader.stop();
  await reader.run(`npm run build:worker --workspace ${name}`);
}
