// A cached page that shows a cached menu, judged against the origin's data (docs/reference/get-or-set.md, "Nested loads").
// Both have one tag, and each change of the data is followed by its purge.

import type { Consistency, Halo, Lifetime } from "../../../../client/index.ts";
import type { Space } from "../call.ts";
import type { Visit } from "../visit.ts";
import { drawFront, requestPage, resultOf } from "./pages.ts";
import type { Settled, Site } from "./site.ts";

const TAGS = ["menu"];
/** The longest one outlasts the wait of an inner call in `getOrSet`. */
const LOADS_MS = [10, 200, 200, 1_500, 6_000];

/** One of the caches, from the page inwards. */
interface Layer {
  readonly name: string;
  readonly isResponse: boolean;
  readonly lifetime: Lifetime;
}

/** One run of the page's loader. */
interface Render {
  readonly startMs: number;
  endMs: number;
  request?: Settled<unknown>;
}

export class NestedPage {
  readonly #site: Site;
  readonly #space: Space;
  readonly #layers: readonly Layer[];
  readonly #renders: Render[] = [];
  /** When each edition of the origin's data had been purged everywhere. The index is the edition. */
  readonly #purgedMs = [Number.NEGATIVE_INFINITY];
  #edition = 0;

  constructor(site: Site, namespace: string) {
    const { random } = site;
    this.#site = site;
    this.#space = { ...site.space, namespace };
    this.#layers = (random.chance(0.3) ? ["page", "header", "menu"] : ["page", "menu"]).map((name) => {
      const ms = 30 * site.drawDurationMs();
      const windows = random.chance(0.6) ? { staleWhileRevalidateMs: ms } : site.drawWindows();
      return { name, isResponse: random.chance(0.5), lifetime: { ttlMs: random.pick([ms, ms / 30]), ...windows } };
    });
  }

  /** Usually changes the data. Then visitors request the page, while other requests read only the menu. */
  async scene(): Promise<void> {
    const { random, world } = this.#site;
    // These reads leave copies in the near cache.
    await this.#requests(0, random.below(3));
    if (random.chance(0.7)) {
      this.#edition++;
      const hasVisitors = random.chance(0.3);
      await Promise.all([this.#purge(), hasVisitors && this.#requests(2, 1)]);
      this.#purgedMs.push(world.nowMs);
    }
    await this.#requests(1 + random.below(3), random.below(3));
    await this.#requests(1, 0, "strong");
  }

  async #purge(): Promise<void> {
    const soft = this.#site.random.chance(0.7);
    const label = `purge of the menu ${JSON.stringify({ soft })}`;
    await this.#site.request({ label, space: this.#space }, (halo) => halo.purge({ tags: TAGS, soft }));
  }

  async #requests(pages: number, menus: number, level?: Consistency): Promise<void> {
    const site = this.#site;
    const read = () =>
      site.request({ label: "the menu", space: this.#space }, (_, visit) =>
        this.#get(visit, this.#layers.length - 1, site.drawLevel(), []),
      );
    const views = Array.from({ length: pages }, () => this.#view(level ?? site.drawLevel()));
    const [judges] = await Promise.all([Promise.all(views), Promise.all(Array.from({ length: menus }, read))]);
    for (const judge of judges) judge();
  }

  /** Requests the page. The result judges it, and needs the requests beside it to have ended. */
  async #view(level: Consistency): Promise<() => void> {
    const site = this.#site;
    const own: Render[] = [];
    const label = `the nested page at ${JSON.stringify(level)}`;
    const request = await site.request({ label, space: this.#space }, (_, visit) => this.#get(visit, 0, level, own));
    for (const render of own) render.request = request;
    return () => {
      const { text = "", isStale } = request.call.value ?? {};
      const [at = -1, edition = -1] = text.split(" ").map(Number);
      const render = this.#renders[at];
      // A caller's own render may have had no lease, and is then not stored.
      if (render?.request === undefined || own.includes(render)) return;
      if (site.maySeeSilence(render.request, render.endMs)) return;
      const sinceMs = level === "strong" && !isStale ? Math.max(request.startMs, render.startMs) : render.startMs;
      const purged = this.#purgedMs.findLastIndex((ms) => ms <= sinceMs);
      if (purged > 0) site.check("calm: a stored page has the data of its last purge", edition >= purged, request.call);
    };
  }

  /** Calls the cache of one layer, whose loader calls that of the next. `own` collects the renders of the page. */
  async #get(visit: Visit, depth: number, consistency: Consistency, own: Render[]) {
    const { random } = this.#site;
    const { name, isResponse, lifetime } = this.#layers[depth] as Layer;
    const halo: Halo = visit.client(this.#space, { consistency });
    const load = () => (depth === 0 ? this.#render(visit, own) : this.#load(visit, depth));
    const [options, passesWaitUntil] = [{ ...lifetime, tags: TAGS }, random.chance(0.7)];
    if (isResponse) {
      const origin = async () => new Response(await load());
      const page = { ...drawFront(random), url: `https://site.test/${name}`, options, passesWaitUntil, origin };
      return await resultOf(await requestPage(visit, halo, page));
    }
    const waitUntil = passesWaitUntil ? visit.invocation.waitUntil : undefined;
    const { value, source } = await halo.getOrSetEntry(name, load, { ...options, waitUntil });
    return { text: value, isStale: source === "stale" };
  }

  /** The page's text has the number of its render, and the edition of its data. */
  async #render(visit: Visit, own: Render[]): Promise<string> {
    const { world } = this.#site;
    const render = { startMs: world.nowMs, endMs: Number.POSITIVE_INFINITY };
    const at = this.#renders.push(render) - 1;
    own.push(render);
    const edition = await this.#load(visit, 0);
    render.endMs = world.nowMs;
    return `${at} ${edition}`;
  }

  async #load(visit: Visit, depth: number): Promise<string> {
    const site = this.#site;
    if (depth + 1 < this.#layers.length) return `${(await this.#get(visit, depth + 1, site.drawLevel(), [])).text}`;
    const edition = this.#edition;
    await visit.sleep(site.random.pick(LOADS_MS));
    return `${edition}`;
  }
}
