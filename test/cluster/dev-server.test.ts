// The development servers of Next.js, Nuxt and SvelteKit get their bindings from Wrangler's `getPlatformProxy`, whose
// calls block the process by default. A caller that waits for another in the same process must let that one run.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Hono } from "hono";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { getPlatformProxy } from "wrangler";
import { cache } from "../../client/adapters/hono.ts";
import { httpCache } from "../../client/adapters/http.ts";
import { Halo, type HaloBinding } from "../../client/index.ts";
import { freePort } from "../../tools/local/ports.ts";
import { homeIn } from "../support/home.ts";
import { LONG_TIMEOUTS, TIMEOUT_MS } from "../support/real-time.ts";
import { Command } from "./support/command.ts";

const TEST_TIMEOUT_MS = 120_000;
/** Long enough for the second caller to begin its wait. */
const LOAD_MS = 300;
/** Below the shortest default fill lease, of ten seconds, and far above what the calls need. */
const PROMPT_MS = 8_000;

let directory: string;
let cluster: Command | undefined;
let platform: Awaited<ReturnType<typeof getPlatformProxy<{ HALO: HaloBinding }>>>;

beforeAll(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const options = ["--data", directory, "--port", String(await freePort()), "--replicas", "1", "--shards", "1"];
  const variables = { HALO_DEADLINE_MS: LONG_TIMEOUTS.HALO_DEADLINE_MS, ...homeIn(directory) };
  cluster = new Command(process.execPath, ["tools/start/main.ts", ...options], variables);
  await cluster.untilOutput(/Ctrl-C to stop/);
  const services = [{ binding: "HALO", service: "halo", entrypoint: "HaloEntrypoint" }];
  const config = JSON.stringify({ compatibility_date: "2026-11-01", services });
  await writeFile(path.join(directory, "wrangler.json"), config);
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  await cluster?.dispose();
  await rm(directory, { recursive: true, force: true });
}, TEST_TIMEOUT_MS);

// Each test gets a binding that has never been called, as the first page of a development server does.
beforeEach(async () => {
  for (const [name, value] of Object.entries(homeIn(directory))) vi.stubEnv(name, value);
  vi.stubEnv("CLOUDFLARE_CF_FETCH_ENABLED", "false");
  platform = await getPlatformProxy({ configPath: path.join(directory, "wrangler.json"), persist: false });
}, TEST_TIMEOUT_MS);

afterEach(async () => {
  await platform.dispose();
  vi.unstubAllEnvs();
}, TEST_TIMEOUT_MS);

/** Each request of an application creates its own client. On a busy machine, it must not take Halo to be down. */
function client(): Halo {
  return new Halo({ binding: platform.env.HALO, deadlineMs: TIMEOUT_MS, fallbackAfterMs: TIMEOUT_MS });
}

const CALLERS: Readonly<Record<string, (load: () => Promise<string>) => Promise<unknown>>> = {
  getOrSet: (load) => client().getOrSet("product", load),
  "cache.fetch": async (load) => {
    const options = { ttlMs: 60_000, fetch: async () => new Response(await load()) };
    return await (await httpCache(client()).fetch("https://api.example.com/prices", options)).text();
  },
  "the middleware": async (load) => {
    const app = new Hono().use(cache({ halo: client(), ttlMs: 60_000 })).get("/", async (c) => c.text(await load()));
    return await (await app.request("https://shop.example.com/")).text();
  },
};

test.each(Object.entries(CALLERS))(
  "simultaneous misses of %s share one load, and do not wait for the end of its lease",
  async (_, call) => {
    const load = vi.fn(() => sleep(LOAD_MS, "tea"));
    const startMs = performance.now();
    expect(await Promise.all([call(load), call(load), call(load)])).toEqual(["tea", "tea", "tea"]);
    expect(performance.now() - startMs).toBeLessThan(PROMPT_MS);
    expect(load).toHaveBeenCalledTimes(1);
  },
  TEST_TIMEOUT_MS,
);

test(
  "a caller that waits for a lock gets it when the holder in the same process has released it",
  async () => {
    const steps: string[] = [];
    const work = async () => {
      steps.push("begin");
      steps.push(await sleep(LOAD_MS, "end"));
    };
    await Promise.all([1, 2].map(() => client().withLock("job", work, { waitMs: PROMPT_MS })));
    expect(steps).toEqual(["begin", "end", "begin", "end"]);
  },
  TEST_TIMEOUT_MS,
);

test(
  "small values, and large ones that travel as streams, arrive whole",
  async () => {
    for (const value of ["small", "large".repeat(600_000)]) {
      await client().set("value", value);
      expect((await client().get("value")) === value).toBe(true);
    }
  },
  TEST_TIMEOUT_MS,
);
