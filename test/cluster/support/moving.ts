// Runs the example tools/container/copy-data.sh in both directions, and checks that settings and lifetimes arrive. A local
// cluster that starts from the changed wrangler.toml stands in for Cloudflare.

import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { copyFile, readFile } from "node:fs/promises";
import path from "node:path";
import { createInterface } from "node:readline";
import { parseEnv, promisify } from "node:util";
import type { Endpoint } from "../../../cli/local/running.ts";
import { text } from "../../../client/index.ts";
import { type LocalCluster, startLocal } from "../../../tools/local/local.ts";
import { freePort, LOOPBACK } from "../../../tools/local/ports.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { newToken } from "../../../tools/local/token.ts";
import { CONFIG_FILE, readWorkerConfig } from "../../../tools/local/worker-config.ts";
import { clientOf, retryingFetch } from "./cluster.ts";

/** The settings that the first container must have. */
export const MOVED_SETTINGS = {
  HALO_CORS_ORIGINS: "https://app.example.com",
  HALO_NAMESPACES: '{"moved":{"ttlMs":1800000}}',
};

/** `replace`: replaces the container by an empty one with these variables, and the same port and token. */
export async function moveOutAndBack(
  container: Endpoint,
  directory: string,
  replace: (variables: Readonly<Record<string, string>>) => Promise<void>,
): Promise<void> {
  const halo = clientOf(container);
  await halo.set("moved/endless", "a", text);
  await halo.set("moved/hour", "b", text, { ttlMs: 3_600_000, tags: ["tag"], metadata: "mine" });
  await halo.set("moved/stale", "c", text, { ttlMs: 3_600_000, staleWhileRevalidateMs: 60_000 });
  await halo.set("moved/sliding", "d", text, { slidingMs: 7_200_000 });
  await halo.set("moved/evictable", "e", text, { evictable: true });
  const entries = await movedEntries(container);
  assert.equal(entries.length, 5);
  assert.equal(entries.filter(({ expiresMs }) => expiresMs !== undefined).length, 2);

  const port = await freePort();
  const other = { url: `http://${LOOPBACK}:${port}`, token: newToken() };
  const [config, envFile] = [path.join(directory, "wrangler.toml"), path.join(directory, "halo.env")];
  await copyFile(CONFIG_FILE, config);
  let deployed: LocalCluster | undefined;
  try {
    await copyData(container, other, config, async () => {
      const vars = { ...readWorkerConfig({}, config).vars, HALO_SHARDS: "2", HALO_REPLICAS: "1" };
      deployed = await startLocal({ vars, port, token: other.token, persistTo: path.join(directory, "other") });
    });
    await assertArrived(other, entries);
    await copyData(other, container, envFile, async () => {
      const variables = { ...parseEnv(await readFile(envFile, "utf8")) };
      assert.deepEqual(variables, MOVED_SETTINGS);
      await replace(variables);
    });
    await assertArrived(container, entries);
  } finally {
    await deployed?.stop();
  }
}

async function assertArrived(cluster: Endpoint, entries: readonly object[]): Promise<void> {
  assert.deepEqual(await movedEntries(cluster), entries);
  const halo = clientOf(cluster, { namespace: "moved" });
  await halo.set("new", "gets the lifetime of its namespace", text);
  assert.equal((await halo.head("new"))?.lifetimeMs, 1_800_000);
  const headers = { Origin: MOVED_SETTINGS.HALO_CORS_ORIGINS, "Access-Control-Request-Method": "GET" };
  const preflight = await fetch(`${cluster.url}/v1/kv/new`, { method: "OPTIONS", headers });
  assert.equal(preflight.headers.get("Access-Control-Allow-Origin"), headers.Origin);
}

/** Returns the entries with their times in milliseconds. An import renews a sliding lifetime, as a read does. */
async function movedEntries({ url, token }: Endpoint): Promise<readonly { readonly expiresMs?: number }[]> {
  const headers = { Authorization: `Bearer ${token}` };
  let file = "";
  for (let query: string | undefined = ""; query !== undefined; ) {
    file += await (await retryingFetch(`${url}/admin/v1/export${query}`, { headers })).text();
    const { complete, cursor } = JSON.parse(file.slice(file.trimEnd().lastIndexOf("\n")));
    query = complete ? undefined : `?cursor=${cursor}`;
  }
  assert.ok(!file.includes(token));
  const lines = file.split("\n").filter((line) => line.includes('"key":"moved/'));
  return lines.map((line) => {
    const { version: _version, modifiedMs: _modifiedMs, ...entry } = JSON.parse(line);
    return entry.slidingMs === undefined ? entry : { ...entry, expiresMs: undefined };
  });
}

/** The script's command for the deployment prints a line, and waits until `deploy` is done. */
async function copyData(from: Endpoint, to: Endpoint, settings: string, deploy: () => Promise<void>): Promise<void> {
  const env = { ...process.env, FROM_URL: from.url, FROM_TOKEN: from.token, TO_URL: to.url, TO_TOKEN: to.token };
  const args = [settings, "sh", "-c", "echo deploying; read -r answer"];
  const script = promisify(execFile)("tools/container/copy-data.sh", args, { cwd: projectRoot, env });
  const { stdin, stdout } = script.child;
  assert.ok(stdin !== null && stdout !== null);
  const asked = new Promise<void>((resolve) => {
    createInterface({ input: stdout }).on("line", (line) => line === "deploying" && resolve());
  });
  try {
    await Promise.race([asked, script]);
    await deploy();
    stdin.write("done\n");
  } finally {
    stdin.end();
  }
  assert.doesNotMatch((await script).stderr, /different values/);
}
