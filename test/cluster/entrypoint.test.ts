import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { EDGE_REGION_VARIABLE, type Region } from "../../routing/regions/region.ts";
import { readReplicaPlacedIn } from "../../routing/topology/read-replicas.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { Runtime } from "../../tools/local/runtime/runtime.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { LONG_TIMEOUTS } from "../support/real-time.ts";
import { parseServedBy } from "../support/served-by.ts";

const SUPPORT = "test/cluster/support/entrypoint";

/** Starts a Worker with the voters in Europe, and beside it a guest with a service binding. `region`: that of its edge. */
async function start(name: string, region?: Region): Promise<{ readonly url: string; readonly guestUrl: string }> {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const port = await freePort();
  const config = readWorkerConfig({
    ...LONG_TIMEOUTS,
    HALO_HOME: "weur",
    HALO_SHARDS: "1",
    HALO_READ_REPLICAS: "apac,oc",
  });
  const runtime = await Runtime.start(
    {
      ...config,
      name,
      vars: { ...config.vars, ...(region && { [EDGE_REGION_VARIABLE]: region }) },
      workerPath: await buildWorker(`${SUPPORT}/${name}.ts`),
      dataDir: path.join(directory, "data"),
      port: 0,
      guests: [
        {
          name: "guest",
          workerPath: await buildWorker(`${SUPPORT}/guest.ts`),
          compatibilityDate: config.compatibilityDate,
          services: [{ binding: "HALO", service: name, entrypoint: "HaloEntrypoint" }],
          port,
        },
      ],
    },
    { runDir: directory, logFile: path.join(directory, "log") },
  );
  onTestFinished(async () => {
    await runtime.stop();
    await rm(directory, { recursive: true, force: true });
  });
  return { url: runtime.url, guestUrl: `http://${LOOPBACK}:${port}` };
}

interface Calls {
  readonly made: number;
  readonly seen: number;
  readonly servedBy?: string;
}

async function call(url: string): Promise<Calls> {
  const response = await fetch(url);
  expect(response.status).toBe(200);
  return (await response.json()) as Calls;
}

const replicaOf = ({ servedBy = "" }: Calls) => parseServedBy(servedBy)?.replica;

test.each([
  ["extends", "extending"],
  ["delegates to", "delegating"],
])("an entrypoint that %s Halo's sees every call of its own Worker", async (_, name) => {
  const { url } = await start(name);
  // The entrypoint also sees retries, so this asks until there was none.
  await expect.poll(() => call(url).then(({ made, seen }) => seen - made)).toBe(0);
});

test("an embedded client serves concurrent requests, after their replies too, and outlives those that end", async () => {
  const { url } = await start("embedded");
  const ask = async (action: string, key: string) => await (await fetch(`${url}/${action}/${key}`)).json();
  const keys = Array.from({ length: 20 }, (_, at) => `k${at}`);
  await Promise.all(keys.map((key) => ask("set-later", key)));
  await expect.poll(() => Promise.all(keys.map((key) => ask("get", key)))).toEqual(keys);
  // Race: a read joins the batch of a request that has ended.
  const found = await Promise.all(
    keys.map(async (key) => (await Promise.all([ask("abandon", key), ask("get", key)]))[1]),
  );
  expect(found).toEqual(keys);
});

// Race: while a read replica starts or is slow, a voter answers instead. So the tests ask until it has answered.
describe("a binding gets the read replica of the region in which Halo runs", () => {
  test("in Halo's own Worker", async () => {
    const { url } = await start("extending", "apac");
    const served = async () => replicaOf(await call(url));
    await expect.poll(served).toBe(readReplicaPlacedIn("apac").replica);
  });

  test("through HaloKV, for a read with a cacheTtl", async () => {
    const { url } = await start("kv", "oc");
    const served = async () => replicaOf(await call(url));
    await expect.poll(served).toBe(readReplicaPlacedIn("oc").replica);
  });

  test("in another Worker, over a service binding", async () => {
    const { url, guestUrl } = await start("extending", "oc");
    const served = async () => {
      await call(guestUrl);
      return replicaOf(await call(`${url}/last`));
    };
    await expect.poll(served).toBe(readReplicaPlacedIn("oc").replica);
  });
});
