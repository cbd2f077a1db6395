// HALO_JURISDICTION in plain workerd, which has neither jurisdictions nor data centres.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, test } from "vitest";
import { Halo } from "../../client/index.ts";
import { startLocal } from "../../tools/local/local.ts";
import { type Endpoint, untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { runHalo } from "./support/halo-command.ts";

const WAIT = { timeoutMs: 60_000, everyMs: 300 };

function run({ url, token }: Endpoint, args: readonly string[]) {
  return runHalo(args, { environment: { HALO_URL: url, HALO_TOKEN: token }, cwd: tmpdir() });
}

async function placementCheck(cluster: Endpoint): Promise<unknown> {
  const { checks } = JSON.parse((await run(cluster, ["doctor", "--json"])).stdout);
  return checks.find(({ name }: { readonly name: string }) => name === "placement");
}

test("plain workerd runs a cluster with a jurisdiction, and its replicas look up no data centre", async (context) => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  context.onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const vars = { HALO_JURISDICTION: "eu" };
  const cluster = await startLocal({ shards: 1, vars, persistTo: directory, token: newToken() });
  context.onTestFinished(() => cluster.stop());
  await untilAllAnswer(cluster, WAIT.timeoutMs);
  expect(await new Halo({ url: cluster.url, token: cluster.token }).increment("count")).toBe(1n);
  expect(await placementCheck(cluster)).toMatchObject({
    verdict: "pass",
    text: expect.stringContaining("outside Cloudflare"),
  });
});
