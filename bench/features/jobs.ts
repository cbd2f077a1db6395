// The jobs, and what their peers do instead. The same code runs in a Worker, and in Node for the simulator.
// A job throws if its result is wrong.

import { Hono } from "hono";
import { haloDriver as bentoDriver } from "../../client/adapters/bentocache.ts";
import { cache } from "../../client/adapters/hono.ts";
import { httpCache } from "../../client/adapters/http.ts";
import { KeyvHalo } from "../../client/adapters/keyv.ts";
import unstorageDriver from "../../client/adapters/unstorage.ts";
import { bytes, type Codec, type Halo, json, op, text } from "../../client/index.ts";
import type { HaloKVNamespace } from "../../client/kv/index.ts";
import { collect } from "../../test/support/collect.ts";

export type Pair = readonly [key: string, value: string];

export interface Stores {
  readonly halo: Halo;
  /** Halo's KV interface, or Miniflare's KV for a peer. */
  readonly kv: HaloKVNamespace;
  /** A client for the namespace of Halo's KV interface, which fills it faster. */
  readonly kvData: Halo;
  /** One plain Durable Object. Only peers use it. */
  readonly plain: {
    read(keys: readonly string[]): Promise<unknown[]>;
    write(pairs: readonly Pair[]): Promise<void>;
    list(): Promise<unknown[]>;
  };
  pause(ms: number): Promise<unknown>;
  /** Sends an HTTP batch. Like `cli`, it works only in the steps that run outside the Worker. */
  batch(operations: readonly object[]): Promise<void>;
  /** Runs a command of the CLI on a file. With `content`, it first writes that file. */
  cli(command: string, options: readonly string[], content?: string): Promise<void>;
}

/** Each round of a size has another number. */
type Step = (stores: Stores, size: number, round: number) => Promise<unknown>;

/** `seed` runs once for each size, and `before` in each round. Only `run` is measured. */
interface Steps {
  readonly seed?: Step | undefined;
  readonly before?: Step | undefined;
  readonly run: Step;
  /** How often `run` does the job. The figures are for one time. Default: 1. */
  readonly times?: number;
}

export interface Job extends Steps {
  /** Has N in the place of the size. */
  readonly title: string;
  /** The usual size. */
  readonly size: number;
  readonly peer: Steps;
  /** Whether `before` and `run` reach the Worker over HTTP, instead of running in it. */
  readonly isOutside?: boolean;
  /** The job's number of shards. Default: 1. */
  readonly shards?: number;
}

/** How often a round makes a short call. Fewer would be lost in the noise, and in the cost of the request around them. */
const TIMES = 100;
const PAGE = "https://shop.example.com/tents";

const keysOf = (count: number, from = 0) => Array.from({ length: count }, (_, at) => `product:${from + at}`);
/** Values differ between rounds, because SQLite would skip a page that has not changed. */
const textOf = (length: number, round = 0) => String(round).padEnd(length, "x");
const pairsOf = (count: number, length = 100, round = 0) =>
  keysOf(count).map((key): Pair => [key, textOf(length, round)]);

export function check(isRight: boolean): void {
  if (!isRight) throw new Error("a result is wrong");
}
const has = async (count: number, found: Promise<readonly unknown[]>) =>
  check((await found).filter((one) => one !== undefined && one !== null && one !== false).length === count);
const lengthOf = async (stream: unknown) => (await new Response(stream as Blob).arrayBuffer()).byteLength;

/** Calls `call` for several keys, one after the other. */
function inTurn(call: (stores: Stores, key: string, value: string) => Promise<unknown>): Steps {
  const run: Step = async (stores, size, round) => {
    for (const key of keysOf(TIMES)) check(Boolean(await call(stores, key, textOf(size, round))));
  };
  return { run, times: TIMES };
}

const fill =
  (length?: number): Step =>
  (on, count, round) =>
    on.halo.setMany(pairsOf(count, length, round), text);
const fillEach: Step = (on, length, round) => fill(length)(on, TIMES, round);
const plainWrite = (length?: number): Steps => ({
  run: ({ plain }, count, round) => plain.write(pairsOf(count, length, round)),
});
const plainRead = (length?: number): Steps => ({
  seed: async ({ plain }, count) => {
    for (const pairs = pairsOf(count, length); pairs.length > 0; ) await plain.write(pairs.splice(0, 500));
  },
  run: ({ plain }, count) => has(count, plain.read(keysOf(count))),
});
const PLAIN_LIST: Steps = { ...plainRead(), run: ({ plain }, count) => has(count, plain.list()) };
const PLAIN_SET = inTurn(({ plain }, key, value) => plain.write([[key, value]]).then(() => true));
const PLAIN_GET = {
  ...inTurn(async ({ plain }, key) => (await plain.read([key]))[0]),
  seed: PLAIN_SET.run,
};

type Call = (halo: Halo, key: string, value: string) => Promise<unknown>;

function reads(name: string, call: Call): Job {
  const steps = inTurn(({ halo }, key, value) => call(halo, key, value));
  return { title: `${name}, N bytes`, size: 1_000, ...steps, seed: fillEach, peer: PLAIN_GET };
}

function writes(name: string, call: Call): Job {
  return { ...reads(name, call), seed: undefined, before: fillEach, peer: PLAIN_SET };
}

function atOnce(name: string, call: (halo: Halo, key: string) => Promise<unknown>): Job {
  const run: Step = ({ halo }, count) => Promise.all(keysOf(count).map((key) => call(halo, key)));
  const peer: Step = ({ plain }, count, round) =>
    Promise.all(pairsOf(count, 8, round).map((one) => plain.write([one])));
  return { title: `\`${name}\`, N keys at once`, size: 10, run, peer: { run: peer } };
}

function readsMany(name: string, call: (halo: Halo, keys: string[]) => Promise<readonly unknown[]>, length = 100): Job {
  const run: Step = ({ halo }, count) => has(count, call(halo, keysOf(count)));
  return { title: `${name}, N values of ${length} bytes`, size: 100, seed: fill(length), run, peer: plainRead(length) };
}

function writesMany(name: string, call: (halo: Halo, pairs: Pair[]) => Promise<unknown>, before?: Step): Job {
  const run: Step = ({ halo }, count, round) => call(halo, pairsOf(count, 100, round));
  return { title: `${name}, N values of 100 bytes`, size: 100, before, run, peer: plainWrite() };
}

function lists(name: string, call: (halo: Halo) => Promise<number>, matches?: number): Job {
  const run: Step = async ({ halo }, count) => check((await call(halo)) === (matches ?? count));
  const peer = matches === undefined ? PLAIN_LIST : { ...PLAIN_GET, seed: plainRead().seed };
  return { title: `${name}, N keys`, size: 1_000, seed: fill(), run, peer };
}

function onKV(title: string, size: number, steps: Steps): Job {
  return { title: `KV's ${title}`, size, ...steps, peer: steps };
}

const kvPut = inTurn(({ kv }, key, value) => kv.put(key, value).then(() => true));
const kvBulkGet = (length: number) =>
  onKV(`bulk \`get\`, N values of ${length} bytes`, 10, {
    seed: async ({ kv }, count) => {
      for (const pair of pairsOf(count, length)) await kv.put(...pair);
    },
    run: async ({ kv }, count) =>
      has(
        count,
        kv.get(keysOf(count)).then((found) => [...found.values()]),
      ),
  });
const kvList: Step = async ({ kv }, count) => {
  let page = await kv.list();
  let listed = page.keys.length;
  for (; !page.list_complete; listed += page.keys.length) page = await kv.list({ cursor: page.cursor });
  check(listed === count);
};

const largeOf = (size: number, round: number) => new Uint8Array(size).fill(round);
const LARGE = 1_600_000;

function getsLarge<T>(type: "json" | "text" | "arrayBuffer", codec: Codec<T>): Job {
  const value = (size: number) => JSON.stringify(textOf(size - 2));
  const isWhole = (size: number, found: unknown) =>
    check((Object(found).length ?? Object(found).byteLength) >= size - 2);
  return {
    title: `\`get\` as ${type === "arrayBuffer" ? "bytes" : type}, N bytes`,
    size: LARGE,
    seed: ({ halo }, size) => halo.set("large", value(size), text),
    run: async ({ halo }, size) => isWhole(size, await halo.get("large", codec)),
    peer: {
      seed: ({ kv }, size) => kv.put("large", value(size)),
      run: async ({ kv }, size) => isWhole(size, await kv.get("large", type as "text")),
    },
  };
}

/** More values than a replica keeps in memory. */
const COLD_KEYS = 10_000;
/** The keys of a round of `get_many_cold`. No earlier round that is measured has read them. */
const coldKeys = (count: number, round: number) => keysOf(count, (round * count) % COLD_KEYS);
const fillCold: Step = async (on) => {
  await fill(1_000)(on, COLD_KEYS, 0);
  // Waits until the checkpoints have ended, and the shard is quiet.
  await on.pause(8_000);
};
const plainCold = { seed: (on: Stores) => (plainRead(1_000).seed as Step)(on, COLD_KEYS, 0) };
const itemsOf = (pairs: readonly Pair[]) => pairs.map(([key, value]) => ({ key, value }));
const keysIn = (pairs: readonly Pair[]) => pairs.map(([key]) => key);
const scanned = async (halo: Halo, prefix = "") => (await collect(halo.scan({ prefix }), ({ key }) => key)).length;

const fillKV: Step = ({ kvData }, count) => kvData.setMany(pairsOf(count, 1_000), text);
const OVERWRITE = ["--mode", "overwrite"];

function exportsAs(format: string): Job {
  const title = `export in the format \`${format}\`, N values of 1000 bytes`;
  const run: Step = ({ cli }) => cli("export", ["--format", format, "--force"]);
  return { title, size: 100, isOutside: true, seed: fillKV, run, peer: plainRead(1_000) };
}

function imports(format: string, size: number, length: number): Job {
  const title = `import of the format \`${format}\`, N values of ${length} bytes`;
  const run: Step = ({ cli }, count, round) =>
    cli("import", OVERWRITE, JSON.stringify(itemsOf(pairsOf(count, length, round))));
  return { title, size, isOutside: true, run, peer: plainWrite(length) };
}

function overHttp(job: Job, operationOf: (pair: Pair) => object): Job {
  return {
    ...job,
    isOutside: true,
    run: ({ batch }, count, round) => batch(pairsOf(count, 100, round).map(operationOf)),
  };
}

const LOCALES = ["en", "de"];

/** Requests a page that depends on a variable, in each of its locales. Returns how often its handler has run. */
async function rendersOf({ halo }: Stores, size: number, visits: number): Promise<number> {
  let renders = 0;
  const app = new Hono<{ Variables: { locale: string } }>()
    .use((c, next) => {
      c.set("locale", c.req.header("X-Locale") ?? "");
      return next();
    })
    .use(cache({ halo, ttlMs: 3_600_000 }))
    .get("*", (c) => {
      renders++;
      return c.html(c.var.locale.padEnd(size, "x"));
    });
  for (let visit = 0; visit < visits; visit++) {
    const locale = LOCALES[visit % LOCALES.length] as string;
    const page = await (await app.request(`${PAGE}/${size}`, { headers: { "X-Locale": locale } })).text();
    check(page.startsWith(locale) && page.length === size);
  }
  return renders;
}

const unused = async () => [];

export const JOBS: Readonly<Record<string, Job>> = {
  get: reads("`get`", (halo, key) => halo.get(key, text)),
  head: reads("`head`", (halo, key) => halo.head(key)),
  get_stream: reads("`getStream`", async (halo, key) => lengthOf(await halo.getStream(key))),
  get_or_set: reads("`getOrSet`", (halo, key) => halo.getOrSet(key, () => "", text)),
  fill: writes("`getOrSet` that loads", (halo, key, value) =>
    halo.getOrSet(`${key}:${value.length}:${Number.parseInt(value, 10)}`, () => value, text),
  ),
  set: writes("`set`", (halo, key, value) => halo.set(key, value, text)),
  set_stream: writes("`setStream`", (halo, key, value) => halo.setStream(key, new Blob([value]))),
  delete: writes("`delete`", (halo, key) => halo.delete(key)),
  touch: writes("`touch`", (halo, key) => halo.touch(key, { ttlMs: 3_600_000 })),
  append: writes("`append`", (halo, key, value) => halo.append(key, value)),
  get_and_set: writes("`getAndSet`", (halo, key, value) => halo.getAndSet(key, value, text)),
  get_and_delete: writes("`getAndDelete`", (halo, key) => halo.getAndDelete(key, text)),
  compare_and_set: writes(
    "`head` and `compareAndSet`",
    async (halo, key, value) => (await halo.compareAndSet(key, (await halo.head(key))?.version, value, text)).stored,
  ),
  increment: atOnce("increment", (halo, key) => halo.increment(key)),
  increment_float: atOnce("incrementFloat", (halo, key) => halo.incrementFloat(key, 0.5)),
  rate_limit: atOnce("rateLimit", (halo, key) => halo.rateLimit(key, { limit: 1_000, windowMs: 60_000 })),
  lock: atOnce("withLock", (halo, key) => halo.withLock(key, () => undefined)),
  transaction: {
    ...writesMany("`transaction`", (halo, pairs) =>
      halo.transaction({ onSuccess: pairs.map((pair) => op.set(...pair, text)) }),
    ),
    size: 10,
  },
  get_many: readsMany("`getMany`", (halo, keys) => halo.getMany(keys, text)),
  get_many_large: readsMany("`getMany`", (halo, keys) => halo.getMany(keys, text), 25_000),
  get_many_cold: {
    title: "`getMany`, N values of 1000 bytes that are not in memory",
    size: 50,
    seed: fillCold,
    run: ({ halo }, count, round) => has(count, halo.getMany(coldKeys(count, round), text)),
    peer: { ...plainCold, run: ({ plain }, count, round) => has(count, plain.read(coldKeys(count, round))) },
  },
  get_after_set_many: {
    title: "`get` on a quiet shard, after a `setMany` of N other keys",
    size: 100,
    seed: fillCold,
    // Writes twice, because the followers take turns to receive a write, and a read asks only one of them.
    before: async (on, count, round) => {
      const pairs = pairsOf((2 * round + 2) * count, 500).slice(-2 * count);
      for (const half of [pairs.slice(0, count), pairs.slice(count)])
        await on.pause(300).then(() => on.halo.setMany(half, text));
      for (const ms of [300, 300]) await on.pause(ms).then(() => on.halo.get("absent"));
      await on.pause(300);
    },
    run: ({ halo }) => halo.get("absent"),
    peer: PLAIN_GET,
  },
  set_many: writesMany("`setMany`", (halo, pairs) => halo.setMany(pairs, text)),
  batch: writesMany("`batch` of sets", (halo, pairs) => halo.batch(pairs.map((pair) => op.set(...pair, text)))),
  batch_appends: {
    title: "`batch`, N appends of 1000 bytes to one key",
    size: 50,
    run: ({ halo }, count, round) =>
      halo.batch(keysOf(count).map(() => op.append(`log:${count}:${round}`, textOf(1_000)))),
    peer: plainWrite(1_000),
  },
  scan: lists("`scan`", scanned),
  scan_one: lists("`scan` with one match", (halo) => scanned(halo, "product:0"), 1),
  count: lists("`count`", (halo) => halo.count()),
  purge: writesMany("`purge` of a prefix", (halo) => halo.purge({ prefixes: ["product:"] }), fill()),
  purge_shards: {
    ...writesMany(
      "`purge` of a tag on four shards",
      (halo) => halo.purge({ tags: ["products"] }),
      ({ halo }, count, round) => halo.setMany(pairsOf(count, 100, round), text, { tags: ["products"] }),
    ),
    shards: 4,
  },
  large_json: getsLarge("json", json),
  large_text: getsLarge("text", text),
  large_bytes: getsLarge("arrayBuffer", bytes),
  large_set: {
    title: "`set`, N bytes",
    size: LARGE,
    run: ({ halo }, size, round) => halo.set("large", largeOf(size, round), bytes),
    peer: { run: ({ kv }, size, round) => kv.put("large", largeOf(size, round)) },
  },
  kv_get: onKV("`get`, N bytes", 1_000, { ...inTurn(({ kv }, key) => kv.get(key)), seed: kvPut.run }),
  kv_put: onKV("`put`, N bytes", 1_000, kvPut),
  kv_delete: onKV("`delete`, N bytes", 1_000, {
    ...inTurn(({ kv }, key) => kv.delete(key).then(() => true)),
    before: kvPut.run,
  }),
  kv_bulk_get: kvBulkGet(100),
  kv_bulk_get_large: kvBulkGet(240_000),
  kv_list: {
    title: "KV's `list`, N keys, beside a plain object",
    size: 1_000,
    seed: ({ kvData }, count) => kvData.setMany(pairsOf(count), text),
    run: kvList,
    peer: PLAIN_LIST,
  },
  keyv_get_many: readsMany("Keyv's `getMany`", (halo, keys) => new KeyvHalo(halo).getMany(keys)),
  keyv_has_many: readsMany("Keyv's `hasMany`", (halo, keys) => new KeyvHalo(halo).hasMany(keys)),
  keyv_set_many: writesMany("Keyv's `setMany`", (halo, pairs) => new KeyvHalo(halo).setMany(itemsOf(pairs))),
  keyv_delete_many: writesMany(
    "Keyv's `deleteMany`",
    (halo, pairs) => new KeyvHalo(halo).deleteMany(keysIn(pairs)),
    fill(),
  ),
  unstorage_get_items: readsMany("unstorage's `getItems`", async (halo, keys) =>
    (await unstorageDriver({ halo }).getItems(keys.map((key) => ({ key })))).map(({ value }) => value),
  ),
  unstorage_set_items: writesMany("unstorage's `setItems`", (halo, pairs) =>
    unstorageDriver({ halo }).setItems(itemsOf(pairs)),
  ),
  bento_delete_many: writesMany(
    "BentoCache's `deleteMany`",
    (halo, pairs) => bentoDriver({ halo }).factory({ halo }).deleteMany(keysIn(pairs)),
    fill(),
  ),
  response_hit: {
    ...reads("`httpCache`", async (halo) => lengthOf((await httpCache(halo).match(PAGE))?.body)),
    title: "a strong hit of a response, N bytes",
    size: 10_000,
    seed: ({ halo }, size) =>
      httpCache(halo).put(PAGE, new Response(textOf(size), { headers: { "Cache-Control": "max-age=3600" } })),
  },
  page_inputs: {
    title: "a strong hit of a Hono page that depends on a variable, N bytes",
    size: 10_000,
    seed: (on, size) => rendersOf(on, size, TIMES),
    run: async (on, size) => check((await rendersOf(on, size, TIMES)) === 0),
    times: TIMES,
    peer: PLAIN_GET,
  },
  http_gets: overHttp(readsMany("HTTP batch of gets", unused), ([key]) => ({ op: "get", key })),
  http_sets: overHttp(writesMany("HTTP batch of sets", unused), ([key, text]) => ({ op: "set", key, value: { text } })),
  export_halo: exportsAs("halo"),
  export_wrangler: exportsAs("wrangler"),
  import_halo: {
    ...imports("halo", 100, 1_000),
    seed: fillKV,
    before: exportsAs("halo").run,
    run: ({ cli }) => cli("import", OVERWRITE),
  },
  import_wrangler: imports("wrangler", 100, 1_000),
  import_wrangler_10k: imports("wrangler", 30, 10_000),
  import_wrangler_100k: imports("wrangler", 3, 100_000),
};
