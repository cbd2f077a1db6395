// The only test of `npm test` in real time. It shows that the Worker builds, and that the real runtime can run it.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Halo, text } from "../../client/index.ts";
import { startLocal } from "../../tools/local/local.ts";
import { newToken } from "../../tools/local/token.ts";

test("workerd serves a PUT and a GET", async () => {
  const persistTo = await mkdtemp(path.join(tmpdir(), "halo-smoke-"));
  onTestFinished(() => rm(persistTo, { recursive: true, force: true }));
  const cluster = await startLocal({ shards: 1, persistTo, token: newToken() });
  onTestFinished(() => cluster.stop());
  // A busy machine may miss the cluster's own deadlines, so the client retries for much longer than by default.
  const halo = new Halo({ url: cluster.url, token: cluster.token, deadlineMs: 120_000, retry: { attemptsMax: 100 } });

  await halo.set("greeting", "hello", text);

  expect(await halo.get("greeting", text)).toBe("hello");
});
