// `npm run test:frameworks [-- NAME…]`: tries the packed package with other people's tools. It follows the guides with the
// newest packages, builds the examples of the frameworks, puts the system's Django behind the proxy, installs from git and
// into a pnpm workspace, and runs the client in Next.js, Deno and Bun. Needs the npm registry and takes minutes, so the
// gate does not run it. A part that fails does not stop the others.

import { strict as assert } from "node:assert";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { packInto } from "../package/project.ts";
import { ADAPTERS, tryAdapter } from "./adapters.ts";
import { tryDjango } from "./django.ts";
import { tryExample } from "./examples.ts";
import { GIT_INSTALLS, tryGitInstall } from "./git-install.ts";
import { GUIDES } from "./guides.ts";
import { tryNextClient } from "./next-client.ts";
import { tryNuxt } from "./nuxt.ts";
import { tryPnpmWorkspace } from "./pnpm-workspace.ts";
import { newTerminal, Reader } from "./reader.ts";
import { RUNTIMES, tryRuntime } from "./runtimes.ts";
import { VISITS } from "./visits.ts";

const NAMES = [
  ...Object.keys(GUIDES),
  ...ADAPTERS,
  ...Object.keys(VISITS),
  "next-client",
  "nuxt",
  "django",
  "pnpm-workspace",
  ...Object.keys(GIT_INSTALLS),
  ...Object.keys(RUNTIMES),
];

const asked = process.argv.slice(2);
for (const name of asked) assert.ok(NAMES.includes(name), `expected ${NAMES.join(", ")}`);
const interruption = new AbortController();
const directory = await mkdtemp(path.join(tmpdir(), "halo-frameworks-"));
try {
  const [terminal, tarball] = [newTerminal(directory), await packInto(directory)];
  const readerIn = (folder: string) => new Reader(path.join(directory, folder), terminal, tarball);
  const [guides, examples] = [readerIn("shop"), readerIn("examples")];
  for (const name of asked.length > 0 ? asked : NAMES) {
    if (interruption.signal.aborted) break;
    const follow = GUIDES[name];
    if (ADAPTERS.includes(name)) await attempt(name, guides, tryAdapter);
    else if (name === "next-client") await attempt(name, readerIn(name), tryNextClient);
    else if (name === "nuxt") await attempt(name, readerIn(name), tryNuxt);
    else if (name === "django") await attempt(name, readerIn(name), tryDjango);
    else if (name === "pnpm-workspace") await attempt(name, readerIn(name), tryPnpmWorkspace);
    else if (name in GIT_INSTALLS) await attempt(name, readerIn(name), tryGitInstall);
    else if (name in RUNTIMES) await attempt(name, readerIn(name), tryRuntime);
    else if (follow === undefined) await attempt(name, examples, tryExample);
    // A project of `cf` needs other packages.
    else await attempt(name, name === "cf" ? readerIn("cf") : guides, follow);
  }
} finally {
  await rm(directory, { recursive: true, force: true });
}

async function attempt(name: string, reader: Reader, part: (reader: Reader, name: string) => Promise<void>) {
  const startedAt = Date.now();
  // Ctrl-C does not reach the reader's commands, because each has its own process group.
  process.removeAllListeners("SIGINT").on("SIGINT", () => {
    interruption.abort();
    void reader.stop();
  });
  try {
    await part(reader, name);
    await reader.stop();
    console.log(`${name} works (${Math.round((Date.now() - startedAt) / 1_000)} s)`);
  } catch (error) {
    process.exitCode = 1;
    console.error(`${name} fails:`, error, await reader.stop());
  }
  const versions = reader.versions();
  if (versions.length > 0) console.log(`  with ${versions.join(", ")}`);
}
