// The checked-in databases of a whole cluster, and the operations that have written them.

import { readFileSync, writeFileSync } from "node:fs";
import { brotliCompressSync, brotliDecompressSync, constants } from "node:zlib";
import { Halo, op, text } from "../../../client/index.ts";
import type { Region } from "../../../routing/regions/region.ts";
import { type DatabaseDump, dumpDatabase, restoreDatabase } from "../../support/platform/database-dump.ts";
import { isRunner, ORIGIN, TOKEN, type Variables } from "../../support/platform/deployment.ts";
import type { Cluster } from "../../support/platform/fixture.ts";
import type { ClassName } from "../../support/platform/isolate.ts";
import { scoped, tokensVariable } from "../../unit/worker/access/tokens.ts";
import { FEATURES, lifetimes } from "../events/features.ts";
import { DAY_MS, HOUR_MS } from "../stored-markers.ts";

const END_USER = scoped("ada", { scopes: ["read", "write"], prefixes: ["ada:"] });

export const VARIABLES: Variables = {
  ...tokensVariable(END_USER),
  HALO_SHARDS: "2",
  HALO_REPLICAS: "3",
  HALO_HOME: "weur,oc",
  HALO_NAMESPACES: '{"garbage": {"quotaBytesPerShard": 524288}}',
};
/** Enough keys to have some on every shard. */
export const KEYS = [..."abcdefgh"];
/** The namespace of a transaction that is committed, but not finished. The recorded export lacks it. */
export const OPEN_TRANSACTION = "open-transaction";

export interface Golden {
  readonly variables: Variables;
  /** The simulated time at which the cluster was stopped. */
  readonly atMs: number;
  readonly objects: readonly { className: ClassName; name: string; region: Region; database: DatabaseDump }[];
  /** The version of the key "name" in the second home. */
  readonly versionInOtherHome: number;
  /** The entries of an export. */
  readonly exported: readonly Record<string, unknown>[];
  /** The values by namespace and key, as a listing and reads have returned them. */
  readonly values: Readonly<Record<string, Readonly<Record<string, string | null>>>>;
}

/** `set` names a recording: its format, and a suffix if that format has several. */
export const fileOf = (set: string, ending: string) => new URL(`format-${set}.${ending}`, import.meta.url);

export function readGolden(set: string): Golden {
  return JSON.parse(brotliDecompressSync(readFileSync(fileOf(set, "json.br"))).toString());
}

/** The file that the CLI of format 4 has exported from the set "4-compacted". It has both homes, and values in parts. */
export function readGoldenExport(): string {
  return brotliDecompressSync(readFileSync(fileOf("4-compacted", "export.ndjson.br"))).toString();
}

export function writeGolden(set: string, golden: Golden): void {
  // The large window finds what the replicas have in common.
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
  // A released format is frozen, so this fails if its file exists.
  writeFileSync(fileOf(set, "json.br"), brotliCompressSync(JSON.stringify(golden), { params }), { flag: "wx" });
}

/** Puts the databases under a deployment that has not been called yet. */
export async function restoreCluster({ deployment, time }: Cluster, { atMs, objects }: Golden): Promise<void> {
  await time.pass(atMs - time.nowMs);
  for (const { className, name, region, database } of objects) {
    const object = deployment.addObject(className, name, region);
    restoreDatabase(object.disk, database);
    object.watchAlarm();
  }
}

/** Returns the entries and parts. A part repeats the size and version of its entry, which are compared there. */
export function entriesIn(exported: string): Record<string, unknown>[] {
  const lines = exported.trimEnd().split("\n");
  return lines
    .map((line) => JSON.parse(line))
    .filter((line) => "key" in line && line.namespace !== OPEN_TRANSACTION)
    .map((line) => (line.type === "part" ? { ...line, size: undefined, version: undefined } : line));
}

export async function valuesIn(halo: Halo): Promise<Record<string, string | null>> {
  const values: Record<string, string | null> = {};
  for await (const { key } of halo.scan()) {
    const stream = await halo.getStream(key);
    values[key] = stream === undefined ? null : await new Response(stream).text();
  }
  return values;
}

/** Runs every feature and every kind of background work, then stops the cluster in the middle of a transaction. */
export async function recordCluster(cluster: Cluster): Promise<Golden> {
  const { deployment, halo, operator, time } = cluster;
  await operator.import(await operator.export());
  await readSlidingValue(cluster);
  await leaveGarbage(cluster);
  await compact(cluster);
  const further = {
    lifetimes,
    fills,
    "evictable values": evictableValues,
    "many keys": manyKeys,
    "deleted namespace": purgeAll,
  };
  const features = Object.entries({ ...FEATURES, ...further });
  const namespaces = features.map(([name]) => name.replaceAll(" ", "-"));
  for (const [name, write] of features) await write(halo.namespace(name.replaceAll(" ", "-")));
  await new Halo({ url: ORIGIN, token: END_USER.token, fetch: (url, init) => deployment.fetch(url, init) }).set(
    "ada:cart",
    "v",
    text,
  );
  await abortTransaction(cluster);
  const { version: versionInOtherHome } = await halo.at("oc").set("name", "oc", { tags: ["names"] });
  const slots = [...(await operator.slots()).entries()].flatMap(([slot, shard]) => (shard === 0 ? [slot] : []));
  await operator.change({ kind: "move_slots", to: 1, slots: slots.slice(0, 12) });
  await operator.change({ kind: "replace_replica", shard: 0, replica: 2, region: "weur" });
  await deployment.cron();
  // Quiescent replicas take checkpoints, and the standbys are synced.
  await time.pass(120_000);
  await operator.untilHibernated();
  const values: Record<string, Record<string, string | null>> = {};
  for (const name of namespaces) values[name] = await valuesIn(halo.namespace(name));
  const exported = entriesIn(await operator.export());
  await purgeAll(halo.namespace("recent-purges"));
  await repeatPurges(cluster);
  deployment.onCall = (call) => (isStep(call.args, "finish") ? new Promise(() => {}) : undefined);
  await transact(halo.namespace(OPEN_TRANSACTION));
  await time.pass(100);
  deployment.deploy();
  const stateful = [...deployment.objects.values()].filter(({ name }) => !isRunner(name));
  const objects = stateful.map(({ className, name, region, disk }) => {
    return { className, name, region, database: dumpDatabase(disk.observe()) };
  });
  return { variables: VARIABLES, atMs: time.nowMs, objects, versionInOtherHome, exported, values };
}

const isStep = ([packed]: readonly unknown[], kind: string) =>
  (packed as { text?: string } | undefined)?.text?.includes(`"step":{"kind":"${kind}"`) === true;

const transact = (halo: Halo) => halo.transaction({ onSuccess: KEYS.map((key) => op.set(key, key, text)) });

const manyKeys = (halo: Halo) =>
  halo.setMany(
    Array.from({ length: 600 }, (_, at) => [`key/${at}/é`, `value ${at}`]),
    text,
  );

async function fills(halo: Halo): Promise<void> {
  await halo.getOrSet("inline", () => "loaded", text);
  await halo.getOrSet("parts", () => "loaded ".repeat(160_000), text);
}

/** Leaves values whose flag was set, kept and cleared, also by a transaction. */
async function evictableValues(halo: Halo): Promise<void> {
  const options = { evictable: true };
  await halo.transaction({ onSuccess: KEYS.map((key) => op.set(key, key, text, options)) });
  await halo.touch("a", { ttlMs: DAY_MS });
  await halo.append("b", "kept");
  await halo.set("c", "kept", text);
  await halo.delete("d");
}

/**
 * Runs periodic compaction. The second home is due at once, so its copies are rewritten. The main home only ends a
 * collection, so it keeps its whole log.
 */
async function compact({ deployment, halo, time }: Cluster): Promise<void> {
  await purgeAll(halo.at("oc"));
  await fills(halo.at("oc").namespace("fills"));
  await fills(halo.namespace("compacted"));
  for (const pauseMs of [0, 8 * DAY_MS, HOUR_MS, HOUR_MS, HOUR_MS]) {
    await time.pass(pauseMs);
    await deployment.cron();
  }
}

async function purgeAll(halo: Halo): Promise<void> {
  for (const key of KEYS) await halo.set(key, key, text, { tags: ["tag"] });
  await halo.purge({ tags: ["tag"], prefixes: ["a"] });
  await halo.purge({ all: true });
}

/** After a restart, a purge whose idempotency key is known finds no barrier, and so purges the evictable values again. */
async function repeatPurges({ deployment, halo: root }: Cluster): Promise<void> {
  const halo = root.namespace("recent-purges");
  for (const soft of [false, true]) {
    const purge = () => halo.purge({ keys: KEYS, tags: ["user:Ada"], soft }, { idempotencyKey: `repeated-${soft}` });
    await purge();
    deployment.deploy();
    await purge();
  }
}

/** The remembered outcome of this transaction says that an extension of the lifetime is due. */
async function readSlidingValue({ halo, time }: Cluster): Promise<void> {
  await halo.set("{sliding}", 1, { slidingMs: 5_000 });
  await time.pass(2_000);
  await halo.transaction({ onSuccess: [op.get("{sliding}"), op.delete("{sliding}:other")] });
}

/** Writes what the garbage collector deletes, and lets it run. */
async function leaveGarbage({ deployment, halo: root, time }: Cluster): Promise<void> {
  const halo = root.namespace("garbage");
  await purgeAll(halo);
  for (const key of KEYS) await halo.increment(key, 1, { idempotencyKey: key, ttlMs: 1_000 });
  // These outcomes exceed their share of the quota.
  for (const _ of KEYS) {
    await halo.set("large", "x".repeat(200_000), text);
    await halo.getAndDelete("large", text);
  }
  await halo.transaction({ onSuccess: [op.set("single", "shard", text, { ttlMs: 1_000 })] });
  // The release of a fill lease is logged only if it has an idempotency key.
  const keyed = (url: string, init: RequestInit) => {
    const headers = new Headers(init.headers);
    if (url.includes("/v1/fills/") && init.method === "DELETE") headers.set("Idempotency-Key", "release");
    return deployment.fetch(url, { ...init, headers });
  };
  const filling = new Halo({ url: ORIGIN, token: TOKEN, namespace: "garbage", fetch: keyed });
  await filling.getOrSet("failed", () => Promise.reject(new Error("no value")), text).catch(() => undefined);
  for (let day = 0; day < 2; day++) {
    await time.pass(25 * 3_600_000);
    for (let round = 0; round < 4; round++) {
      for (const key of KEYS) await halo.delete(`absent-${key}`);
      await time.pass(500);
    }
  }
}

/** Crashes a coordinator after it has asked for votes, so that a participant aborts the attempt. */
async function abortTransaction({ deployment, halo, time }: Cluster): Promise<void> {
  deployment.onCall = ({ args, from }) => {
    if (!isStep(args, "prepare")) return;
    deployment.onCall = () => undefined;
    deployment.objects.get(from)?.crash();
  };
  const aborted = halo.namespace("aborted");
  await transact(aborted).catch(() => undefined);
  await time.pass(5_000);
  for (const key of KEYS) await aborted.delete(key);
}
