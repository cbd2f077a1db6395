// The rehearsal of a lost home, with real Durable Objects: all objects of the home and the Directory lose their data,
// `halo recover` makes a new home of the copies elsewhere, and then the old home returns.

import { createHash, createHmac } from "node:crypto";
import { mkdir, mkdtemp, readdir, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { Halo, text } from "../../client/index.ts";
import { readReplicaIn } from "../../routing/topology/read-replicas.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import type { ClusterView, StandbysView } from "../../worker/admin/admin-schemas.ts";
import { runHalo } from "./support/halo-command.ts";

const SHARDS = 2;
const KEYS = Array.from({ length: 40 }, (_, at) => `kept/${at}`);
const CATCH_UP_MS = 60_000;

let directory: string;
let cluster: LocalCluster | undefined;
const token = newToken();

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
});

afterEach(async () => {
  await cluster?.stop();
  await rm(directory, { recursive: true, force: true });
});

async function start(vars: Readonly<Record<string, string>> = {}): Promise<LocalCluster> {
  cluster = await startLocal({
    shards: SHARDS,
    persistTo: path.join(directory, "data"),
    logFile: path.join(directory, "local.log"),
    token,
    vars: { HALO_STANDBY: "enam", HALO_STANDBY_SECONDS: "1", ...vars },
  });
  return cluster;
}

function run({ url }: LocalCluster, args: readonly string[]) {
  return runHalo(args, { environment: { HALO_URL: url, HALO_TOKEN: token, XDG_CONFIG_HOME: directory } });
}

/** Names of the database files of the copies, as workerd derives them from the names of the objects. */
function filesOfCopies(): readonly string[] {
  const key = createHash("sha256").update("halo-HaloReplica").digest();
  const half = (of: string | Buffer) => createHmac("sha256", key).update(of).digest().subarray(0, 16);
  return Array.from({ length: SHARDS }, (_, shard) => {
    const name = half(readReplicaIn("enam", { cluster: "halo", shard }).name);
    return Buffer.concat([name, half(name)]).toString("hex");
  });
}

/** Moves the databases of all objects but the copies to another folder, or back. */
async function moveHome(from: string, to: string): Promise<number> {
  const copies = filesOfCopies();
  let moved = 0;
  for (const file of await readdir(from, { recursive: true })) {
    const isOfHome = /[0-9a-f]{64}\.sqlite/.test(file) && !copies.some((copy) => file.includes(copy));
    if (!isOfHome) continue;
    await mkdir(path.join(to, path.dirname(file)), { recursive: true });
    await rename(path.join(from, file), path.join(to, file));
    moved += 1;
  }
  return moved;
}

async function admin<T>({ url }: LocalCluster, what: string): Promise<T> {
  const reply = await fetch(`${url}/admin/v1/${what}`, { headers: { Authorization: `Bearer ${token}` } });
  return (await reply.json()) as T;
}

/** Whether the copy of each shard has everything that its replicas have. */
async function areCopied(at: LocalCluster): Promise<boolean> {
  const { shards } = await admin<ClusterView>(at, "cluster");
  const { standbys } = await admin<StandbysView>(at, "standbys?region=enam");
  return shards.every(({ replicas }, at) => replicas.every(({ lastIndex }) => lastIndex === standbys[at]?.index));
}

/** Variables as `NAME=value` in what the command prints. */
function variablesIn(output: string): Record<string, string> {
  return Object.fromEntries(
    [...output.matchAll(/(HALO_[A-Z]+)=(\S*)/g)].map(([, name = "", value = ""]) => [name, value]),
  );
}

async function put({ url }: LocalCluster, key: string, value: string) {
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "text/plain" };
  const { headers: reply } = await fetch(`${url}/v1/kv/${key}`, { method: "PUT", headers, body: value });
  return { version: Number(reply.get("ETag")?.replaceAll('"', "")), bookmark: reply.get("Halo-Bookmark") ?? "" };
}

test("a cluster whose home is lost continues in another region, and ignores the old home", async () => {
  const old = await start();
  const before = new Halo({ url: old.url, token });
  await Promise.all(KEYS.map((key) => before.set(key, key, text)));
  const lease = await before.lock("job").acquire({ ttlMs: 3_600_000 });
  await until("the copies are complete", () => areCopied(old), { timeoutMs: CATCH_UP_MS });
  const asked = await run(old, ["recover", "--from", "enam"]);
  expect(asked).toMatchObject({ status: EXIT.usage, stderr: expect.stringContaining("the writes of the last") });
  const { stdout } = await run(old, ["recover", "--from", "enam", "--yes"]);
  const variables = variablesIn(stdout);
  expect(variables).toMatchObject({ HALO_INCARNATION: "2:enam", HALO_HOME: "enam" });

  const late = await put(old, "late", "lost");
  await old.kill();
  const away = path.join(directory, "away");
  const objects = path.join(directory, "data", "do");
  expect(await moveHome(objects, away)).toBeGreaterThan(3 * SHARDS);

  const next = await start(variables);
  const halo = new Halo({ url: next.url, token });
  expect(await Promise.all(KEYS.map((key) => halo.get(key, text)))).toEqual(KEYS);
  expect(await halo.get("late", text)).toBeUndefined();
  const headers = { Authorization: `Bearer ${token}`, "Halo-Consistency": "session", "Halo-Bookmark": late.bookmark };
  const read = await fetch(`${next.url}/v1/kv/late`, { headers });
  expect(read.status).toBe(404);
  expect(read.headers.get("Halo-Bookmark")).not.toBe(late.bookmark);
  const after = await put(next, "late", "again");
  expect(after.version).toBeGreaterThan(late.version + 1e9);
  await expect(halo.lock("job").acquire({ waitMs: 0 })).rejects.toThrow("held");
  expect((await halo.lock("new").acquire()).token).toBeGreaterThan(lease.token + 1e9);
  const status = () => admin<ClusterView>(next, "cluster");
  const areAllVoting = async () => (await status()).underReplicated.length === 0;
  await until("three replicas vote in each shard", areAllVoting, { timeoutMs: CATCH_UP_MS });
  expect((await status()).shards[0]?.replicas.map(({ region }) => region)).toEqual(["enam", "enam", "enam"]);

  await next.stop();
  await moveHome(away, objects);
  const returned = new Halo({ url: (await start(variables)).url, token });
  expect(await returned.get("late", text)).toBe("again");
  expect(await returned.count({ prefix: "kept/" })).toBe(KEYS.length);
});
