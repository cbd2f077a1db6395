// A restore does not undo the idempotency keys that the cluster remembers. docs/operate/restore.md says how to replay.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { runCli } from "../../support/platform/cli.ts";
import { withCluster } from "../../support/platform/fixture.ts";

const PASSAGE = "restore.md#replay-later-writes";

test("`import` says that a replay needs new keys, and with those each event counts once", () =>
  withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_STANDBY: "off" }, async (cluster) => {
    const { halo } = cluster;
    const folder = await mkdtemp(path.join(tmpdir(), "halo-test-"));
    onTestFinished(() => rm(folder, { recursive: true }));
    const file = path.join(folder, "backup.ndjson");
    const count = (idempotencyKey: string) => halo.increment("usage", 1, { idempotencyKey });
    await count("event-1");
    await runCli(cluster, ["export", file]);
    await count("event-2");
    // An import that stores nothing has undone nothing.
    expect((await runCli(cluster, ["import", file])).stderr).not.toContain(PASSAGE);
    expect((await runCli(cluster, ["import", file, "--mode", "overwrite"])).stderr).toContain(PASSAGE);

    expect([await count("event-2"), await halo.get("usage")]).toEqual([2, 1]);
    for (const key of ["restore-1:event-2", "restore-1:event-2", "event-2"]) await count(key);
    expect(await halo.get("usage")).toBe(2);
  }));
