// Cached pages that show several rates, which are never purged. The cache around a page must then cost it next to
// nothing (docs/reference/get-or-set.md, "Nested loads").

import type { Consistency, Lifetime } from "../../../../client/index.ts";
import type { ObjectCall } from "../../../support/platform/deployment.ts";
import type { Space } from "../call.ts";
import type { Visit } from "../visit.ts";
import { drawFront, requestPage, resultOf } from "./pages.ts";
import type { Site } from "./site.ts";
import { FALLBACK_MS, INNER_RESPONSE_WAIT_MS, INNER_WAIT_MS, STALE_WAIT_MS } from "./tolerances.ts";

const TTL_MS = 120_000;
const WINDOW_MS = 3_600_000;
const LONG_BOUND = { boundedMs: 600_000 };
const FRESH_READS = 12;
/** A source that takes the longest of these times hangs beyond every lease. */
const SLOW_LOADS_MS = [1_500, 8_000, 40_000];

/** How one call has spent its time. */
interface Waits {
  readonly forLoaderMs: number;
  /** The longer of the waits for Halo's answer before the load, and for its store. */
  readonly forHaloMs: number;
}

export async function showRates(site: Site): Promise<void> {
  const { phase, random, world } = site;
  // One isolate makes all requests, so that it has the rates in its near cache.
  site.phase = { ...phase, edges: [random.pick(phase.edges)] };
  const rates = new Rates(site);
  if (await rates.store()) {
    await rates.showFresh();
    await world.sleep(TTL_MS);
    await rates.showStale();
  }
  site.phase = phase;
}

class Rates {
  readonly #site: Site;
  readonly #space: Space;
  readonly #names: readonly string[];
  readonly #isResponse: boolean;
  readonly #windows: Lifetime;
  #loadMs = 10;

  constructor(site: Site) {
    const { random } = site;
    this.#site = site;
    this.#space = { ...site.space, namespace: "rates" };
    this.#names = ["a", "b", "c"].slice(random.below(3));
    this.#isResponse = random.chance(0.5);
    this.#windows = random.pick([{ staleWhileRevalidateMs: WINDOW_MS }, { staleIfErrorMs: WINDOW_MS }]);
  }

  /** Returns whether the rates are stored. The second request is a plain hit, which a later call to the shard can renew. */
  async store(): Promise<boolean> {
    for (const level of ["strong", LONG_BOUND] as const) {
      const request = await this.#site.request({ label: "the rates", space: this.#space }, async (_, visit) => {
        for (const name of this.#names) await this.#read(visit, name, level);
      });
      if (level !== "strong" && request.call.hidden.length > 0) return false;
    }
    return true;
  }

  async showFresh(): Promise<void> {
    const { world } = this.#site;
    let calls = 0;
    const { request, own } = await this.#page("fresh", async (visit) => {
      // The first round may also make calls that find a leader. The later ones must need none.
      for (const name of this.#names) await this.#read(visit, name, LONG_BOUND);
      const count = ({ from, args }: ObjectCall) => {
        if (from === "edge" && JSON.stringify(args).includes("rate-")) calls++;
      };
      world.onCall.add(count);
      for (let at = 0; at < FRESH_READS; at++) await this.#read(visit, this.#site.random.pick(this.#names), LONG_BOUND);
      world.onCall.delete(count);
    });
    if (own !== undefined)
      this.#site.check("calm: a page reads a fresh value from its shard at most once", calls === 0, request.call);
  }

  async showStale(): Promise<void> {
    const site = this.#site;
    this.#loadMs = site.random.pick(SLOW_LOADS_MS);
    const hasWaitUntil = site.random.chance(0.7);
    const waits: Waits[] = [];
    const { request, own } = await this.#page("stale", async (visit) => {
      for (const name of this.#names) waits.push(await this.#read(visit, name, site.drawLevel(), hasWaitUntil));
    });
    if (own === undefined) return;
    const outsideMs = !hasWaitUntil ? this.#loadMs : this.#windows.staleIfErrorMs ? STALE_WAIT_MS : 0;
    const isRight =
      waits.length === this.#names.length &&
      waits.every(({ forLoaderMs, forHaloMs }) => forLoaderMs <= outsideMs && forHaloMs <= FALLBACK_MS) &&
      waits.reduce((sum, { forLoaderMs }) => sum + forLoaderMs, 0) <= own.halfMs;
    site.check("calm: without a purge, a page waits only as it would uncached", isRight, request.call);
  }

  /** Requests a new page. `own`: half of the time that its render had. Undefined: a shard was silent. */
  async #page(name: string, render: (visit: Visit) => Promise<void>) {
    const site = this.#site;
    const isResponse = site.random.chance(0.5);
    // While a shard is silent, an inner call runs its loader, which may hang.
    const spec = { label: `the page of ${name} rates`, space: this.#space, expects: "HaloTimeoutError" };
    const request = await site.request(spec, async (_, visit) => {
      const load = async () => {
        await render(visit);
        return name;
      };
      const halo = visit.client(this.#space);
      if (!isResponse) return await halo.getOrSet(name, load);
      const page = { url: `https://site.test/${name}`, options: { ttlMs: TTL_MS, tags: [] }, passesWaitUntil: true };
      const origin = async () => new Response(await load());
      return (await resultOf(await requestPage(visit, halo, { ...page, ...drawFront(site.random), origin }))).text;
    });
    const isJudged = request.call.hidden.length === 0 && !site.mayLoseLease(request);
    return { request, own: isJudged ? { halfMs: isResponse ? INNER_RESPONSE_WAIT_MS : INNER_WAIT_MS } : undefined };
  }

  async #read(visit: Visit, name: string, consistency: Consistency, hasWaitUntil = false): Promise<Waits> {
    const { world } = this.#site;
    // Every call names the home. An isolate's first such call may wait for the Directory, which must not happen in a later round.
    const halo = visit.client(this.#space, { consistency, onRefreshError() {} }).at(this.#space.home);
    const options = { ttlMs: TTL_MS, ...this.#windows, ...(hasWaitUntil && { waitUntil: visit.invocation.waitUntil }) };
    const startMs = world.nowMs;
    let loadStartMs: number | undefined;
    const load = () => {
      loadStartMs = world.nowMs;
      return visit.sleep(this.#loadMs).then(() => name);
    };
    const fetch = async () => new Response(await load());
    if (!this.#isResponse) await halo.getOrSet(`rate-${name}`, load, options);
    else await (await visit.app.httpCache(halo).fetch(`https://site.test/rate-${name}`, { ...options, fetch })).text();
    const answeredMs = loadStartMs ?? world.nowMs;
    const forLoaderMs = Math.min(world.nowMs - answeredMs, this.#loadMs);
    const forHaloMs = Math.max(answeredMs - startMs, world.nowMs - answeredMs - forLoaderMs);
    return { forLoaderMs: Math.floor(forLoaderMs), forHaloMs: Math.floor(forHaloMs) };
  }
}
