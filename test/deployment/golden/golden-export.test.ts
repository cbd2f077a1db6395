// An export file stays importable, although the stored format and the settings of the build that wrote it are not
// supported. Never regenerate the files.

import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { crc32 } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { runCli } from "../../support/platform/cli.ts";
import { type Cluster, withCluster } from "../../support/platform/fixture.ts";
import { entriesIn, readGolden, readGoldenExport, restoreCluster } from "./golden.ts";

const FILE = path.join(import.meta.dirname, "export-1.ndjson");
const VARIABLES = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_HOME: "weur,oc" };

async function temporaryFile(name: string): Promise<string> {
  const folder = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  return path.join(folder, name);
}

async function succeed(cluster: Cluster, ...args: string[]): Promise<void> {
  expect(await cluster.time.until(runCli(cluster, args))).toMatchObject({ status: EXIT.ok });
}

/** The entries and parts of a file, without the versions and times that an import assigns anew. */
function contentOf(file: string): readonly object[] {
  return entriesIn(file).map((line) => ({
    ...line,
    value: crc32(`${line.value}`),
    version: undefined,
    modifiedMs: undefined,
    expiresMs: line.slidingMs ?? line.staleMs ?? line.expiresMs,
  }));
}

/** Imports the file into a new cluster at the time `atMs`, and returns an export of that cluster. */
function restored(file: string, atMs: number): Promise<string> {
  return withCluster(VARIABLES, async (cluster) => {
    await cluster.time.pass(atMs - cluster.time.nowMs);
    await succeed(cluster, "import", file);
    await succeed(cluster, "export", `${file}.again`);
    return readFile(`${file}.again`, "utf8");
  });
}

test("the values of the checked-in export are imported", () =>
  withCluster(VARIABLES, async (cluster) => {
    const { halo } = cluster;
    expect((await runCli(cluster, ["import", FILE])).stdout).toBe("3 stored, 0 skipped, 0 expired\n");
    expect(await halo.namespace("flags").getEntry("dark-mode")).toMatchObject({
      value: true,
      tags: ["ui"],
      metadata: "é",
    });
    expect(await cluster.operator.export()).not.toContain('"evictable"');
    expect(await halo.increment("visits")).toBe(8);
    expect(await halo.at("oc").get("name")).toBe("oc");
  }));

/**
 * Each file has the tag `User:Ada` on a kept value, on an evictable one, and on one that got it from Cache-Tag. It also
 * has an evictable value in a namespace with `"evict": false`.
 */
test.for([
  { version: 2, tag: "user:ada", afterPurge: undefined },
  { version: 3, tag: "User:Ada", afterPurge: "Ada" },
])("the values and tags of an export of version $version keep their meaning", ({ version, tag, afterPurge }) =>
  withCluster(VARIABLES, async (cluster) => {
    const { halo } = cluster;
    const file = path.join(import.meta.dirname, `export-${version}.ndjson`);
    const { stdout } = await runCli(cluster, ["import", file]);
    expect(stdout).toBe("3 stored, 0 skipped, 0 expired, 1 evictable left out\n");
    expect(await halo.at("oc").namespace("ledger").get("entry")).toBe(7);
    await succeed(cluster, "import", file, "--include-evictable");
    expect(await halo.getMany(["session", "cached", "page"])).toEqual(["Ada", "tea", "html"]);
    expect((await halo.head("session"))?.tags).toEqual([tag]);
    await halo.purge({ tags: ["USER:ADA"] });
    expect(await halo.getMany(["session", "cached", "page"])).toEqual([afterPurge, undefined, undefined]);
  }),
);

test("the settings of the export of version 1 are imported, with a note for each value that a deployment would refuse", async () => {
  const file = await temporaryFile("halo.env");
  expect(
    await withCluster(VARIABLES, (cluster) => runCli(cluster, ["import", FILE, "--settings", file])),
  ).toMatchObject({
    status: EXIT.ok,
    stderr: expect.stringMatching(/is session.*\n.*the field reads/),
  });
  const namespaces = { flags: {}, a: { evict: false }, reads: { evict: false, ttlMs: 5 } };
  expect(await readFile(file, "utf8")).toBe(`HALO_NAMESPACES=${JSON.stringify(namespaces)}\n`);
});

test("an export of version 1 is imported whole, and its loaded values are kept", async () => {
  const [file, exported] = [await temporaryFile("backup.ndjson"), readGoldenExport()];
  await writeFile(file, exported);
  const again = await restored(file, readGolden("4-compacted").atMs);
  expect(contentOf(again)).toEqual(contentOf(exported));
  expect(contentOf(again)).toContainEqual(expect.objectContaining({ namespace: "fills", parts: 2 }));
  expect(again).not.toContain('"evictable"');
});

test("an export of version 1 that has stopped within a value is resumed after the upgrade, and imported", async () => {
  const [file, exported] = [await temporaryFile("backup.ndjson"), readGoldenExport()];
  const golden = readGolden("4-compacted");
  await writeFile(`${file}.partial`, exported.slice(0, exported.indexOf('"part":1')));
  await withCluster(golden.variables, async (cluster) => {
    await restoreCluster(cluster, golden);
    await succeed(cluster, "export", file, "--resume");
  });
  const versions = (await readFile(file, "utf8")).match(/(?<="halo":"export","version":)\d+/g);
  expect(versions?.join("")).toMatch(/^113+$/);
  expect(contentOf(await restored(file, golden.atMs))).toEqual(contentOf(exported));
});
