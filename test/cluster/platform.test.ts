// Halo in real workerd under the profiles of the platform. A busy machine only adds time, so the tests of imposed
// durations assert lower bounds.

import { readFile } from "node:fs/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { openCallsMaxOf } from "../../cli/selftest/estimates.ts";
import { text } from "../../client/index.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { injectFault, PLATFORM_MAIN } from "../../tools/local/platform.ts";
import { answeringReplicas, untilAllAnswer } from "../../tools/local/status.ts";
import { profileNamed } from "../../tools/platform/profiles.ts";
import type { Latency } from "../../verification/platform-figures.ts";
import { experimentReplySchema, PROBE_OPEN_CALLS } from "../../worker/admin/probe-schemas.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { apiOf, clientOf, startCluster } from "./support/cluster.ts";

describe("the imposed figures", () => {
  const exactly = (ms: number): Latency => ({ p50Ms: ms, p99Ms: ms });
  /** Timers may fire a millisecond early, and a request passes several. */
  const ROUNDING_MS = 10;
  const profile = {
    ...profileNamed("free"),
    dataCentres: { AMS: 1 },
    roundTrip: exactly(100),
    write: exactly(200),
    create: exactly(0),
    coldStart: exactly(500),
    openCallsMax: 1,
  };
  let cluster: TemporaryCluster;

  async function timed(work: () => Promise<unknown>): Promise<number> {
    const startMs = performance.now();
    await work();
    return performance.now() - startMs + ROUNDING_MS;
  }

  beforeAll(async () => {
    cluster = await startCluster({ platform: profile, shards: 3 });
    await clientOf(cluster).set("k", "v", text);
  });
  afterAll(() => cluster?.stop());

  test("a read takes a round trip, and a write also waits for the output gate", async () => {
    expect(await timed(() => clientOf(cluster).get("k", text))).toBeGreaterThan(100);
    expect(await timed(() => clientOf(cluster).set("k", "v", text))).toBeGreaterThan(300);
  });

  test("calls beyond the limit of open calls wait", async () => {
    expect(await timed(() => apiOf(cluster).call("GET", "/v1/status"))).toBeGreaterThan(300);
  });

  test("the probe finds the limit on an object's open calls", async () => {
    const response = await fetch(`${cluster.url}/admin/v1/probe`, {
      method: "POST",
      headers: { Authorization: `Bearer ${cluster.token}`, "Content-Type": "application/json" },
      body: JSON.stringify({ kind: "object_open_calls" }),
    });
    const { calls } = experimentReplySchema.parse(await response.json());
    expect([calls.length, openCallsMaxOf([calls])]).toEqual([PROBE_OPEN_CALLS, 1]);
  });

  test("an object learns the data centre that was drawn for it", async () => {
    const headers = { Authorization: `Bearer ${cluster.token}` };
    const view = async () => (await fetch(`${cluster.url}/admin/v1/cluster`, { headers })).text();
    await expect.poll(view, { timeout: TIMEOUT_MS, interval: 200 }).toMatch(/"colo": ?"AMS"/);
  });

  test("a stall of the storage holds a write back", async () => {
    const replicas = answeringReplicas(await untilAllAnswer(cluster, TIMEOUT_MS));
    const stallAndWrite = async () => {
      for (const { name } of replicas) await injectFault(cluster, { kind: "stall", object: name, forMs: 1_000 });
      await clientOf(cluster).set("k", "v", text);
    };
    expect(await timed(stallAndWrite)).toBeGreaterThan(1_200);
  });

  test("after a deployment, objects start cold and have their data", async () => {
    await injectFault(cluster, { kind: "deploy" });
    expect(await timed(async () => expect(await clientOf(cluster).get("k", text)).toBe("v"))).toBeGreaterThan(600);
  });

  test("only the root token injects a fault", async () => {
    await expect(injectFault({ ...cluster, token: "other" }, { kind: "deploy" })).rejects.toThrow("401");
  });
});

test("the model replaces the runtime's clock before the Worker keeps a reference to it", async () => {
  const bundle = await readFile(await buildWorker(PLATFORM_MAIN), "utf8");
  expect(bundle.match(/Date\.now(?= ?=[^=])|\("Date",/g)).toEqual(["Date.now", '("Date",']);
});
