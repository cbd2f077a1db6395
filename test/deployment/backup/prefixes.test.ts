// With `--prefix`, an export and an import cover every key of one namespace that has the prefix, and no other key.

import { existsSync } from "node:fs";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { type Halo, text } from "../../../client/index.ts";
import { collect } from "../../support/collect.ts";
import { runCli } from "../../support/platform/cli.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, Platform } from "../../support/platform/fixture.ts";
import { clientOf, FOUR_HOMES } from "../../support/platform/homes.ts";

const VARIABLES = { HALO_SHARDS: "2", HALO_REPLICAS: "1" };
const ACME = ["-n", "shop", "--prefix", "acme:"];
const IN_ACME = 'the prefix "acme:" of the namespace shop';
const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${1000 + at}`);
/** The tenant begins and ends within a segment, and the first and the last segment have none of its keys. */
const OWN = ["acme:", ...keysOf("acme:", 149)];
const KEYS = ["ACME:1", "acme", ...keysOf("acme-labs:", 120), ...OWN, "acme;", ...keysOf("x-acme:", 150)];

let platform: Platform;
let cluster: Cluster;
let shop: Halo;
let file: string;

const exportTo = (...args: string[]) => runCli(cluster, ["export", file, ...args]);
const importFrom = (...args: string[]) => runCli(cluster, ["import", file, "--mode", "overwrite", ...args]);
const refused = (status: number, part: string) => ({ status, stderr: expect.stringContaining(part) });
const write = (halo: Halo, keys: readonly string[], value: string) =>
  halo.setMany(
    keys.map((key) => [key, value] as const),
    text,
  );

async function keysWith(halo: Halo, wanted: string): Promise<string[]> {
  const items = await collect(halo.scan({ values: text }), (item) => item);
  return items.filter(({ value }) => value === wanted).map(({ key }) => key);
}

async function linesOfFile(): Promise<Record<string, unknown>[]> {
  return (await readFile(file, "utf8"))
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
}

const keysInFile = async () => (await linesOfFile()).filter(({ type }) => type === "entry").map(({ key }) => key);

beforeEach(async () => {
  file = path.join(await mkdtemp(path.join(tmpdir(), "halo-test-")), "backup.ndjson");
  platform = new Platform();
  cluster = platform.deploy(VARIABLES);
  shop = cluster.halo.namespace("shop");
  await write(shop, KEYS, "old");
  await write(cluster.halo, ["acme:default"], "old");
});

afterEach(async () => {
  platform.close();
  await rm(path.dirname(file), { recursive: true });
});

describe("an export", () => {
  test("has only the keys of its prefix, and records the prefix in each segment", async () => {
    expect((await exportTo(...ACME)).stdout).toContain(`150 entries in ${file}, from ${IN_ACME}, complete`);
    expect(await keysInFile()).toEqual(OWN);
    const headers = (await linesOfFile()).filter(({ halo }) => halo === "export");
    expect(headers.map(({ prefix }) => prefix)).toEqual(["acme:", "acme:"]);
    const result = JSON.parse((await exportTo(...ACME, "--force", "--json")).stdout);
    expect(result).toMatchObject({ namespace: "shop", prefix: "acme:", entries: 150 });
  });

  test.for(["halo", "wrangler"])("in the format %s warns only if it finds no key, and succeeds", async (format) => {
    await write(cluster.halo.namespace("kv.shop"), ["k"], "v");
    expect(await exportTo("-n", "shop", "--format", format)).toMatchObject({ status: EXIT.ok, stderr: "" });
    await rm(file);
    expect(await exportTo("-n", "shpo", "--format", format)).toMatchObject({
      status: EXIT.ok,
      stderr: expect.stringMatching(/^warning: found no key in the namespace (kv\.)?shpo, so the export is empty/),
    });
  });

  test("covers the default namespace without -n", async () => {
    expect((await exportTo("--prefix", "acme:")).stdout).toContain('the prefix "acme:" of the default namespace');
    expect(await keysInFile()).toEqual(["acme:default"]);
  });

  test("resumes and replaces only a file of the same prefix", async () => {
    await exportTo(...ACME);
    const saved = await readFile(file, "utf8");
    const others = [[], ["-n", "shop"], ["-n", "shop", "--prefix", "acme"], ["--prefix", "acme:"]];
    for (const args of [...others, [...ACME, "--format", "wrangler"]])
      expect(await exportTo("--force", ...args)).toMatchObject(refused(EXIT.conflict, `is an export of ${IN_ACME}`));
    await rm(file);
    await writeFile(`${file}.partial`, saved.slice(0, -200));
    for (const args of others)
      expect(await exportTo("--resume", ...args)).toMatchObject(refused(EXIT.usage, "same --namespace and --prefix"));
    expect((await exportTo("--resume", ...ACME)).stderr).toContain("continuing");
    expect(await keysInFile()).toEqual(OWN);
  });

  test("of a prefix does not replace that of its whole namespace", async () => {
    await exportTo("-n", "shop");
    expect(await exportTo("--force", ...ACME)).toMatchObject(refused(EXIT.conflict, `and not of ${IN_ACME}`));
  });

  test("over HTTP refuses a prefix that would select other keys than it seems to", async () => {
    const get = (query: string) =>
      cluster.deployment.fetch(`${ORIGIN}/admin/v1/export?${query}`, { headers: { Authorization: `Bearer ${TOKEN}` } });
    for (const query of ["prefix=acme:", "namespace=shop&prefix=", "namespace=shop&prefix=acme:*"])
      expect(await (await get(query)).text()).toContain("malformed-query");
    await exportTo(...ACME);
    const cursor = (await linesOfFile()).find(({ type }) => type === "end")?.cursor;
    expect(await (await get(`namespace=shop&cursor=${cursor}`)).text()).toContain("malformed-cursor");
  });
});

describe("an import", () => {
  test("restores one prefix of a whole backup, and leaves the other keys and their versions", async () => {
    await exportTo();
    await write(shop, KEYS, "new");
    await write(cluster.halo, ["acme:default"], "new");
    const versions = () => collect(shop.scan({ prefix: "acme-labs:" }), ({ version }) => version);
    const before = await versions();
    expect((await importFrom(...ACME)).stdout).toBe(`150 stored, 0 skipped, 0 expired in ${IN_ACME}\n`);
    expect([await keysWith(shop, "old"), await keysWith(cluster.halo, "old")]).toEqual([OWN, []]);
    expect(await versions()).toEqual(before);
    const result = JSON.parse((await importFrom("--prefix", "acme:", "--json")).stdout);
    expect(result).toMatchObject({ namespace: "", prefix: "acme:", stored: 1 });
  });

  test("checks the segments of other tenants too", async () => {
    await exportTo();
    await writeFile(file, (await readFile(file, "utf8")).replace("x-acme:1149", "x-acme:9999"));
    await shop.purge({ all: true });
    expect(await importFrom(...ACME)).toMatchObject(refused(EXIT.failed, "checksum mismatch"));
    expect(await shop.count()).toBe(0);
  });

  test("fails if its prefix matches no key, also in the empty export of that prefix", async () => {
    await exportTo();
    const result = await importFrom("--prefix", "acme-labs:");
    expect(result).toMatchObject(refused(EXIT.usage, 'no key in the prefix "acme-labs:" of the default namespace'));
    await rm(file);
    const none = ["-n", "shop", "--prefix", "none:"];
    expect((await exportTo(...none)).stdout).toMatch(/^0 entries/);
    expect(await importFrom(...none)).toMatchObject(refused(EXIT.usage, "nothing was sent"));
    expect((await importFrom()).stdout).toMatch(/^0 stored/);
  });

  test("of the export of a prefix names the keys that both the file and the options cover", async () => {
    await exportTo(...ACME);
    await write(shop, KEYS, "new");
    expect((await importFrom("--prefix", "acme:100")).stdout).toContain('prefix "acme:100" of the namespace shop');
    expect(await keysWith(shop, "old")).toEqual(keysOf("acme:", 10));
    for (const args of [[], ["-n", "shop"], ["--prefix", "ac"]])
      expect((await importFrom(...args)).stdout).toBe(`150 stored, 0 skipped, 0 expired in ${IN_ACME}\n`);
    expect(await importFrom("--prefix", "acme-labs:")).toMatchObject(refused(EXIT.usage, `an export of ${IN_ACME}`));
  });

  test("continues with the --skip that it has advised", async () => {
    await exportTo();
    await shop.purge({ all: true });
    const fetch = async (url: string, init: RequestInit) =>
      (await new Response(init.body).text()).includes("acme:1148")
        ? Promise.reject(new Error("lost"))
        : cluster.deployment.fetch(url, init);
    const { stderr } = await runCli({ deployment: { fetch } }, ["import", file, ...ACME]);
    const stored = await shop.count();
    expect([stderr, stored]).toEqual([expect.stringContaining("--skip 2"), 77]);
    expect((await importFrom(...ACME, "--skip", "2")).stdout).toMatch(/^73 stored/);
    expect(await keysWith(shop, "old")).toEqual(OWN);
  });

  test("warns of evicted keys, although the namespace has more keys than were imported", async () => {
    for (const key of keysOf("large:", 12)) await shop.set(key, "x".repeat(50_000), { evictable: true });
    await exportTo();
    const HALO_NAMESPACES = JSON.stringify({ shop: { quotaBytesPerShard: 400_000 } });
    cluster = platform.deploy({ ...VARIABLES, HALO_SHARDS: "1", HALO_NAMESPACES });
    expect((await importFrom(...ACME)).stderr).not.toContain("imported keys");
    const { stderr } = await importFrom("-n", "shop", "--prefix", "large:", "--include-evictable");
    expect(stderr).toContain("of 12 imported keys no longer exist");
  });
});

test.for([
  [["--prefix", "acme:*"], 'write "acme:" instead'],
  [["--prefix", "*"], "omit the prefix"],
  [["--prefix", ""], "the prefix is empty"],
  [["--prefix", "acme:", "--prefix", "x-acme:"], "--prefix"],
] as const)("both commands refuse %j before they touch a file", async ([args, advice]) => {
  for (const run of [exportTo, importFrom]) expect(await run(...args)).toMatchObject(refused(EXIT.usage, advice));
  expect([existsSync(file), existsSync(`${file}.partial`)]).toEqual([false, false]);
});

test("--settings takes no prefix, because settings apply to all tenants", async () => {
  await exportTo();
  expect(await importFrom(...ACME, "--settings", `${file}.env`)).toMatchObject(refused(EXIT.usage, "--settings"));
  expect(existsSync(`${file}.env`)).toBe(false);
});

test.for(["a*b:", 'a"\\ +&%#:', "é😀:"])("the prefix %s is taken literally", async (prefix) => {
  await write(shop, [`${prefix}1`, "aXb:1"], "odd");
  await exportTo("-n", "shop", "--prefix", prefix);
  await shop.purge({ all: true });
  await importFrom("--prefix", prefix);
  expect(await keysWith(shop, "odd")).toEqual([`${prefix}1`]);
});

test.for([
  ["a whole backup", []],
  ["the export of the prefix", ACME],
] as const)("%s restores the large values of the prefix, and sends no part of another", async ([, args]) => {
  const large = Array.from({ length: 110_000 }, (_, at) => `${at}`.padEnd(10)).join("");
  for (const key of ["acme-labs:large", "acme:large", "acme;"]) await shop.set(key, large, text);
  await exportTo(...args);
  await shop.purge({ all: true });
  const sent: string[] = [];
  const fetch = async (url: string, init: RequestInit) => {
    sent.push(...((await new Response(init.body).text()).match(/(?<="type":"part".{0,30}"key":")[^"]+/g) ?? []));
    return await cluster.deployment.fetch(url, init);
  };
  expect((await runCli({ deployment: { fetch } }, ["import", file, ...ACME])).stdout).toMatch(/^151 stored/);
  // A failure of `toBe` would print a megabyte.
  const isRestored = (await shop.get("acme:large", text)) === large;
  expect([sent, isRestored]).toEqual([["acme:large", "acme:large"], true]);
});

test("a prefix covers every home, or the one of --home", async () => {
  cluster = platform.deploy({ ...FOUR_HOMES, HALO_REPLICAS: "1", HALO_HOME: "weur,enam,oc" });
  const shops = (["weur", "enam", "oc"] as const).map((home) => clientOf(cluster, home).namespace("shop"));
  const restored = () => Promise.all(shops.map((each) => keysWith(each, "old")));
  for (const [at, each] of shops.entries()) await write(each, at === 0 ? ["other"] : [`acme:${at}`, "other"], "old");
  expect((await exportTo(...ACME)).stdout).toContain("2 entries of weur, enam, oc");
  for (const each of shops) await each.purge({ all: true });
  expect(await importFrom(...ACME, "--home", "weur")).toMatchObject(refused(EXIT.usage, "has no key"));
  await importFrom(...ACME, "--home", "oc");
  expect(await restored()).toEqual([[], [], ["acme:2"]]);
  expect((await importFrom(...ACME)).stderr).not.toContain("imported key");
  expect(await restored()).toEqual([[], ["acme:1"], ["acme:2"]]);
});

test("a prefix selects keys in Wrangler's format, whose other items are still checked", async () => {
  const kv = cluster.halo.namespace("kv.shop");
  const items = ["other", "acme:1", "acme", "acme:1"].map((key, at) => ({ key, value: `${at}` }));
  await writeFile(file, JSON.stringify([...items, { key: "other", value: 1 }]));
  expect(await importFrom(...ACME)).toMatchObject(refused(EXIT.failed, "item 4"));
  await writeFile(file, JSON.stringify(items));
  expect(await importFrom("--prefix", "none:")).toMatchObject(refused(EXIT.usage, 'no key with the prefix "none:"'));
  expect((await importFrom(...ACME)).stdout).toContain('in the prefix "acme:" of the namespace kv.shop');
  expect([await kv.count(), await kv.get("acme:1", text)]).toEqual([1, "3"]);
  await importFrom("-n", "shop");
  expect((await exportTo(...ACME, "--format", "wrangler", "--force")).stdout).toContain("1 entry of the prefix");
  expect(JSON.parse(await readFile(file, "utf8"))).toEqual([{ key: "acme:1", value: "3" }]);
});

test("the restore of one tenant does not advise the settings of the backup, which apply to all", async () => {
  await exportTo();
  const raised = platform.deploy({ ...VARIABLES, HALO_NAMESPACES: '{"shop":{"quotaBytesPerShard":1000000}}' });
  const noteOf = async (...args: string[]) => (await runCli(raised, ["import", file, ...args])).stderr;
  const differs = "the export has different values for HALO_NAMESPACES: ";
  expect(await noteOf()).toContain(`${differs}--settings <file> imports them`);
  for (const args of [ACME, ["-n", "shop"], ["--prefix", "acme:"]]) {
    expect(await noteOf(...args)).toContain(`${differs}the cluster keeps its own`);
  }
});
