// An export file stays importable, although the stored format and the settings of the build that wrote it are not
// supported. Never regenerate the file.

import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { runCli } from "../support/platform/cli.ts";
import { withCluster } from "../support/platform/fixture.ts";

const FILE = path.join(import.meta.dirname, "golden/export-1.ndjson");
const VARIABLES = { HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_HOME: "weur,oc" };

test("the values of the checked-in export are imported", () =>
  withCluster(VARIABLES, async (cluster) => {
    const { halo } = cluster;
    expect((await runCli(cluster, ["import", FILE])).stdout).toBe("3 stored, 0 skipped, 0 expired\n");
    expect(await halo.namespace("flags").getEntry("dark-mode")).toMatchObject({
      value: true,
      tags: ["ui"],
      metadata: "é",
    });
    expect(await halo.increment("visits")).toBe(8);
    expect(await halo.at("oc").get("name")).toBe("oc");
  }));

test("its settings are imported, with a note for each value that a deployment would refuse", async () => {
  const file = path.join(await mkdtemp(path.join(tmpdir(), "halo-test-")), "halo.env");
  onTestFinished(() => rm(path.dirname(file), { recursive: true }));
  expect(
    await withCluster(VARIABLES, (cluster) => runCli(cluster, ["import", FILE, "--settings", file])),
  ).toMatchObject({
    status: EXIT.ok,
    stderr: expect.stringMatching(/is session.*\n.*the field reads/),
  });
  const namespaces = { flags: {}, a: { evict: false }, reads: { evict: false, ttlMs: 5 } };
  expect(await readFile(file, "utf8")).toBe(`HALO_NAMESPACES=${JSON.stringify(namespaces)}\n`);
});
