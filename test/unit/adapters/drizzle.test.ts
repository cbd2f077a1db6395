// Drizzle's cache, with Drizzle on SQLite and a simulated clock. test/workerd/adapters/ has it on D1 and real objects.

import { DatabaseSync } from "node:sqlite";
import { setImmediate } from "node:timers/promises";
import { eq, inArray, sql } from "drizzle-orm";
import { integer as pgInteger, pgSchema } from "drizzle-orm/pg-core";
import { drizzle as postgres } from "drizzle-orm/pg-proxy";
import { integer, sqliteTable, sqliteView } from "drizzle-orm/sqlite-core";
import { drizzle } from "drizzle-orm/sqlite-proxy";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { type HaloCacheOptions, haloCache } from "../../../client/adapters/drizzle.ts";
import { ASSUMED_QUERY_MS, QUERY_MS_MAX } from "../../../client/adapters/limits.ts";
import { tablesIn } from "../../../client/adapters/sql-tables.ts";
import { Halo, HaloUnavailableError } from "../../../client/index.ts";
import { createTestHalo, type TestHalo } from "../../../testing/index.ts";
import { scaled } from "../../support/effort.ts";
import { SeededRandom } from "../../support/random.ts";

const MUTATION_MS = 5_000;
/** Ages of markers have whole seconds. */
const SETTLED_MS = MUTATION_MS + 1_000;
const users = sqliteTable("users", { n: integer().notNull() });
const posts = sqliteTable("my posts, all", { m: integer().notNull() });

let halo: TestHalo;
const pass = (ms: number) => vi.setSystemTime(Date.now() + ms);

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"] });
  halo = createTestHalo();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Each table has one row with 0. `hooks.afterSelect` runs once, between the next select and its reply. */
function database(options: HaloCacheOptions = {}, client: Halo = halo, hasLogger = true) {
  const sqlite = new DatabaseSync(":memory:");
  sqlite.exec(`create table users as select 0 as n; create table "my posts, all" as select 0 as m`);
  const hooks: { selects: number; afterSelect?: (() => unknown) | undefined } = { selects: 0 };
  const errors: unknown[] = [];
  async function run(text: string, params: unknown[]) {
    const found = sqlite.prepare(text).all(...(params as number[]));
    if (/^(select|with)/.test(text)) {
      const { afterSelect } = hooks;
      Object.assign(hooks, { selects: hooks.selects + 1, afterSelect: undefined });
      await afterSelect?.();
    }
    return { rows: found.map(Object.values) };
  }
  const cache = haloCache(client, { ttlMs: 86_400_000, onError: (error) => errors.push(error), ...options });
  const db = drizzle(run, (all) => Promise.all(all.map((one) => run(one.sql, one.params))), {
    cache,
    logger: hasLogger ? cache : undefined,
    schema: { users, posts },
  });
  /** Runs a query. Returns its number, and where it came from. */
  async function ask(query: PromiseLike<{ n: number }[]> = db.select().from(users).$withCache()) {
    const before = hooks.selects;
    return `${(await query)[0]?.n} ${hooks.selects === before ? "cached" : "loaded"}`;
  }
  return { db, sqlite, hooks, errors, ask, set: (n: number) => db.update(users).set({ n }) };
}

test("a mutation invalidates the queries of its table only, and they are cached again after mutationMs", async () => {
  const { db, ask, set } = database();
  const joined = () => ask(db.select({ n: posts.m }).from(users).crossJoin(posts).$withCache());
  const all = async () => [await ask(), await joined()];
  await all();
  await db.update(posts).set({ m: 1 });
  expect(await all()).toEqual(["0 cached", "1 loaded"]);
  await set(2);
  pass(MUTATION_MS - 1);
  expect([await ask(), await ask()]).toEqual(["2 loaded", "2 loaded"]);
  pass(1);
  await all();
  expect(await all()).toEqual(["2 cached", "1 cached"]);
});

describe.each([true, false])("with the cache as logger: %s", (hasLogger) => {
  type Database = ReturnType<typeof database>["db"];
  const latest = (db: Database) => db.select({ n: posts.m }).from(posts);
  const view = sqliteView("latest", { m: integer().notNull() }).existing();
  const withCte = (db: Database) => {
    const cte = db.$with("cte").as(latest(db));
    return { cte, select: db.with(cte).select({ n: cte.n }) };
  };
  /** Each returns the number in `posts`, which Drizzle leaves out of the query's tables. */
  const HIDING: Record<string, (db: Database) => { $withCache(config?: object): PromiseLike<{ n: number }[]> }> = {
    "a CTE": (db) => withCte(db).select.from(withCte(db).cte),
    "a joined CTE": (db) => withCte(db).select.from(users).crossJoin(withCte(db).cte),
    "a scalar subquery": (db) => db.select({ n: sql<number>`(${latest(db)})` }).from(users),
    "a subquery in a condition": (db) =>
      db
        .select({ n: sql<number>`1 - count(*)` })
        .from(users)
        .where(inArray(users.n, latest(db))),
    "a union": (db) => db.select().from(users).where(eq(users.n, 7)).union(latest(db)),
    "a view": (db) => db.select({ n: view.m }).from(view),
    "a joined view": (db) => db.select({ n: view.m }).from(users).crossJoin(view),
    "raw SQL in a field": (db) => db.select({ n: sql<number>`(SELECT m FROM latest)` }).from(users),
    "raw SQL as the source": (db) => db.select({ n: sql<number>`m` }).from(sql`${users}, latest`),
  };

  test.each(Object.entries(HIDING))("a query through %s is cached until a mutation", async (_, query) => {
    const { db, ask, sqlite } = database({}, halo, hasLogger);
    sqlite.exec(`create view latest as select m from "my posts, all"`);
    const both = async () => [await ask(query(db).$withCache()), await ask(query(db).$withCache({ tag: "named" }))];
    await both();
    expect(await both()).toEqual(["0 cached", "0 cached"]);
    await db.update(posts).set({ m: 1 });
    expect(await both()).toEqual(["1 loaded", "1 loaded"]);
  });

  test("such a query does not store rows that a mutation has overtaken", async () => {
    const { db, ask, hooks } = database({}, halo, hasLogger);
    const read = () =>
      ask(
        db
          .select({ n: sql<number>`(${latest(db)})` })
          .from(users)
          .$withCache(),
      );
    hooks.afterSelect = () => db.update(posts).set({ m: 1 });
    expect([await read(), await read()]).toEqual(["0 loaded", "1 loaded"]);
  });

  test("relational queries and raw statements are not cached", async () => {
    const { db, hooks } = database({ global: true }, halo, hasLogger);
    for (let run = 0; run < 2; run++) await Promise.all([db.query.users.findMany(), db.all(sql`select n from users`)]);
    expect(hooks.selects).toBe(4);
  });
});

test.each([
  ['select "a", "b" from "t" left join `u` on f("a", 1) where "a" in (?, ?) order by "a", "b"', ["t", "u"]],
  ['select * from (select "a", "b" from "shop"."t") "x" where "a" = \'from y\'', ["shop.t"]],
  ['select * from "t" join "u" on true, "v"', undefined],
  ['select * from (select 1 from "t" where 1) "x", "v"', undefined],
  ['select * from ("t", "v")', undefined],
  ['select * from "t"(1)', undefined],
  ['select * from "t" where "a" in v', undefined],
  ['select * from "t" where exists (table v)', undefined],
  ["select 1 /* ' */, (select 1 from v) /* ' */ from \"t\"", undefined],
])("the tables of %s are %j", (text, tables) => {
  expect(tablesIn(text)).toEqual(tables);
});

test.each([
  ["never settles", () => new Promise<never>(() => undefined)],
  ["rejects", () => Promise.reject(new Error("the request has ended"))],
])("race: a request ends while it hashes its query, and the hash %s", async (_name, digest) => {
  const { db, ask, errors } = database();
  vi.spyOn(crypto.subtle, "digest").mockImplementationOnce(digest);
  await db.select().from(posts);
  // The cache must also learn the tables of a query whose own hash is late.
  vi.spyOn(crypto.subtle, "digest").mockImplementationOnce(digest);
  expect(await ask()).toBe("0 loaded");
  await db.update(posts).set({ m: 1 });
  expect([await ask(), errors]).toEqual(["0 cached", []]);
});

test("only queries that ask for it are cached, unless the cache is global", async () => {
  for (const global of [false, true]) {
    const { db, ask } = database({ global });
    await ask(db.select().from(users));
    expect(await ask(db.select().from(users))).toBe(global ? "0 cached" : "0 loaded");
  }
});

test.each([
  ["ex", () => ({ ex: 10 })],
  ["px", () => ({ px: 10_000 })],
  ["exat", () => ({ exat: Date.now() / 1_000 + 10 })],
  ["pxat", () => ({ pxat: Date.now() + 10_000 })],
])("%s sets the lifetime, whatever defaults the client has", async (_, configOf) => {
  vi.setSystemTime(Math.ceil(Date.now() / 1_000) * 1_000);
  const client = new Halo({ binding: halo.binding, ttlMs: 1_000, staleWhileRevalidateMs: 600_000 });
  const { db, ask } = database({}, client);
  const read = () => ask(db.select().from(users).$withCache({ config: configOf() }));
  await read();
  pass(9_999);
  expect(await read()).toBe("0 cached");
  pass(1);
  expect(await read()).toBe("0 loaded");
});

describe("old rows are not stored", () => {
  test.each([0, SETTLED_MS, 2 * ASSUMED_QUERY_MS, 2 * QUERY_MS_MAX])(
    "by a query that returns %i ms after a mutation",
    async (ms) => {
      const { ask, hooks, set } = database();
      hooks.afterSelect = () => set(1).then(() => pass(ms));
      expect([await ask(), await ask()]).toEqual(["0 loaded", "1 loaded"]);
    },
  );

  test("by a slow run of a prepared statement while a later run is going on", async () => {
    const { db, ask, hooks, set } = database();
    const prepared = db.select().from(users).$withCache().prepare();
    const [hasRead, mayReply] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let later: Promise<unknown> | undefined;
    hooks.afterSelect = async () => {
      await set(1);
      pass(SETTLED_MS);
      hooks.afterSelect = () => {
        hasRead.resolve();
        return mayReply.promise;
      };
      later = prepared.all();
      await hasRead.promise;
    };
    await prepared.all();
    expect(await ask()).toBe("1 loaded");
    mayReply.resolve();
    await later;
  });

  test("by a query whose tag is invalidated while it runs", async () => {
    const { db, ask, hooks, set } = database();
    const read = () => ask(db.select().from(users).$withCache({ tag: "a/../b", autoInvalidate: false }));
    hooks.afterSelect = () => set(1).then(() => db.$cache.invalidate({ tags: "a/../b" }));
    expect([await read(), await read()]).toEqual(["0 loaded", "1 loaded"]);
    pass(ASSUMED_QUERY_MS + SETTLED_MS);
    await read();
    await set(2);
    expect(await read()).toBe("1 cached");
    await db.$cache.invalidate({ tags: ["a/../b"] });
    expect(await read()).toBe("2 loaded");
  });

  test("by a transaction that reads its own write and rolls back", async () => {
    const { db, ask } = database();
    const work = db.transaction(async (tx) => {
      await tx.update(users).set({ n: 1 });
      expect(await ask(tx.select().from(users).$withCache())).toBe("1 loaded");
      tx.rollback();
    });
    await expect(work).rejects.toThrow("Rollback");
    expect(await ask()).toBe("0 loaded");
  });

  /** Runs queries beside one mutation, with their requests and steps in a random order. Returns what is then cached. */
  async function cachedAfterRace(random: SeededRandom) {
    halo.clear();
    const waiting: (() => void)[] = [];
    const step = () => new Promise<void>((resolve) => waiting.push(resolve));
    async function run<T>(work: Promise<T>): Promise<T> {
      const ended = work.then(() => true);
      while (!(await Promise.race([ended, setImmediate(false)])))
        waiting.splice(random.below(Math.max(1, waiting.length)), 1)[0]?.();
      return await work;
    }
    const binding = { request: (request: never) => step().then(() => halo.binding.request(request)) };
    const cache = haloCache(new Halo({ binding }), { mutationMs: MUTATION_MS });
    let committed = 0;
    const query = async () => {
      const tables = ["t"];
      if ((await cache.get("q", tables, false)) !== undefined) return;
      const rows = await step().then(() => [committed]);
      await step();
      await cache.put("q", rows, tables, false);
    };
    const commit = async () => {
      await step().then(() => pass(random.below(MUTATION_MS)));
      for (let steps = 0; steps < 4; steps++) await step();
      committed += 1;
    };
    const mutation = async () => {
      await step().then(() => Promise.all([commit(), cache.onMutate({ tables: "t" })]));
      await step().then(() => pass(SETTLED_MS));
    };
    const queries = () => query().then(query).then(query);
    await run(Promise.all([queries(), queries(), mutation()]));
    // The last query finds what the race has stored, or else stores the new rows.
    await run(query());
    return await run(cache.get("q", ["t"], false));
  }

  test("in any order of the requests of queries and a mutation", async () => {
    for (let seed = 0; seed < scaled(100); seed++)
      expect(await cachedAfterRace(new SeededRandom(seed)), `seed ${seed}`).toEqual([1]);
  });

  test("if a mutation comes between the check of the markers and the write", async () => {
    let beforeWrite: (() => PromiseLike<unknown>) | undefined;
    const request: TestHalo["binding"]["request"] = async (sent) => {
      if (sent.method === "PUT") await beforeWrite?.();
      return await halo.binding.request(sent);
    };
    const { ask, set, errors } = database({}, new Halo({ binding: { request } }));
    beforeWrite = () => set(1);
    expect([await ask(), await ask(), errors]).toEqual(["0 loaded", "1 loaded", []]);
  });
});

test("Drizzle does not report batches and raw SQL, so the application invalidates their tables", async () => {
  const { db, ask, set } = database();
  await ask();
  await db.batch([set(1)]);
  await db.run(sql`update users set n = 2`);
  expect(await ask()).toBe("0 cached");
  await db.$cache.invalidate({ tables: users });
  expect(await ask()).toBe("2 loaded");
});

test("nor does it report a commit, so a late one leaves old rows until the application invalidates them", async () => {
  const { db, ask, hooks, set, sqlite } = database();
  // This stands for a mutation that is sent now, and that other connections see only after its commit.
  await set(0);
  pass(SETTLED_MS);
  await ask();
  sqlite.exec("update users set n = 1");
  expect(await ask()).toBe("0 cached");
  await db.$cache.invalidate({ tables: users });
  pass(SETTLED_MS);
  // A query that has read before the next late commit returns after the invalidation.
  hooks.afterSelect = () => {
    sqlite.exec("update users set n = 2");
    return db.$cache.invalidate({ tables: users });
  };
  expect([await ask(), await ask()]).toEqual(["1 loaded", "2 loaded"]);
});

test("a table object invalidates the queries that name it with its schema", async () => {
  const cache = haloCache(halo);
  const orders = pgSchema("shop").table("orders", { n: pgInteger() });
  const run = vi.fn(async () => ({ rows: [[1]] }));
  const db = postgres(run, { cache, logger: cache });
  for (const tables of ["users", orders, "users"]) {
    await db.select().from(orders).$withCache();
    await db.$cache.invalidate({ tables });
  }
  expect(run).toHaveBeenCalledTimes(2);
});

test("a prepared statement is cached again after a run has failed", async () => {
  const { db, ask, hooks, set } = database();
  const prepared = db.select().from(users).$withCache().prepare();
  hooks.afterSelect = () => Promise.reject(new Error("connection lost"));
  await expect(prepared.all()).rejects.toThrow();
  await set(1);
  pass(ASSUMED_QUERY_MS + SETTLED_MS);
  await prepared.all();
  expect(await ask()).toBe("1 cached");
});

test("without Halo, queries use the database, and mutations report that they could not invalidate", async () => {
  const { ask, set, errors } = database();
  halo.faults.unavailable();
  expect(await ask()).toBe("0 loaded");
  expect(errors).toMatchObject([{ slug: "unavailable" }, { slug: "unknown-outcome" }]);
  await expect(set(1)).rejects.toMatchObject({ cause: expect.any(HaloUnavailableError) });
});

test("the values of drivers come back as they were", async () => {
  const cache = haloCache(halo);
  const values = [2n ** 70n, new Date(5), Number.NaN, -Infinity, null, "\ud800", ["bigint", "1"], { length: 1 }];
  const binary = [Uint8Array.of(0, 255), Buffer.from([1]), Uint8Array.of(2).buffer];
  const libsqlRow = Object.defineProperties({ name: "Ada" }, { 0: { value: "Ada" }, length: { value: 1 } });
  await cache.put("q", { rows: [values, binary, libsqlRow] }, [], false);
  expect(await cache.get("q", [], false)).toStrictEqual({ rows: [values, binary, ["Ada"]] });
});

test("a result with another typed array is not stored, because it would come back as an object", async () => {
  const cache = haloCache(halo);
  await cache.put("q", { rows: [[Float32Array.of(0.5)]] }, [], false);
  expect(await cache.get("q", [], false)).toBeUndefined();
});
