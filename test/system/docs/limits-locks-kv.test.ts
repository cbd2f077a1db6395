// Runs the examples of the guides to rate limits, locks and the KV interface against a Halo in memory, and checks what
// their pages claim.

import { DatabaseSync } from "node:sqlite";
import { Hono } from "hono";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import * as client from "../../../client/index.ts";
import * as kv from "../../../client/kv/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { withCluster } from "../../support/platform/fixture.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { type Names, runBlock } from "./run-block.ts";

const DAY_MS = 86_400_000;

function codeOf(guide: string): string {
  const page = `docs/use/${guide}.md`;
  const blocks = blocksOfPage(page, read(page)).filter(({ language }) => language === "ts");
  return blocks.map(({ code }) => code).join("\n");
}

/** Runs all blocks of a guide as one module. `post` calls one of its routes, and waits for the background work. */
async function start(guide: string, names: Names) {
  const [app, halo] = [new Hono(), createTestHalo()];
  app.onError((error, c) => c.text(error.message, 500));
  await runBlock(codeOf(guide), { "halo-cache": client }, { app, halo, ...names });
  const post = async (route: string, headers: Record<string, string> = {}) => {
    const background: Promise<unknown>[] = [];
    const waitUntil = (work: Promise<unknown>) => void background.push(work);
    const context = { waitUntil, passThroughOnException: () => undefined, props: {} };
    const request = new Request(`https://example.com${route}`, { method: "POST", headers });
    const response = await app.fetch(request, {}, context);
    await Promise.all(background);
    return response;
  };
  return { halo, post };
}

describe("rate-limits.md", () => {
  test("the sixth login from one network gets a 429 with Retry-After", async () => {
    const { halo, post } = await start("rate-limits", { logIn: async () => new Response("Welcome") });
    const logIn = (address: string) => post("/login", { "CF-Connecting-IP": address });
    for (let count = 1; count <= 5; count++) expect((await logIn(`2001:db8::${count}`)).status).toBe(200);
    const refused = await logIn("2001:db8::6");
    expect(refused.status).toBe(429);
    expect((await logIn("192.0.2.7")).status).toBe(200);
    halo.clock.advance(Number(refused.headers.get("Retry-After")) * 1_000);
    expect((await logIn("2001:db8::6")).status).toBe(200);
  });

  test.for(["sliding_window", "fixed_window", "token_bucket"] as const)(
    "with a cost of 0, a %s says `allowed` although nothing is left",
    async (algorithm) => {
      const halo = createTestHalo();
      const rule = { algorithm, limit: 1, windowMs: DAY_MS };
      await halo.rateLimit("ada", rule);
      expect(await halo.rateLimit("ada", rule)).toMatchObject({ allowed: false });
      expect(await halo.rateLimit("ada", { ...rule, cost: 0 })).toMatchObject({ allowed: true, remaining: 0 });
    },
  );

  test("reservations keep concurrent requests within the budget, and unused tokens are refunded", async () => {
    let used = 0;
    const askModel = async () => {
      used += 3_000;
      return { answer: "42", tokens: 3_000 };
    };
    const { halo, post } = await start("rate-limits", { askModel, signedInUserId: async () => "ada" });
    await Promise.all(Array.from({ length: 12 }, () => post("/ask")));
    // Without the refunds, only two reservations of 4,000 would fit.
    for (let count = 0; count < 12; count++) await post("/ask");
    expect(used).toBe(9_000);
    const left = await halo.rateLimit("tokens:ada", { limit: 10_000, windowMs: 3_600_000, cost: 0 });
    expect(left.remaining).toBe(1_000);
    const refused = await post("/ask");
    expect(refused.status).toBe(429);
    expect(Number(refused.headers.get("Retry-After"))).toBeGreaterThan(0);
  });

  test("a monthly quota lasts for the longest month, starts again with the next, and then expires", async () => {
    vi.setSystemTime("2027-01-01T00:00:00Z");
    onTestFinished(() => void vi.useRealTimers());
    const { halo, post } = await start("rate-limits", { render: async () => "", signedInUserId: async () => "ada" });
    const january = () => halo.namespace("quotas").get("exports:ada:2027-01");
    const pass = (ms: number) => vi.setSystemTime(Date.now() + ms);

    const responses = await Promise.all(Array.from({ length: 102 }, () => post("/export")));
    expect(responses.map(({ status }) => status).filter((status) => status !== 200)).toEqual([429, 429]);
    pass(31 * DAY_MS - 1);
    expect([(await post("/export")).status, await january()]).toEqual([429, 100]);
    pass(1);
    expect((await post("/export")).status).toBe(200);
    pass(DAY_MS);
    expect(await january()).toBeUndefined();
  });

  test("a refused cost is not counted", async () => {
    const halo = createTestHalo();
    const charge = (cost: number) => halo.rateLimit("tokens", { limit: 10_000, windowMs: DAY_MS, cost });
    await charge(9_000);
    expect(await charge(3_000)).toMatchObject({ allowed: false, remaining: 1_000 });
    expect(await charge(1)).toMatchObject({ allowed: true, remaining: 999 });
  });

  test("a fixed window of a day ends at midnight UTC", async () => {
    const daily = { limit: 1, windowMs: DAY_MS, algorithm: "fixed_window" } as const;
    const { resetAt } = await createTestHalo().rateLimit("daily", daily);
    expect(new Date(resetAt).toISOString()).toMatch(/T00:00:00\.000Z$/);
  });
});

test("atomic-updates.md: a read extends a counter's sliding lifetime, and an increment does not", async () => {
  const halo = createTestHalo();
  const count = (key: string) => halo.increment(key, 1, { slidingMs: 60_000 });
  await Promise.all([count("read"), count("incremented")]);
  halo.clock.advance(50_000);
  await Promise.all([halo.get("read"), count("incremented")]);
  // This write follows the extension, which the read has started in the background.
  await halo.set("other", 1);
  halo.clock.advance(50_000);
  expect([await count("read"), await count("incremented")]).toEqual([2, 1]);
});

test("atomic-updates.md: the version of a missing entry is refused, except by compareAndSet", async () => {
  const halo = createTestHalo();
  const entry = await halo.getEntry("cart");
  await halo.set("cart", "of another request");
  expect(await halo.compareAndSet("cart", entry?.version, "mine")).toMatchObject({ stored: false });
  await expect(halo.set("cart", "mine", { ifVersion: entry?.version })).rejects.toThrow("malformed-condition");
  expect(await halo.get("cart")).toBe("of another request");
});

describe("locks.md", () => {
  /** Returns the page's table, and as much of a D1 binding as the page uses. */
  function createDatabase() {
    const database = new DatabaseSync(":memory:");
    onTestFinished(() => database.close());
    database.exec("CREATE TABLE report (html TEXT, token INTEGER); INSERT INTO report VALUES ('', 0)");
    const prepare = (sql: string) => ({
      bind: (...values: (string | number)[]) => ({ run: async () => ({ meta: database.prepare(sql).run(...values) }) }),
    });
    return { env: { DB: { prepare } }, stored: () => database.prepare("SELECT html FROM report").get()?.html };
  }

  /** Starts a request, and returns once it builds the report. Later requests build theirs at once. */
  async function startSlowReport() {
    const { env, stored } = createDatabase();
    const [started, slow] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
    let builds = 0;
    const buildReport = async () => {
      started.resolve();
      return ++builds === 1 ? await slow.promise : "second";
    };
    const { halo, post } = await start("locks", { env, buildReport });
    const first = post("/report");
    await started.promise;
    const finishFirst = () => {
      slow.resolve("first");
      return first;
    };
    return { halo, post, stored, finishFirst };
  }

  test("a webhook's event is retried after a failure, and its duplicates are skipped", async () => {
    const [started, outcome] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let runs = 0;
    const handleEvent = async () => {
      started.resolve();
      if (++runs === 1) await outcome.promise;
    };
    const { post } = await start("locks", { verifiedEvent: async () => ({ id: "7" }), handleEvent });
    const deliver = async () => ({ status: (await post("/webhook")).status, runs });
    const first = deliver();
    await started.promise;
    expect(await deliver()).toEqual({ status: 500, runs: 1 });
    outcome.reject(new Error("The database is down"));
    expect(await first).toEqual({ status: 500, runs: 1 });
    expect(await deliver()).toEqual({ status: 204, runs: 2 });
    expect(await deliver()).toEqual({ status: 204, runs: 2 });
  });

  test("a full namespace refuses a new event before the work, and still finishes one that has begun", () => {
    const HALO_NAMESPACES = '{"events": {"quotaBytesPerShard": 200000}}';
    return withCluster({ HALO_SHARDS: "1", HALO_REPLICAS: "1", HALO_NAMESPACES }, async ({ halo }) => {
      const runs: string[] = [];
      const handleEvent = async ({ id }: { id: string }) => {
        if (runs.push(id) === 1) throw new Error("The database is down");
      };
      const verifiedEvent = async ({ headers }: Request) => ({ id: headers.get("Event") });
      const { post } = await start("locks", { halo, verifiedEvent, handleEvent });
      const deliver = async (id: string) => (await post("/webhook", { Event: id })).status;
      expect(await deliver("begun")).toBe(500);
      const events = halo.namespace("events");
      for (let at = 0, bytes = 10_000; bytes >= 1; at++)
        await events.set(`${at}`, "x".repeat(bytes)).catch(() => (bytes /= 10));

      for (let count = 0; count < 3; count++)
        expect([await deliver("begun"), await deliver("a new event")]).toEqual([204, 500]);
      expect(runs).toEqual(["begun", "begun"]);
      await events.delete("0");
      expect([await deliver("a new event"), await deliver("a new event")]).toEqual([204, 204]);
      expect(runs).toEqual(["begun", "begun", "a new event"]);
    });
  });

  test("a second request gets a 409 until the first has ended", async () => {
    const { post, stored, finishFirst } = await startSlowReport();
    expect((await post("/report")).status).toBe(409);
    expect([(await finishFirst()).status, stored()]).toEqual([200, "first"]);
    expect([(await post("/report")).status, stored()]).toEqual([200, "second"]);
  });

  test("the fencing token refuses the write of a holder whose lease has ended", async () => {
    const { halo, post, stored, finishFirst } = await startSlowReport();
    halo.clock.advance(11_000);
    expect((await post("/report")).status).toBe(200);
    expect([(await finishFirst()).status, stored()]).toEqual([500, "second"]);
  });
});

test("kv.md: only one of several requests gets a note", async () => {
  const halo = createTestHalo();
  const scheduled = async () => undefined;
  const modules = {
    "halo-cache": client,
    "halo-cache/kv": kv,
    "halo-cache/worker": { embedded: halo.binding, scheduled },
  };
  // Halo's classes load only in the Workers runtime. test/package/kv-guide.ts runs the whole block there.
  const code = codeOf("kv").replace(/^export \{[^}]*\} from .*$/m, "");
  const worker = (await runBlock(code, modules, {})) as { fetch(request: Request): Promise<Response> };
  expect(worker).toMatchObject({ scheduled });
  const send = (route: string, init?: RequestInit) => worker.fetch(new Request(`https://example.com${route}`, init));
  const { path } = (await (await send("/", { method: "POST", body: "Hello" })).json()) as { path: string };
  expect(await halo.namespace("kv.notes").count()).toBe(1);
  const responses = await Promise.all([send(path), send(path), send(path)]);
  expect(responses.map(({ status }) => status).sort()).toEqual([200, 404, 404]);
  expect(await responses.find(({ ok }) => ok)?.json()).toEqual({ note: "Hello" });
});

test("purge.md: a purge of all values leaves the data of haloKV, which has its own namespace", async () => {
  const halo = createTestHalo();
  const notes = kv.haloKV(halo);
  await notes.put("note", "Hello");
  await halo.purge({ all: true });
  expect(await notes.get("note")).toBe("Hello");
  await halo.namespace("kv").purge({ all: true });
  expect(await notes.get("note")).toBeNull();
});
