// A cached page that shows a cached menu, through each interface that can load inside another.

import { Hono } from "hono";
import { cache } from "../../client/adapters/hono.ts";
import { httpCache } from "../../client/adapters/http.ts";
import type { Halo } from "../../client/index.ts";
import { type Cluster, withCluster } from "../support/platform/fixture.ts";

const SETTINGS = { HALO_SHARDS: "1", HALO_STANDBY: "off" };
export const LIFETIME = { ttlMs: 3_600_000, staleWhileRevalidateMs: 600_000, tags: ["menu"] };
export const LEASE_MS = 10_000;
export const OUTERS = ["getOrSet", "the middleware", "cache.fetch"] as const;
export const INNERS = ["getOrSet", "cache.fetch"] as const;
export type Through = (typeof OUTERS)[number];

/** The application. Its clients have the bound that the caching guide recommends. */
export class Site {
  dish = "soup";
  menuLoads = 0;
  /** Runs in each load of the menu, after that has read the dish. */
  duringLoad: () => Promise<unknown> = () => this.cluster.time.pass(30);
  hasWaitUntil = true;
  readonly cluster: Cluster;
  readonly #inner: Through;
  readonly #clients = new Map<number, Halo>();
  readonly #background: Promise<unknown>[] = [];

  constructor(cluster: Cluster, inner: Through) {
    this.cluster = cluster;
    this.#inner = inner;
  }

  client(isolate = 0): Halo {
    const options = { consistency: { boundedMs: 5_000 }, onRefreshError() {} };
    const halo = this.#clients.get(isolate) ?? this.cluster.deployment.client(options, undefined, isolate);
    this.#clients.set(isolate, halo);
    return halo;
  }

  readonly waitUntil = (work: Promise<unknown>) => void this.#background.push(work);

  menu(isolate = 0): Promise<string> {
    return this.cached(this.#inner, "menu", isolate, async () => {
      const { dish } = this;
      this.menuLoads++;
      await this.duringLoad();
      return dish;
    });
  }

  /** Loads and stores a page that has never been stored, so the caller gets what its loader makes. */
  page(through: Through, name: string, isolate = 0): Promise<string> {
    return this.cached(through, name, isolate, () => this.menu(isolate));
  }

  async cached(through: Through, name: string, isolate: number, load: () => Promise<string>): Promise<string> {
    const [halo, url] = [this.client(isolate), `https://site.test/${name}`];
    const options = { ...LIFETIME, waitUntil: this.hasWaitUntil ? this.waitUntil : undefined };
    if (through === "getOrSet") return await halo.getOrSet(name, load, options);
    const fetch = async () => new Response(await load());
    if (through === "cache.fetch") return await (await httpCache(halo).fetch(url, { ...options, fetch })).text();
    return await (await new Hono().get("*", cache({ halo, ...LIFETIME }), fetch).request(url)).text();
  }

  async settle(): Promise<void> {
    while (this.#background.length > 0) await this.cluster.time.until(Promise.all(this.#background.splice(0)));
  }

  /** Stores the menu and reads it into the near cache. Then changes the dish, and purges from another isolate. */
  async changeDish(soft = true): Promise<void> {
    for (let call = 0; call < 2; call++) await this.menu().then(() => this.settle());
    this.dish = "salad";
    this.menuLoads = 0;
    await this.client(99).purge({ tags: ["menu"], soft });
  }

  async timed<T>(work: () => Promise<T>): Promise<{ value: T; ms: number }> {
    const startMs = this.cluster.time.nowMs;
    return { value: await work(), ms: this.cluster.time.nowMs - startMs };
  }
}

export function withSite(inner: Through, work: (site: Site) => Promise<void>): Promise<void> {
  return withCluster(SETTINGS, (cluster) => work(new Site(cluster, inner)));
}
