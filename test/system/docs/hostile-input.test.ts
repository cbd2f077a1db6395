// Runs the code that readers copy from the guides and examples with input that an attacker chooses.

import { DatabaseSync } from "node:sqlite";
import { betterAuth } from "better-auth/minimal";
import { Hono } from "hono";
import * as bearerAuth from "hono/bearer-auth";
import * as bodyLimit from "hono/body-limit";
import * as cookie from "hono/cookie";
import * as csrf from "hono/csrf";
import * as httpException from "hono/http-exception";
import * as honoCrypto from "hono/utils/crypto";
import * as honoRateLimiter from "hono-rate-limiter";
import { describe, expect, onTestFinished, test } from "vitest";
import * as authAdapter from "../../../client/adapters/better-auth.ts";
import * as limiterAdapter from "../../../client/adapters/hono-rate-limiter.ts";
import * as client from "../../../client/index.ts";
import * as kv from "../../../client/kv/index.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { type Names, runBlock } from "./run-block.ts";

const SITE = "https://shop.example";
const UUID = /[\da-f-]{36}/;
const MODULES = {
  "halo-cache": client,
  "halo-cache/better-auth": authAdapter,
  "halo-cache/hono-rate-limiter": limiterAdapter,
  "halo-cache/kv": kv,
  hono: { Hono },
  "hono/bearer-auth": bearerAuth,
  "hono/body-limit": bodyLimit,
  "hono/cookie": cookie,
  "hono/csrf": csrf,
  "hono/http-exception": httpException,
  "hono/utils/crypto": honoCrypto,
  "hono-rate-limiter": honoRateLimiter,
};

type Worker = { fetch(request: Request): Promise<Response> };

function blockOf(guide: string, part: string): string {
  const page = `docs/use/${guide}.md`;
  const block = blocksOfPage(page, read(page)).find(({ code }) => code.includes(part));
  if (block === undefined) throw new Error(`${page} has no block with ${part}`);
  return block.code;
}

/** Runs the code, and returns the value of the expression `result` after it. */
async function evaluate<T>(code: string, result: string, names: Names): Promise<T> {
  const console = { log: () => undefined };
  return (await runBlock(`${code}\nexport default ${result};`, MODULES, { console, ...names })) as T;
}

/** Leaves out Halo's classes, which load only in the Workers runtime. */
async function startWorker(code: string, modules: Record<string, object>): Promise<Worker> {
  return (await runBlock(code.replace(/^export \{[^}]*\} from .*$/m, ""), { ...MODULES, ...modules }, {})) as Worker;
}

describe("examples/login", () => {
  async function start(BETTER_AUTH_SECRET: string, halo = createTestHalo()) {
    // Better Auth skips its check of origins in tests.
    const checkingOrigins = (options: Parameters<typeof betterAuth>[0]) =>
      betterAuth({ ...options, advanced: { ...options.advanced, disableOriginCheck: false } });
    return await startWorker(read("examples/login/worker.ts"), {
      "better-auth/minimal": { betterAuth: checkingOrigins },
      "cloudflare:workers": { env: { HALO: halo.binding, BETTER_AUTH_URL: SITE, BETTER_AUTH_SECRET } },
    });
  }

  function signUp(worker: Worker): Promise<Response> {
    const headers = { Origin: SITE, Cookie: "theme=dark", "Content-Type": "application/json" };
    const body = JSON.stringify({ name: "Ada", email: "ada@example.com", password: "correct horse battery" });
    return worker.fetch(new Request(`${SITE}/api/auth/sign-up/email`, { method: "POST", headers, body }));
  }

  test.for([SITE, "http://shop.example", "https://other.example"])(
    "a user gets a secure cookie after a first request to %s",
    async (origin) => {
      const worker = await start(crypto.randomUUID());
      await worker.fetch(new Request(`${origin}/robots.txt`));
      const response = await signUp(worker);
      expect(response.status).toBe(200);
      expect(response.headers.get("Set-Cookie")).toContain("; Secure");
    },
  );

  test("the Worker's own secret signs the cookies", async () => {
    const halo = createTestHalo();
    const [own, other] = [await start(crypto.randomUUID(), halo), await start(crypto.randomUUID(), halo)];
    const headers = { Cookie: (await signUp(own)).headers.get("Set-Cookie")?.split(";")[0] ?? "" };
    const statusAt = async (worker: Worker) => (await worker.fetch(new Request(`${SITE}/hello`, { headers }))).status;
    expect([await statusAt(own), await statusAt(other)]).toEqual([200, 401]);
  });
});

describe.for([
  ["examples/bank", /^function transfer\(.*?^}$/ms.exec(read("examples/bank/main.ts"))?.[0] ?? ""],
  ["transactions.md", blockOf("transactions", "function transfer(")],
] as const)("%s", ([, code]) => {
  async function start() {
    const halo = createTestHalo();
    type Transfer = (payer: string, payee: string, amount: number) => Promise<unknown>;
    const transfer = await evaluate<Transfer>(code, "transfer", { halo, json: client.json });
    await halo.setMany(Object.entries({ ada: 100, bob: 100 }));
    return { transfer, balances: () => halo.getMany(["ada", "bob"]) };
  }

  test("a customer can pay the whole balance, and no more", async () => {
    const { transfer, balances } = await start();
    await transfer("ada", "bob", 100);
    await transfer("ada", "bob", 1);
    expect(await balances()).toEqual([0, 200]);
  });

  test.for([
    ["ada", 100],
    ["bob", -500],
    ["bob", 0.1],
    ["bob", Number.NaN],
  ] as const)("Ada's payment to %s of %d is refused", async ([payee, amount]) => {
    const { transfer, balances } = await start();
    await expect(async () => await transfer("ada", payee, amount)).rejects.toThrow(RangeError);
    expect(await balances()).toEqual([100, 100]);
  });

  test("a payer without an account pays nothing", async () => {
    const { transfer, balances } = await start();
    await transfer("eve", "bob", 20);
    expect(await balances()).toEqual([100, 100]);
  });
});

describe("a key does not reveal the secret that gives access to its value", () => {
  async function expectOneKeyWithout(halo: client.Halo, credential: string): Promise<void> {
    const keys: string[] = [];
    for await (const { key } of halo.scan()) keys.push(key);
    expect(credential).toMatch(UUID);
    expect(keys).toEqual([expect.not.stringContaining(UUID.exec(credential)?.[0] ?? "")]);
  }

  test("homes/sessions.md", async () => {
    const halo = createTestHalo();
    type SignIn = (halo: client.Halo, request: Request, user: string) => Promise<string>;
    const signIn = await evaluate<SignIn>(blockOf("homes/sessions", "function signIn("), "signIn", {});
    await expectOneKeyWithout(halo, await signIn(halo, new Request(SITE), "Ada"));
  });

  test("atomic-updates.md, whose token also expires", async () => {
    const halo = createTestHalo();
    const [untilRedeemed = ""] = blockOf("atomic-updates", "reset:").split("console.log");
    await expectOneKeyWithout(halo, await evaluate<string>(untilRedeemed, "token", { halo }));
    halo.clock.advance(900_000);
    expect(await halo.count()).toBe(0);
  });

  test("kv.md", async () => {
    const halo = createTestHalo();
    const worker = await startWorker(blockOf("kv", "haloKV("), { "halo-cache/worker": { embedded: halo.binding } });
    const response = await worker.fetch(new Request(SITE, { method: "POST", body: "Hello" }));
    await expectOneKeyWithout(halo.namespace("kv.notes"), await response.text());
  });

  test("examples/homes", async () => {
    const halo = createTestHalo();
    const modules = { "halo-cache/worker": { embedded: halo.binding } };
    const worker = await startWorker(read("examples/homes/src/index.ts"), modules);
    const response = await worker.fetch(new Request(`${SITE}/cart`, { method: "POST", headers: { Origin: SITE } }));
    await expectOneKeyWithout(halo.namespace("anon.carts"), response.headers.get("Set-Cookie") ?? "");
  });
});

test('purge.md: the ID "07" would survive the purge of row 7, so the functions take numbers', async () => {
  const database = new DatabaseSync(":memory:");
  onTestFinished(() => database.close());
  database.exec("CREATE TABLE products (id INTEGER PRIMARY KEY, price INTEGER); INSERT INTO products VALUES (7, 250)");
  const prepare = (sql: string) => ({
    bind: (...values: (string | number)[]) => ({
      first: async () => ({ ...database.prepare(sql).get(...values) }),
      run: async () => database.prepare(sql).run(...values),
    }),
  });
  const code = blockOf("purge", "function setPrice(");
  const { getProduct, setPrice } = await evaluate<{
    getProduct(id: unknown): Promise<{ price: number }>;
    setPrice(id: number, price: number): Promise<void>;
  }>(code, "{ getProduct, setPrice }", { halo: createTestHalo(), env: { DB: { prepare } } });
  const prices = async () => [(await getProduct("07")).price, (await getProduct(Number("07"))).price];
  expect(await prices()).toEqual([250, 250]);
  await setPrice(7, 200);
  expect(await prices()).toEqual([250, 200]);
  expect(code.match(/\bid: \w+/g)).toEqual(["id: number", "id: number"]);
});

test("errors.md: a visitor who repeats an idempotency key is not counted again", async () => {
  const halo = createTestHalo();
  const use = async (idempotencyKey: string) => [
    await halo.increment("exports", 1, { max: 1, idempotencyKey }).catch((error) => error.slug),
    (await halo.rateLimit("exports", { limit: 1, windowMs: 60_000 }, { idempotencyKey })).allowed,
  ];
  expect(await use("repeated")).toEqual([1, true]);
  expect(await use("repeated")).toEqual([1, true]);
  expect(await use("new")).toEqual(["out-of-range", false]);
});

test("api.md: an idempotency key holds for the first key of a transaction", async () => {
  const halo = createTestHalo();
  const count = (...keys: string[]) =>
    halo.transaction({ onSuccess: keys.map((key) => client.op.increment(key)) }, { idempotencyKey: "once" });
  await count("{t}a", "{t}b");
  await count("{t}a", "{t}b");
  await expect(count("{t}a", "{t}c")).rejects.toMatchObject({ slug: "idempotency-conflict" });
  expect(await halo.getMany(["{t}a", "{t}b"])).toEqual([1, 1]);
  await count("{t}b", "{t}a");
  expect(await halo.getMany(["{t}a", "{t}b"])).toEqual([2, 2]);
});

test("testing.md: the purge between tests works through a binding, and also resets locks and rate limits", async () => {
  const halo = new client.Halo({ binding: createTestHalo().binding });
  const isAllowed = async () => (await halo.rateLimit("login", { limit: 1, windowMs: 3_600_000 })).allowed;
  await halo.set("name", "Ada");
  await halo.lock("job").acquire({ ttlMs: 3_600_000 });
  expect([await isAllowed(), await isAllowed()]).toEqual([true, false]);
  const [, call] = /`(purge\(.*?\))`/.exec(read("docs/use/testing.md")) ?? [];
  await evaluate("", `await halo.${call}`, { halo });
  expect([await halo.count(), await halo.lock("job").inspect(), await isAllowed()]).toEqual([0, undefined, true]);
});
