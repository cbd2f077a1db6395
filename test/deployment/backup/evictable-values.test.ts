// An import leaves out the values that were written as evictable, unless it is asked for them or their namespace
// evicts nothing.

import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { PART_BYTES_MAX } from "../../../common/keys/limits.ts";
import { sealedSegment } from "../../../worker/admin/backup/segment-lines.ts";
import { collect } from "../../support/collect.ts";
import { runCli } from "../../support/platform/cli.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import { type Cluster, Platform } from "../../support/platform/fixture.ts";

const SMALL = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" };
const LEDGER = { HALO_NAMESPACES: '{"ledger": {"evict": false}, "other": {"evict": false}}' };
const LARGE = "x".repeat(PART_BYTES_MAX + 1);
const ALL = ["kept", "large", "small"];

let platform: Platform;
let file: string;

beforeEach(async () => {
  file = path.join(await mkdtemp(path.join(tmpdir(), "halo-test-")), "backup.ndjson");
  platform = new Platform();
});

afterEach(async () => {
  platform.close();
  await rm(path.dirname(file), { recursive: true });
});

const deploy = (variables = {}) => platform.deploy({ ...SMALL, ...variables });
const clientOf = ({ halo }: Cluster, namespace: string) => (namespace === "" ? halo : halo.namespace(namespace));
const keysOf = (cluster: Cluster, namespace = "") => collect(clientOf(cluster, namespace).scan(), ({ key }) => key);
const segmentsOf = (text: string) => text.split(/(?=\{"halo":"export")/);

/** Deploys a cluster in which each namespace has a kept value, and a large and a small evictable one. */
async function filled(namespaces: readonly string[], variables = {}): Promise<Cluster> {
  const source = deploy(variables);
  for (const namespace of namespaces) {
    const halo = clientOf(source, namespace);
    await halo.set("kept", 1);
    await halo.set("large", LARGE, { evictable: true });
    await halo.getOrSet("small", () => 1);
  }
  return source;
}

/** Returns the file as a release of format 5 has written it. */
async function asVersion2(text: string): Promise<string> {
  const segments = segmentsOf(text).map(async (segment) => {
    const [header, ...lines] = segment
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    const end = { ...lines.pop(), sha256: undefined };
    const texts = [{ ...header, version: 2, evict: undefined }, ...lines].map((line) => JSON.stringify(line));
    return new TextDecoder().decode(await sealedSegment(texts, end));
  });
  return (await Promise.all(segments)).join("");
}

async function importEach({ deployment }: Cluster, text: string): Promise<void> {
  const headers = { Authorization: `Bearer ${TOKEN}`, "Idempotency-Key": "import" };
  for (const body of segmentsOf(text)) {
    const response = await deployment.fetch(`${ORIGIN}/admin/v1/import`, { method: "POST", headers, body });
    expect(response.status, await response.text()).toBe(200);
  }
}

describe("over HTTP", () => {
  test.for(["if-absent", "overwrite"])("the mode %s does not bring back a purged value", async (mode) => {
    const { halo, operator } = await filled([""]);
    const text = await operator.export();
    await halo.purge({ all: true });
    const reply = JSON.parse(await operator.send("POST", `/admin/v1/import?mode=${mode}`, text));
    expect(reply).toMatchObject({ complete: true, entries: 3, stored: 1, skipped: 0, expired: 0, evictable: 2 });
    expect(await halo.getOrSet("small", () => 2)).toBe(2);
  });

  test("the parts of a value that is left out reach no shard", async () => {
    const [source, target] = [await filled([""]), deploy()];
    await target.operator.import(await source.operator.export());
    const { namespaces } = JSON.parse(await target.operator.send("GET", "/admin/v1/namespaces?wake=true"));
    expect(namespaces).toMatchObject([{ keys: 1, bytes: expect.toSatisfy((bytes) => bytes < 1_000) }]);
  });

  test("the option restores them", async () => {
    const [text, target] = [await (await filled([""])).operator.export(), deploy()];
    const send = async (value: string) =>
      JSON.parse(await target.operator.send("POST", `/admin/v1/import?include_evictable=${value}`, text));
    await expect(send("yes")).rejects.toThrow(/malformed-query/);
    expect(await send("false")).toMatchObject({ stored: 1, evictable: 2 });
    expect(await send("true")).toMatchObject({ stored: 2, skipped: 1, evictable: 0 });
    expect(await keysOf(target)).toEqual(ALL);
  });

  test("a value that has expired counts as expired, because the option would not restore it", async () => {
    const { halo, operator, time } = deploy();
    await halo.set("page", 1, { evictable: true, ttlMs: 60_000 });
    const text = await operator.export();
    await time.pass(120_000);
    expect(await operator.import(text)).toMatchObject({ expired: 1, evictable: 0 });
  });
});

describe("a namespace that evicts nothing is restored whole", () => {
  test("by the rules of the importing cluster", async () => {
    const namespaces = ["kv.sessions", "ledger", "pages"];
    const [source, target] = [await filled(namespaces), deploy(LEDGER)];
    expect(await target.operator.import(await source.operator.export())).toMatchObject({ stored: 7, evictable: 2 });
    expect(await Promise.all(namespaces.map((name) => keysOf(target, name)))).toEqual([ALL, ALL, ["kept"]]);
  });

  test("by the rules of the exporting cluster, also if each segment comes in a request of its own", async () => {
    const [source, target] = [await filled(["ledger", "pages"], LEDGER), deploy()];
    await importEach(target, await source.operator.export());
    expect([await keysOf(target, "ledger"), await keysOf(target, "pages")]).toEqual([ALL, ["kept"]]);
  });

  test("by a pattern of either cluster, unless another rule wins", async () => {
    const rules = { HALO_NAMESPACES: '{"t-*": {"evict": false}, "t-free": {}}' };
    for (const [ofSource, ofTarget] of [
      [rules, {}],
      [{}, rules],
    ]) {
      const [source, target] = [await filled(["t-1", "t-free"], ofSource), deploy(ofTarget)];
      await importEach(target, await source.operator.export());
      expect([await keysOf(target, "t-1"), await keysOf(target, "t-free")]).toEqual([ALL, ["kept"]]);
    }
  });

  test("from its own export, which names no other namespace", async () => {
    const [source, target] = [await filled(["ledger"], LEDGER), deploy()];
    await runCli(source, ["export", file, "-n", "ledger"]);
    expect(await readFile(file, "utf8")).not.toContain("other");
    await runCli(target, ["import", file]);
    expect(await keysOf(target, "ledger")).toEqual(ALL);
  });

  test("if it got its rule while a value in parts was exported", async () => {
    const [source, target] = [await filled(["ledger"]), deploy()];
    let segments = 0;
    const text = await source.operator.export(() => {
      if (++segments === 2) source.deployment.deploy(LEDGER);
    });
    await importEach(target, text);
    expect(await keysOf(target, "ledger")).toEqual(ALL);
  });

  test.for<[string, (target: Cluster, text: string) => Promise<unknown>]>([
    ["in one request", ({ operator }, text) => operator.import(text)],
    [
      "in a resumed request",
      async ({ operator }, text) => {
        const [first = ""] = segmentsOf(text);
        await operator.import(first);
        await operator.send("POST", `/admin/v1/import?resume=${first.slice(-67, -3)}`, text);
      },
    ],
    ["by the CLI", (target) => runCli(target, ["import", file])],
    [
      "by the CLI with -n and --skip",
      async (target) => {
        await target.halo.namespace("ledger").set("kept", 1);
        await target.halo.namespace("pages").set("kept", 1);
        await runCli(target, ["import", file, "-n", "ledger", "--skip", "1"]);
      },
    ],
  ])("from a file of version 2, whose first segment alone has the rules, %s", async ([, restore]) => {
    const [source, target] = [await filled(["ledger", "pages"], LEDGER), deploy()];
    const text = await asVersion2(await source.operator.export());
    await writeFile(file, text);
    await restore(target, text);
    expect([await keysOf(target, "ledger"), await keysOf(target, "pages")]).toEqual([ALL, ["kept"]]);
  });

  test("control: a namespace of KV that both clusters evict loses only its evictable values", async () => {
    const variables = { HALO_NAMESPACES: '{"kv.cache": {"evict": true}}' };
    const [source, target] = [await filled(["kv.cache"], variables), deploy(variables)];
    await importEach(target, await source.operator.export());
    expect(await keysOf(target, "kv.cache")).toEqual(["kept"]);
  });
});

describe("the CLI", () => {
  test("counts the values of all homes that it has left out, and names the option that restores them", async () => {
    const homes = { HALO_HOME: "weur,oc" };
    const [source, target] = [await filled([""], homes), deploy(homes)];
    await source.halo.at("oc").getOrSet("page", () => 1);
    await runCli(source, ["export", file]);
    expect(await runCli(target, ["import", file])).toMatchObject({
      status: EXIT.ok,
      stdout: "1 stored, 0 skipped, 0 expired, 3 evictable left out\n",
      stderr: expect.stringContaining("--include-evictable"),
    });
    const { stdout } = await runCli(target, ["import", file, "--json"]);
    expect(JSON.parse(stdout)).toMatchObject({ entries: 4, stored: 0, skipped: 1, evictable: 3 });
    expect(await runCli(target, ["import", file, "--include-evictable"])).toMatchObject({
      stdout: "3 stored, 1 skipped, 0 expired\n",
      stderr: expect.not.stringContaining("evictable"),
    });
    expect([await keysOf(target), await target.halo.at("oc").get("page")]).toEqual([ALL, 1]);
  });
});
