// Many tenants under one pattern of HALO_NAMESPACES, on `wrangler dev` and with the real command. Each tenant has its own
// quota, and a restore of one tenant changes no other.

import { mkdtemp, readFile, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { type Halo, HaloFullError, text } from "../../client/index.ts";
import { projectRoot } from "../../tools/local/project.ts";
import type { ExportEntry } from "../../worker/admin/backup/format.ts";
import { UserProject } from "../package/project.ts";
import { LONG_TIMEOUTS } from "../support/real-time.ts";
import { clientOf } from "./support/cluster.ts";
import { runHalo } from "./support/halo-command.ts";

const TOKEN = "token-of-the-tests-0123456789abcdef";
const TENANTS = Array.from({ length: 200 }, (_, at) => `tenant-${at}`);
/** The names of other tenants begin with these. */
const [BY_NAMESPACE, BY_PREFIX] = ["tenant-1", "tenant-2"];
const SHARDS = 2;
const VALUE_BYTES = 2_000;
/** Two values fit into the quota of a shard, and three do not. */
const VALUES_PER_SHARD = 2;
const QUOTA_BYTES = 5_500;
const TENANTS_AT_ONCE = 20;

let project: UserProject;
let url: string;
let halo: Halo;

beforeAll(async () => {
  project = new UserProject(await mkdtemp(path.join(tmpdir(), "halo-test-")));
  // Does not import worker/index.ts, which needs a build of the console.
  const worker = (file: string) => JSON.stringify(path.join(projectRoot, "worker", file));
  await project.write(
    "index.ts",
    `import { createHandler } from ${worker("fetch-handler.ts")};
    export { HaloDirectory, HaloReplica } from ${worker("exports.ts")};
    export default createHandler();`,
  );
  const HALO_NAMESPACES = JSON.stringify({ "tenant-*": { quotaBytesPerShard: QUOTA_BYTES } });
  const configuration = {
    name: "tenants",
    main: "index.ts",
    compatibility_date: "2026-11-01",
    migrations: [{ tag: "halo-1", new_sqlite_classes: ["HaloReplica", "HaloDirectory"] }],
    vars: { ...LONG_TIMEOUTS, HALO_TOKEN: TOKEN, HALO_SHARDS: `${SHARDS}`, HALO_REPLICAS: "3", HALO_NAMESPACES },
  };
  await project.write("wrangler.json", JSON.stringify(configuration));
  await symlink(path.join(projectRoot, "node_modules"), path.join(project.directory, "node_modules"));
  ({ url } = await project.serve());
  halo = clientOf({ url, token: TOKEN });
});

afterAll(() => project?.dispose());

const keyAt = (at: number) => `${at % 2 === 0 ? "acme" : "acme-labs"}:${at}`;
const nameOf = ({ namespace, key }: ExportEntry) => `${namespace} ${key}`;

async function forEachTenant<T>(work: (tenant: string) => Promise<T>): Promise<T[]> {
  const results: T[] = [];
  for (let at = 0; at < TENANTS.length; at += TENANTS_AT_ONCE)
    results.push(...(await Promise.all(TENANTS.slice(at, at + TENANTS_AT_ONCE).map(work))));
  return results;
}

/** Returns whether the tenant's quota had room for the value. */
function maybeWrite(tenant: string, key: string, mark: string): Promise<boolean> {
  return halo
    .namespace(tenant)
    .set(key, `${mark} ${tenant} ${key}`.padEnd(VALUE_BYTES), text)
    .then(
      () => true,
      (error: unknown) => (error instanceof HaloFullError ? false : Promise.reject(error)),
    );
}

/** Writes values until one is refused, or until more are stored than the quota allows. Returns their number. */
async function fill(tenant: string): Promise<number> {
  let stored = 0;
  while (stored <= SHARDS * VALUES_PER_SHARD && (await maybeWrite(tenant, keyAt(stored), "old"))) stored++;
  return stored;
}

async function run(...args: string[]): Promise<void> {
  const environment = { HALO_URL: url, HALO_TOKEN: TOKEN, XDG_CONFIG_HOME: project.directory };
  const { status, stderr } = await runHalo(args, { environment, cwd: project.directory });
  expect(status, stderr).toBe(EXIT.ok);
}

async function exportTo(file: string): Promise<ExportEntry[]> {
  await run("export", file);
  const lines = (await readFile(path.join(project.directory, file), "utf8")).split("\n");
  return lines.filter((line) => line.startsWith('{"type":"entry"')).map((line) => JSON.parse(line));
}

test("200 tenants each keep their quota, and the restore of a namespace or a prefix changes no other key", async () => {
  const counts = await forEachTenant(fill);
  expect(Math.min(...counts)).toBeGreaterThanOrEqual(VALUES_PER_SHARD);
  expect(Math.max(...counts)).toBeLessThanOrEqual(SHARDS * VALUES_PER_SHARD);
  const backup = await exportTo("backup.ndjson");
  expect(backup).toHaveLength(counts.reduce((sum, count) => sum + count));

  // Each tenant now differs from the backup, so an import of too many keys would show.
  expect(await forEachTenant((tenant) => maybeWrite(tenant, keyAt(0), "new"))).not.toContain(false);
  await halo.namespace(BY_NAMESPACE).purge({ all: true });
  await halo.namespace(BY_PREFIX).purge({ keys: [keyAt(1)], prefixes: ["acme:"] });
  const before = await exportTo("before.ndjson");

  await run("import", "backup.ndjson", "--mode", "overwrite", "-n", BY_NAMESPACE);
  await run("import", "backup.ndjson", "--mode", "overwrite", "-n", BY_PREFIX, "--prefix", "acme:");
  const after = await exportTo("after.ndjson");

  const isRestored = ({ namespace, key }: ExportEntry) =>
    namespace === BY_NAMESPACE || (namespace === BY_PREFIX && key.startsWith("acme:"));
  const restoredIn = (entries: ExportEntry[]) => entries.filter(isRestored).map((each) => [nameOf(each), each.value]);
  expect(restoredIn(after)).toEqual(restoredIn(backup));
  // Whole entries are compared, so no other key was even written again with the same value.
  expect(after.filter((entry) => !isRestored(entry))).toEqual(before);
  expect(await fill(BY_NAMESPACE)).toBe(counts[TENANTS.indexOf(BY_NAMESPACE)]);
});
