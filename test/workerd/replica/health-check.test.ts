// The parts of the health check that depend on the runtime: SQLite's rollback, and the kind of its namespaces.

import { env } from "cloudflare:workers";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { isOnCloudflare } from "../../../durable/wire/stubs/namespaces.ts";
import { healthCheck } from "../../../worker/health-check/health-check.ts";
import { healthCheckPorts } from "../../../worker/health-check/ports.ts";
import { resetCluster, shardOf, statusOf, until } from "./cluster.ts";

const bindings = env as unknown as { readonly HALO_CLUSTER: string };

afterEach(resetCluster);

test("a write test succeeds on the real storage, and is rolled back", async () => {
  const [replica] = shardOf("{tested}").replicas;
  if (replica === undefined) throw new Error("a shard has three replicas");
  const before = await statusOf(replica.name);
  const tested = await until(
    () => healthCheckPorts(bindings, bindings.HALO_CLUSTER).status(replica, { testsWrite: true }),
    (status) => status !== undefined,
  );
  expect([tested?.limit, tested?.storedBytes]).toEqual([undefined, before.storedBytes]);
});

test("outside Cloudflare, no object asks the internet for its data centre", async () => {
  // Without bindings, the namespaces are those of the Worker's exports, as under `wrangler dev`.
  expect([isOnCloudflare({}), isOnCloudflare(bindings)]).toEqual([false, false]);
  const requests = vi.spyOn(globalThis, "fetch");
  onTestFinished(() => requests.mockRestore());
  await healthCheck(healthCheckPorts(bindings, bindings.HALO_CLUSTER));
  expect(requests).not.toHaveBeenCalled();
});
