// The first request of a real cluster. Other tests wait until all replicas answer, and that starts the objects.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startLocal } from "../../tools/local/local.ts";
import { newToken } from "../../tools/local/token.ts";
import { LONG_TIMEOUTS } from "../support/real-time.ts";
import { clientOf } from "./support/cluster.ts";
import { firstSlowRequest, LOG_EVERY_WRITE } from "./support/slow-requests.ts";

test("the log names a cold start as a cause of the first write", async () => {
  const persistTo = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  onTestFinished(() => rm(persistTo, { recursive: true, force: true }));
  const logFile = path.join(persistTo, "halo.log");
  const vars = { ...LONG_TIMEOUTS, ...LOG_EVERY_WRITE };
  const cluster = await startLocal({ shards: 1, persistTo, logFile, token: newToken(), vars });
  onTestFinished(() => cluster.stop());

  await clientOf(cluster).set("key", "value");
  const { shard, causes } = await firstSlowRequest(logFile, "putValue");
  expect(shard).toBe(0);
  expect(causes).toContain("cold_start");
});
