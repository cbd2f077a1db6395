// HALO_KV in workerd: every part of an application reaches Halo through its unchanged KV binding, in each phase.

import { Miniflare } from "miniflare";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { buildWorker } from "../../tools/local/build.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { manifestOf } from "../../tools/local/runtime/runtime-plan.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";

const OBJECT = { type: "durable-object", storage: "sqlite" } as const;
const PLACES = "alarm constructor entrypoint hono imported object queue scheduled stored workflow".split(" ");
const TIMEOUT = { timeout: 120_000 };
const namespace = "kv.sessions";

let manifest: ReturnType<typeof manifestOf>;
beforeAll(async () => {
  manifest = manifestOf(await buildWorker("test/cluster/support/kv/application.ts"));
}, TIMEOUT.timeout);

/** Starts the application, and returns a function that requests a path. */
async function start(HALO_KV: Record<string, Record<string, string>>, ...flags: readonly string[]) {
  const home = HALO_KV.SESSIONS?.home;
  const config = {
    name: "app",
    compatibilityDate: readWorkerConfig().compatibilityDate,
    // The first flag lets the application send itself events.
    compatibilityFlags: ["service_binding_extra_handlers", ...flags],
    manifest,
    env: {
      SESSIONS: { type: "kv", id: "sessions" },
      PLAIN: { type: "kv", id: "sessions" },
      HALO: { type: "worker", worker: "app", exportName: "HaloKV", props: { namespace, ...(home && { home }) } },
      BUCKET: { type: "r2", name: "bucket" },
      FLOW: { type: "workflow", name: "flow", worker: "app", exportName: "Flow" },
      HALO_KV: { type: "json", value: HALO_KV },
      ...(home && { HALO_HOME: { type: "text", value: `weur,${home}` } as const }),
      HALO_SHARDS: { type: "text", value: "1" },
      HALO_REPLICAS: { type: "text", value: "1" },
    } as const,
    exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT, Room: OBJECT },
  };
  const runtime = new Miniflare({
    host: LOOPBACK,
    cf: false,
    handleStructuredLogs: () => undefined,
    workers: [{ config }],
  });
  onTestFinished(() => runtime.dispose().catch(() => undefined));
  const url = await runtime.ready;
  return async (path: string) => await (await fetch(new URL(path, url))).json();
}

test.each([
  { phase: { read: "kv" }, inKV: PLACES, source: ["kv", "1", "refused"] },
  { phase: { read: "halo" }, inKV: PLACES, source: ["halo", "1", 1] },
  { phase: {}, inKV: [], source: ["halo", "1", 1] },
])("with $phase, every handler and class uses the stores of that phase", TIMEOUT, async ({ phase, inKV, source }) => {
  const get = await start({ SESSIONS: { namespace, ...(phase as Record<string, string>) } });
  expect(await get("/write")).toBe("written");
  await expect.poll(() => get("/keys"), { timeout: 30_000 }).toEqual({ halo: PLACES, kv: inKV });
  expect(await get("/source")).toEqual(source);
});

test("a binding with a home writes where a service binding with that home reads", TIMEOUT, async () => {
  const get = await start({ SESSIONS: { namespace, home: "oc" } });
  expect(await get("/write")).toBe("written");
  await expect.poll(() => get("/keys"), { timeout: 30_000 }).toEqual({ halo: PLACES, kv: [] });
});

test("race: a stored binding throws after the last step of a migration, instead of reading KV", TIMEOUT, async () => {
  const get = await start({ SESSIONS: { namespace } });
  expect(await get("/unbound")).toContain("TypeError: the KV binding SESSIONS was removed");
});

test("a stored binding follows HALO_KV in an isolate that survives deployments", TIMEOUT, async () => {
  const get = await start({});
  expect(await get("/redeployed")).toBe("written");
  await expect
    .poll(() => get("/keys"), { timeout: 30_000 })
    .toEqual({
      halo: ["2 migrating", "3 listed", "4 hidden"],
      kv: ["1 unlisted", "2 migrating", "5 removed"],
    });
});

test("a second copy of the module still tells Workers KV from Halo", TIMEOUT, async () => {
  const get = await start({ SESSIONS: { namespace } });
  expect([await get("/reload"), await get("/keys")]).toEqual([
    "reloaded",
    { halo: ["only in Halo"], kv: ["only in KV"] },
  ]);
});

test("objects read inside blockConcurrencyWhile while other requests of the isolate read too", TIMEOUT, async () => {
  const get = await start({ SESSIONS: { namespace } });
  expect(await get("/gated")).toEqual(["1"]);
});

test(
  "a reader that overwrites and transfers its bytes does not affect those that share its call",
  TIMEOUT,
  async () => {
    const get = await start({ SESSIONS: { namespace } });
    expect(await get("/transferred")).toEqual(["value"]);
  },
);

test("text beyond RPC's limit is stored, and R2 gets the whole value from 30 slow readers", TIMEOUT, async () => {
  const get = await start({ SESSIONS: { namespace } });
  expect([await get("/text"), await get("/video")]).toEqual([true, 0]);
  const readers = Array.from({ length: 30 }, (_, at) => get(`/slow/${at % 2 === 0 ? "SESSIONS" : "HALO"}`));
  expect(await Promise.all(readers)).toEqual(readers.map(() => 2_000_000));
});

test.each([
  [{ SESSIONS: { namespace, raed: "kv" } }, "HALO_KV is"],
  [{ SESIONS: { namespace } }, "HALO_KV lists SESIONS: expected a KV binding"],
])("the Worker does not start with %j", TIMEOUT, async (value, message) => {
  await expect(start(value)).rejects.toThrow(message);
});

test("a backfill refuses to run while HALO_KV has no effect", TIMEOUT, async () => {
  const get = await start({ SESSIONS: { namespace, read: "kv" } }, "disallow_importable_env");
  expect(await get("/source")).toContain("HALO_KV has no effect");
});
