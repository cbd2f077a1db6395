// HALO_JURISDICTION in plain workerd, which has neither jurisdictions nor data centres.

import { expect, onTestFinished, test } from "vitest";
import { clientOf, startCluster } from "./support/cluster.ts";
import { runHalo } from "./support/halo-command.ts";

test("plain workerd runs a cluster with a jurisdiction, and its replicas look up no data centre", async () => {
  const cluster = await startCluster({ vars: { HALO_JURISDICTION: "eu" } });
  onTestFinished(cluster.stop);
  expect(await clientOf(cluster).increment("count")).toBe(1);
  const options = { environment: { HALO_URL: cluster.url, HALO_TOKEN: cluster.token }, cwd: cluster.directory };
  const { checks } = JSON.parse((await runHalo(["doctor", "--json"], options)).stdout);
  expect(checks.find(({ name }: { readonly name: string }) => name === "placement")).toMatchObject({
    verdict: "pass",
    text: expect.stringContaining("outside Cloudflare"),
  });
});
