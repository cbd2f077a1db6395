// Every method of the KV interface. Reads are strong whatever the defaults say, unless `cacheTtl` gives them a bound.

import type { ClientOptions } from "../../../../client/index.ts";
import type { HaloKVNamespace, KVEntry, KVListOptions, KVValue } from "../../../../client/kv/index.ts";
import { INLINE_BYTES_MAX } from "../../../../client/kv/store.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { type Call, type CallSpec, type Space, settledMs } from "../call.ts";
import { drawOptions, drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { clockLagMs, mustInclude } from "./freshness.ts";
import { describeMismatch, drawPutOptions, explains, type KVPut, type KVSeen, withCause } from "./kv-values.ts";
import { EXPIRY_SLACK_MS, type TimedWrite, valuesDuring } from "./visible-writes.ts";
import type { Workload } from "./workload.ts";

/** In the order of their UTF-8 bytes, which differs from that of JavaScript's strings. */
const KEYS = ["k", "k/a b", "k/a b?", "k/～", "k/😀", "k0"];
const TYPES = ["text", "json", "arrayBuffer", "stream"] as const;
/** The lifetime of each counter, in seconds. */
const COUNTERS: Readonly<Record<string, number | undefined>> = { total: undefined, recent: 3 };
const PARALLEL_READS = 30;
/** By plan. The free one gives an invocation 50, and most of them belong to the application. */
const SUBREQUESTS_MAX = { free: 5, paid: 33 };
const METHODS: Readonly<Record<keyof HaloKVNamespace, number>> = {
  get: 4,
  getWithMetadata: 4,
  getWithVersion: 1,
  list: 1,
  put: 5,
  delete: 1,
  compareAndSet: 2,
  getAndDelete: 1.5,
  increment: 2,
};

interface Read {
  readonly key: string;
  readonly seen: KVSeen | null;
  readonly call: Call;
  readonly boundMs?: number;
}

export const kv = (world: World, random: SeededRandom): Workload => new KV(world, random);

class KV implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #keys: readonly string[];
  readonly #writes: { readonly key: string; readonly put: KVPut | null; readonly call: Call }[] = [];
  readonly #reads: Read[] = [];
  /** The calls of `compareAndSet` that have returned false, with the value that they expected. */
  readonly #mismatches: (Read & { readonly readMs: number })[] = [];
  /** The values that an atomic operation has replaced. */
  readonly #replaced = new Set<string | undefined>();
  readonly #increments: { readonly key: string; readonly by: number; readonly call: Call<number> }[] = [];
  readonly #isolates = new WeakSet<object>();
  readonly #burstsLeft = { first: 1, later: 1 };
  #largeValuesLeft: number;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#space = world.addSpace(random.pick(["kv", "kv.sessions"]));
    this.#keys = KEYS.filter((_, at) => at === 1 || random.chance(0.7));
    this.#largeValuesLeft = random.chance(0.1) ? 1 : 0;
  }

  step(visit: Visit): Promise<unknown> {
    const { random, invocation, edge } = visit;
    // Applications often read their configuration in the first request of an isolate.
    const isFirst = !this.#isolates.has(invocation.isolate);
    const isBurst = edge.connection === "embedded" && random.chance(isFirst ? 0.5 : 0.05);
    this.#isolates.add(invocation.isolate);
    if (isBurst && this.#burstsLeft[isFirst ? "first" : "later"]-- > 0) return this.#readInParallel(visit);
    const key = random.pick(this.#keys);
    const keys = random.chance(0.7) ? key : [...random.shuffled(this.#keys).slice(0, 3), key];
    const methods: Record<keyof HaloKVNamespace, () => Promise<unknown>> = {
      get: () => this.#get(visit, "get", keys),
      getWithMetadata: () => this.#get(visit, "getWithMetadata", keys),
      getWithVersion: () => this.#getWithVersion(visit, key),
      list: () => this.#list(visit),
      put: () => this.#put(visit, key),
      delete: () => this.#delete(visit, "delete", key, (store) => store.delete(key)),
      compareAndSet: () => this.#race(visit, () => this.#compareAndSet(visit, key)),
      getAndDelete: () => this.#race(visit, () => this.#getAndDelete(visit, key)),
      increment: () => this.#increment(visit, random.pick(Object.keys(COUNTERS))),
    };
    return methods[drawVariant(random, METHODS)]().then(() => random.chance(0.2) && methods.get());
  }

  async audit(visit: Visit): Promise<void> {
    await this.#get(visit, "getWithMetadata", [...this.#keys]);
    await this.#list(visit);
    await this.#increment(visit, "total");
  }

  judge(): void {
    const world = this.#world;
    const writes = new Map(this.#keys.map((key) => [key, this.#writesOf(key)]));
    for (const { key, seen, call, boundMs = 0 } of this.#reads) {
      const timed = writes
        .get(key)
        ?.map((one) => (mustInclude(call, boundMs, one.call) ? { ...one, visibleMs: 0 } : one));
      const possible = valuesDuring(timed ?? [], call.startMs - boundMs, call.endMs);
      const fromMs = call.startMs - clockLagMs(world, call, boundMs);
      if (possible.length === 1) world.judged("a KV read has one allowed result");
      if (possible.some((put) => explains(put, seen, fromMs, call.endMs))) continue;
      world.violation("safety", "wrong KV entry", describeMismatch(key, seen, possible), { call });
    }
    for (const { key, seen, call, readMs } of this.#mismatches) {
      const possible = valuesDuring(writes.get(key) ?? [], readMs, call.endMs);
      const mayDiffer = (put: KVPut | null) =>
        put?.text !== seen?.text || (put && explains(put, null, readMs, call.endMs));
      if (!possible.some(mayDiffer)) world.violation("safety", "KV refuses the current version", key, { call });
    }
    this.#judgeCounters();
  }

  #judgeCounters(): void {
    for (const { key, by, call } of this.#increments) {
      if (call.value === undefined) continue;
      const others = this.#increments.filter(
        (one) => one.key === key && one.call !== call && one.call.outcome !== "refused",
      );
      const sum = (counts: (other: Call) => boolean) =>
        others.reduce((all, one) => all + (counts(one.call) ? one.by : 0), by);
      const seconds = COUNTERS[key];
      const sinceMs = seconds === undefined ? 0 : call.startMs - seconds * 1_000 - EXPIRY_SLACK_MS;
      const min = sum((other) => seconds === undefined && settledMs(other) < call.startMs);
      const max = sum((other) => other.startMs <= call.endMs && settledMs(other) >= sinceMs);
      if (call.value >= min && call.value <= max) continue;
      this.#world.violation("safety", "wrong KV counter", `${key} is ${call.value}, not ${min} to ${max}`, { call });
    }
  }

  /** A write has taken effect when it returns, or when a read returns its value. */
  #writesOf(key: string): (TimedWrite<KVPut> & { readonly call: Call })[] {
    const hasNoEffect = ({ outcome, value }: Call) => outcome === "refused" || value === false || value === null;
    return this.#writes
      .filter((write) => write.key === key && !hasNoEffect(write.call))
      .map(({ put, call }) => {
        const reads = this.#reads.filter(({ seen }) => put !== null && seen?.text === put.text);
        const atMs = Math.min(settledMs(call), ...reads.map((read) => read.call.endMs));
        return { value: put, startMs: call.startMs, settledMs: atMs, visibleMs: atMs, call };
      });
  }

  #race({ random }: Visit, operation: () => Promise<void>): Promise<unknown> {
    return Promise.all(Array.from({ length: random.pick([1, 1, 2]) }, operation));
  }

  async #readInParallel(visit: Visit): Promise<void> {
    const { left } = visit.invocation;
    const before = left.subrequests;
    await Promise.all(Array.from({ length: PARALLEL_READS }, (_, at) => this.#get(visit, "get", KEYS[at] ?? `k${at}`)));
    const used = before - left.subrequests;
    this.#world.count("kv parallel reads");
    if (used <= SUBREQUESTS_MAX[this.#world.settings.HALO_PLAN]) return;
    this.#world.violation("containment", "reads use up the subrequests", `${PARALLEL_READS} reads take ${used}`);
  }

  async #get(visit: Visit, method: "get" | "getWithMetadata", asked: string | string[]): Promise<void> {
    const { random } = visit;
    const keys = [asked].flat();
    const type = random.pick(typeof asked === "string" ? TYPES : TYPES.slice(0, 2));
    const cacheTtl = random.pick([undefined, undefined, 30, 60]);
    const options = cacheTtl === undefined && random.chance(0.5) ? type : { type, cacheTtl };
    const call = await this.#call(visit, `${method} ${keys} ${JSON.stringify(options)}`, keys, async (store) => {
      const found: unknown = await Reflect.apply(store[method], store, [asked, options]);
      const results = keys.map((key) => (found instanceof Map ? found.get(key) : found));
      return Promise.all(
        results.map((result) => seenOf(type, method === "get" || result === null ? { value: result } : result)),
      );
    });
    for (const [at, seen] of call.value?.entries() ?? [])
      this.#reads.push({ key: keys[at] as string, seen, call, boundMs: (cacheTtl ?? 0) * 1_000 });
  }

  async #getWithVersion(visit: Visit, key: string) {
    const type = visit.random.pick(TYPES.slice(0, 3));
    const call = await this.#call(visit, `getWithVersion ${key}`, [key], async (store) => {
      const entry = await store.getWithVersion(key, type as "text");
      return { seen: await seenOf(type, entry), version: entry.version };
    });
    if (call.value !== undefined) this.#reads.push({ key, seen: call.value.seen, call });
    return call;
  }

  async #list(visit: Visit): Promise<void> {
    const table = { limit: [1, 2, 3], prefix: ["k/", "k/a b", "", null], cursor: ["", null] };
    const options = drawOptions<KVListOptions>(visit.random, table, 0.6);
    const call = await this.#call(visit, `list ${JSON.stringify(options)}`, "home", async (store) => {
      let page = await store.list(options);
      const pages = [page.keys];
      while (!page.list_complete) {
        page = await store.list({ ...options, cursor: page.cursor });
        pages.push(page.keys);
      }
      return pages;
    });
    if (call.value === undefined) return;
    const listed = new Map(
      call.value.flat().map(({ name, metadata = null, expiration = null }) => [name, { metadata, expiration }]),
    );
    const inRange = [...this.#keys, ...Object.keys(COUNTERS).sort()].filter((key) =>
      key.startsWith(options.prefix ?? ""),
    );
    const names = call.value
      .flat()
      .map(({ name }) => name)
      .join();
    const isTooLong = call.value.some(({ length }) => length > (options.limit ?? length));
    if (isTooLong || names !== inRange.filter((key) => listed.has(key)).join())
      this.#world.violation("safety", "wrong KV listing", names, { call });
    for (const key of inRange) if (!(key in COUNTERS)) this.#reads.push({ key, seen: listed.get(key) ?? null, call });
  }

  /** With a version, it is a `compareAndSet`. */
  #put(visit: Visit, key: string, version?: number | null): Promise<Call> {
    const { random } = visit;
    const name = `é${this.#writes.length}`;
    const text = JSON.stringify(
      random.chance(0.1) && this.#largeValuesLeft-- > 0 ? name.padEnd(INLINE_BYTES_MAX, "0123456") : name,
    );
    const [value, options] = [drawForm(random, text), drawPutOptions(random, this.#world.nowMs)];
    return this.#call<unknown>(
      visit,
      `put ${key} = ${name} ${JSON.stringify({ ...options, version })}`,
      [key],
      (store) =>
        version === undefined ? store.put(key, value, options) : store.compareAndSet(key, version, value, options),
      (call) => this.#writes.push({ key, put: { text, options, call }, call }),
    );
  }

  async #compareAndSet(visit: Visit, key: string): Promise<void> {
    const { value: read, startMs: readMs } = await this.#getWithVersion(visit, key);
    if (read === undefined) return;
    const call = await this.#put(visit, key, read.version);
    if (call.value === true) this.#noteReplaced({ key, seen: read.seen, call });
    if (call.value === false) this.#mismatches.push({ key, seen: read.seen, call, readMs });
  }

  async #getAndDelete(visit: Visit, key: string): Promise<void> {
    const type = visit.random.pick(TYPES.slice(0, 3));
    const call = await this.#delete(visit, "getAndDelete", key, async (store) =>
      seenOf(type, { value: await store.getAndDelete(key, type as "text") }),
    );
    if (call.value !== undefined) this.#noteReplaced({ key, seen: call.value, call });
  }

  #noteReplaced(read: Read): void {
    const { key, seen, call } = read;
    this.#reads.push(read);
    if (seen !== null && this.#replaced.has(seen.text))
      this.#world.violation("safety", "KV value is replaced twice", key, { call });
    this.#replaced.add(seen?.text);
  }

  #delete<T>(visit: Visit, method: string, key: string, send: (store: HaloKVNamespace) => Promise<T>) {
    return this.#call(visit, `${method} ${key}`, [key], send, (call) => this.#writes.push({ key, put: null, call }));
  }

  #increment(visit: Visit, key: string): Promise<Call> {
    const by = visit.random.pick([undefined, 0, 7]);
    const send = (store: HaloKVNamespace) => store.increment(key, by, { expirationTtl: COUNTERS[key] });
    return this.#call(visit, `increment ${key} ${by}`, [key], send, (call) =>
      this.#increments.push({ key, by: by ?? 1, call }),
    );
  }

  /** Only a write has `keep`. The client's defaults must not apply to the KV interface. */
  #call<T>(
    visit: Visit,
    label: string,
    needs: CallSpec["needs"],
    send: (store: HaloKVNamespace) => Promise<T>,
    keep?: (call: Call<T>) => void,
  ): Promise<Call<T>> {
    const space = this.#space;
    const defaults = drawOptions<Pick<ClientOptions, "ttlMs" | "staleWhileRevalidateMs" | "consistency">>(
      visit.random,
      {
        ttlMs: [1_000],
        staleWhileRevalidateMs: [86_400_000],
        consistency: ["eventual"],
      },
    );
    const namespace = visit.random.pick([space.namespace, space.namespace.slice("kv.".length)]);
    const store = visit.app.haloKV(visit.client({ ...space, namespace }, defaults));
    return visit.call(
      { label, space, needs, kind: keep ? "write" : "read", role: "store" },
      () => withCause(send(store)),
      keep,
    );
  }
}

function drawForm(random: SeededRandom, text: string): KVValue {
  const view = new TextEncoder().encode(` ${text} `).subarray(1, -1);
  const stream = new ReadableStream({
    start(controller) {
      for (const chunk of [view.subarray(0, 2), view.subarray(2)]) controller.enqueue(chunk);
      controller.close();
    },
  });
  return random.pick([text, view, view.slice().buffer, stream]);
}

async function seenOf(
  type: (typeof TYPES)[number],
  { value, metadata }: Partial<KVEntry<unknown>>,
): Promise<KVSeen | null> {
  if (value === null) return null;
  if (type === "text" || type === "json")
    return { text: type === "json" ? JSON.stringify(value) : `${value}`, metadata };
  return { text: await new Response(value as ArrayBuffer | ReadableStream).text(), metadata };
}
