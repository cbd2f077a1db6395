// An export never harms an existing file, and an import changes only what the user has selected.

import { getEventListeners } from "node:events";
import { truncateSync, writeFileSync } from "node:fs";
import { mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { onZone } from "../../support/cloudflare-network.ts";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { HAS_FILE_MODES } from "../../support/file-modes.ts";
import { runCli } from "../../support/platform/cli.ts";
import { type Cluster, Platform } from "../../support/platform/fixture.ts";

const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1" };
let platform: Platform;
let cluster: Cluster;
let file: string;
let partial: string;
let backup: string;

/** The cluster behind Cloudflare's network. */
const zone = () => ({ deployment: { fetch: onZone((url, init) => cluster.deployment.fetch(url, init)) } });
const exportTo = (...args: string[]) => runCli(zone(), ["export", file, ...args]);
const importFrom = (...args: string[]) => runCli(zone(), ["import", file, "--mode", "overwrite", ...args]);
const textOf = (name: string) => readFile(name, "utf8");
const KEYS = Array.from({ length: 150 }, (_, at) => `key ${at}`);
/** A text in which no two parts of a large value are equal. */
const largeText = (length: number, mark: string) =>
  Array.from({ length: length / 10 }, (_, at) => `${mark}${at} `.padEnd(10)).join("");
const refused = (status: number, text: string) => ({ status, stderr: expect.stringContaining(text) });

beforeEach(async () => {
  file = path.join(await mkdtemp(path.join(tmpdir(), "halo-test-")), "backup.ndjson");
  partial = `${file}.partial`;
  platform = new Platform();
  cluster = platform.deploy(SMALL);
  await cluster.halo.setMany(KEYS.map((key) => [key, "old"] as const));
  await exportTo();
  backup = await textOf(file);
});

afterEach(async () => {
  platform.close();
  await rm(path.dirname(file), { recursive: true });
});

test("an import restores only the selected namespace, with its large values", async () => {
  const clients = [cluster.halo, cluster.halo.namespace("a"), cluster.halo.namespace("a.b")];
  const texts = clients.map((_, at) => largeText(1_100_000, `${at}:`));
  const states = () =>
    Promise.all(
      clients.map(async (each, at) => {
        const text = await each.get<string>("large");
        return text === texts[at] ? "restored" : text?.slice(0, 100);
      }),
    );
  for (const [at, each] of clients.entries()) await each.set("large", texts[at] ?? "");
  await exportTo("--force");
  for (const each of clients) await each.set("large", "new");
  expect(await importFrom("-n", "b")).toMatchObject(refused(EXIT.usage, 'no entry of the namespace "b"'));
  expect((await importFrom("-n", "a")).stdout).toBe("1 stored, 0 skipped, 0 expired in the namespace a\n");
  expect(await states()).toEqual(["new", "restored", "new"]);
  expect((await importFrom("-n", "")).output).toContain("151 stored");
  expect(await states()).toEqual(["restored", "restored", "new"]);
});

test("an import skips no more segments than there are, and refuses a file without its first", async () => {
  await cluster.halo.purge({ all: true });
  expect((await importFrom("--skip", "1")).stdout).toMatch(/^50 stored/);
  expect(await cluster.halo.getMany(KEYS.toSorted())).toEqual(KEYS.map((_, at) => (at < 100 ? undefined : "old")));
  expect(await importFrom("--skip", "3")).toMatchObject(refused(EXIT.usage, "at most 2"));
  await writeFile(file, backup.slice(backup.lastIndexOf('{"halo"')));
  expect(await importFrom()).toMatchObject(refused(EXIT.failed, "segments are missing; nothing was sent"));
});

test("an export in an outage keeps the last backup, until --resume completes the new one", async () => {
  await cluster.halo.set("more", 1);
  cluster.deployment.onCall = () => {
    throw new Error("Network connection lost.");
  };
  expect([(await exportTo("--force")).status, await textOf(file)]).toEqual([EXIT.unavailable, backup]);
  cluster.deployment.onCall = () => undefined;
  // The partial file is empty, so nothing shows that this command continues the same export.
  expect(await exportTo("--resume", "-n", "other")).toMatchObject(refused(EXIT.conflict, "pass --force"));
  expect(await textOf(file)).toBe(backup);
  expect((await exportTo("--force", "--resume")).stdout).toContain("151 entries");
  expect(await readdir(path.dirname(file))).toEqual(["backup.ndjson"]);
});

test("--resume calls no earlier export complete without asking the cluster", async () => {
  expect(await exportTo("--resume")).toMatchObject(refused(EXIT.conflict, "to resume"));
  await rename(file, partial);
  await cluster.halo.set("more", 1);
  expect(await exportTo()).toMatchObject(refused(EXIT.conflict, "pass --resume"));
  expect((await exportTo("--resume")).stdout).toContain("151 entries");
  await cluster.halo.purge({ all: true });
  expect((await importFrom()).stdout).toContain("151 stored");
  expect(await cluster.halo.getMany([...KEYS, "more"])).toEqual([...KEYS.map(() => "old"), 1]);
});

test("--resume changes no file that it does not recognize", async () => {
  const newer = backup.replace(/"version":\d+/, '"version":99');
  for (const [ofFile, ofPartial] of [
    ["notes", backup],
    [backup, "notes"],
    [backup, newer],
  ] as const) {
    await writeFile(file, ofFile);
    await writeFile(partial, ofPartial);
    expect((await exportTo("--resume")).status).toBe(EXIT.conflict);
    expect([await textOf(file), await textOf(partial)]).toEqual([ofFile, ofPartial]);
  }
});

test("another Worker does not continue an export, although its cluster has the same name", async () => {
  await writeFile(partial, backup.slice(0, -9));
  const staging = platform.deploy(SMALL);
  staging.deployment.name = "staging";
  expect(await runCli(staging, ["export", file, "--resume"])).toMatchObject(refused(EXIT.usage, "cannot continue"));
  expect([await textOf(file), await textOf(partial)]).toEqual([backup, backup.slice(0, -9)]);
});

test("race: an export does not continue after a recovery, whose versions its first segment does not cover", async () => {
  cluster = platform.deploy({ ...SMALL, HALO_STANDBY: "enam" });
  await cluster.halo.setMany(KEYS.map((key) => [key, "old"] as const));
  await exportTo("--force");
  await rename(file, partial);
  await cluster.time.pass(120_000);
  await cluster.operator.loseHomeAndRecover("enam");
  expect(await exportTo("--resume")).toMatchObject(refused(EXIT.usage, "start again"));
  expect((await exportTo("--force")).stdout).toContain("150 entries");
});

test("versions rise in a new cluster, after an import of one namespace that was interrupted and continued", async () => {
  const { version } = await cluster.halo.namespace("z").set("key", "restored");
  await exportTo("--force");
  cluster = platform.deploy(SMALL);
  cluster.deployment.onCall = ({ args }) =>
    args[0] === "purge" && Promise.reject(new Error("Network connection lost."));
  const [advice = ""] = /--skip \d+/.exec((await importFrom("-n", "z")).stderr) ?? [];
  cluster.deployment.onCall = () => undefined;
  expect((await importFrom("-n", "z", ...advice.split(" "))).stdout).toMatch(/^1 stored/);
  const entry = await cluster.halo.namespace("z").getEntry("key");
  expect(entry?.value).toBe("restored");
  expect(entry?.version).toBeGreaterThan(version);
});

test("segments leave no listeners behind, whose memory would grow with the file", async () => {
  const { signal } = new AbortController();
  await runCli(cluster, ["export", file, "--force"], undefined, signal);
  expect(getEventListeners(signal, "abort")).toEqual([]);
});

test("an import that reaches a quota says that it is incomplete", async () => {
  const namespaces = { "": { evict: false, quotaBytesPerShard: 65_536 } };
  await cluster.halo.set("large", "x".repeat(100_000));
  await exportTo("--force");
  cluster = platform.deploy({ ...SMALL, HALO_NAMESPACES: JSON.stringify(namespaces) });
  const result = await importFrom();
  expect(result).toMatchObject(refused(EXIT.failed, "the import is incomplete; pass `--skip 1`"));
  expect(result.stderr).not.toContain("nothing was changed");
});

test.runIf(IS_FULL_EFFORT)(
  "an import warns if the cluster has evicted its values, and not after the cluster has grown",
  async () => {
    for (let at = 0; at < 40; at++)
      await cluster.halo.namespace("a").set(`key ${at}`, "x".repeat(50_000), { evictable: true });
    await exportTo("--force");
    const HALO_NAMESPACES = JSON.stringify({ a: { quotaBytesPerShard: 1_500_000 } });
    cluster = platform.deploy({ ...SMALL, HALO_SHARDS: "1-3", HALO_NAMESPACES });
    const move = (...args: string[]) => importFrom("--include-evictable", ...args);
    expect((await move()).stderr).toContain("of 190 imported keys no longer exist");
    expect((await move("-n", "a")).stderr).toContain("of 40 imported keys no longer exist");
    await cluster.operator.publish({ kind: "resize", shards: 3 });
    await cluster.operator.untilSettled();
    expect(await move()).toMatchObject({ status: EXIT.ok, stderr: expect.not.stringContaining("keys") });
  },
);

test("an import that stops within a large value continues at its first part", async () => {
  const text = largeText(2_200_000, "");
  await cluster.halo.namespace("a").set("large", text);
  await rm(file);
  await exportTo("-n", "a");
  cluster = platform.deploy(SMALL);
  const hasEntry = async ({ body }: RequestInit) => (await new Response(body).text()).includes('"type":"entry"');
  const fetch = async (url: string, init: RequestInit) =>
    (await hasEntry(init)) ? Promise.reject(new Error("lost")) : cluster.deployment.fetch(url, init);
  const { stderr } = await runCli({ deployment: { fetch } } as unknown as Cluster, ["import", file]);
  const [advice = ""] = /--skip \d+/.exec(stderr) ?? [];
  expect((await importFrom(...advice.split(" "))).stdout).toMatch(/^1 stored/);
  // A failure of `toBe` would print megabytes.
  expect((await cluster.halo.namespace("a").get("large")) === text).toBe(true);
});

test("race: an import fails if its file is cut after the check", async () => {
  await cluster.halo.set("large", "x".repeat(500_000));
  await exportTo("--force");
  cluster.deployment.onCall = () => truncateSync(file, 400_000);
  expect(await importFrom()).toMatchObject(refused(EXIT.failed, "changed during the import"));
});

test("race: an export keeps a file that another program has created meanwhile", async () => {
  await rm(file);
  cluster.deployment.onCall = () => writeFileSync(file, "notes");
  expect([(await exportTo()).status, await textOf(file)]).toEqual([EXIT.conflict, "notes"]);
});

test.runIf(HAS_FILE_MODES)("only its owner can read an export", async () => {
  expect((await stat(file)).mode & 0o777).toBe(0o600);
});

test("--resume refuses another namespace, and says how to continue", async () => {
  await rename(file, partial);
  expect(await exportTo("--resume", "-n", "a")).toMatchObject(refused(EXIT.usage, "with the same --namespace"));
});

test("a value goes from a file into the cluster, and back", async () => {
  await runCli(cluster, ["set", "copy", "--file", file]);
  await runCli(cluster, ["get", "copy", "--output", partial]);
  expect(await textOf(partial)).toBe(backup);
});

test("an export names its namespaces, and --force replaces only an export of the same", async () => {
  for (const args of [
    ["-n", ""],
    ["-n", "misspelt"],
    ["--format", "wrangler"],
  ])
    expect(await exportTo("--force", ...args)).toMatchObject(refused(EXIT.conflict, "is an export of all namespaces"));
  expect([await textOf(file), await readdir(path.dirname(file))]).toEqual([backup, ["backup.ndjson"]]);
  expect((await exportTo("--force")).stdout).toContain("from all namespaces, complete");
  await writeFile(file, "notes");
  expect((await exportTo("--force", "-n", "")).stdout).toContain("from the default namespace, complete");
  expect(JSON.parse((await exportTo("--force", "-n", "", "--json")).stdout)).toMatchObject({ namespace: "" });
  expect(await exportTo("--force")).toMatchObject(refused(EXIT.conflict, "is an export of the default namespace"));
  expect((await importFrom()).stdout).toContain("in the default namespace");
});

test("settings go into the environment in CLOUDFLARE_ENV, which Wrangler deploys", async () => {
  const configuration = path.join(path.dirname(file), "wrangler.json");
  const vars = { HALO_DEFAULT_CONSISTENCY: "eventual" };
  await writeFile(configuration, JSON.stringify({ vars, env: { staging: { vars } } }, null, 2));
  const args = ["import", file, "--settings", configuration];
  const { stdout } = await runCli({ ...cluster, environment: { CLOUDFLARE_ENV: "staging" } }, args);
  const after = JSON.parse(await textOf(configuration));
  expect([after.vars, after.env.staging.vars.HALO_DEFAULT_CONSISTENCY]).toEqual([vars, ""]);
  expect(stdout).toContain("the environment staging of");
});

test("settings go into the environment that a .env file selects for Wrangler", async () => {
  const [before, vars] = [process.cwd(), { HALO_DEFAULT_CONSISTENCY: "eventual" }];
  vi.stubEnv("CLOUDFLARE_ENV", undefined);
  onTestFinished(() => void vi.unstubAllEnvs());
  process.chdir(path.dirname(file));
  try {
    await writeFile(".env", "CLOUDFLARE_ENV=staging\n");
    await writeFile("wrangler.json", JSON.stringify({ vars, env: { staging: { vars } } }, null, 2));
    await runCli({ ...cluster, environment: process.env }, ["import", file, "--settings", "wrangler.json"]);
    const after = JSON.parse(await textOf("wrangler.json"));
    expect([after.vars, after.env.staging.vars.HALO_DEFAULT_CONSISTENCY]).toEqual([vars, ""]);
  } finally {
    process.chdir(before);
  }
});

test("settings need --env if .env.production selects an environment for Vite", async () => {
  const configuration = path.join(path.dirname(file), "wrangler.json");
  const vars = { HALO_DEFAULT_CONSISTENCY: "eventual" };
  await writeFile(path.join(path.dirname(file), ".env.production"), "CLOUDFLARE_ENV=live\n");
  await writeFile(configuration, JSON.stringify({ vars, env: { live: { vars } } }, null, 2));
  const args = ["import", file, "--settings", configuration];
  expect(await runCli(cluster, args)).toMatchObject(refused(EXIT.usage, "pass --env live"));
  await runCli(cluster, [...args, "--env", ""]);
  const after = JSON.parse(await textOf(configuration));
  expect([after.vars.HALO_DEFAULT_CONSISTENCY, after.env.live.vars]).toEqual(["", vars]);
});

test("--force does not replace an export of KV data if --format is forgotten", async () => {
  await rm(file);
  // The command tells the format by the file's first 32 bytes, which end within a character of this key.
  await cluster.halo.namespace("kv.sessions").set("ユーザーのセッション:1", "value");
  const args = ["--force", "-n", "sessions"];
  for (const _night of [1, 2]) expect((await exportTo(...args, "--format", "wrangler")).stdout).toContain("1 entry");
  expect(await exportTo(...args)).toMatchObject(refused(EXIT.conflict, "is an export of KV data"));
  expect(JSON.parse(await textOf(file))).toHaveLength(1);
});

test("Wrangler's format has no evictable values, so its import replaces one with a kept value", async () => {
  const kv = cluster.halo.namespace("kv.bulk");
  await kv.set("key", "old", { evictable: true });
  await writeFile(file, JSON.stringify([{ key: "key", value: "1", evictable: true }]));
  expect((await importFrom("-n", "bulk")).stderr).toContain("ignoring the fields evictable");
  const entries = (await cluster.operator.export()).split("\n").filter((line) => line.includes('"kv.bulk"'));
  expect(entries.map((line) => JSON.parse(line))).toEqual([expect.objectContaining({ key: "key", value: "MQ==" })]);
  expect(entries[0]).not.toContain("evictable");
});
