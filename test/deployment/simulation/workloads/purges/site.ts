// A page that shows a cached value, directly or through a cached fragment. Each stored text is the number of its load, so
// the checker can follow a page down to the loads that it was built from.

import type { Consistency, Lifetime } from "../../../../../client/index.ts";
import type { Region } from "../../../../../routing/regions/region.ts";
import type { SeededRandom } from "../../../../support/random.ts";
import type { Call, CallError, Space } from "../../call.ts";
import { drawFront, requestPage, resultOf } from "../../calm/pages.ts";
import { drawConsistency } from "../../draw.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import { namedError } from "../caches.ts";

const RESPONSE_KEY = "halo:response:";

/** One of the site's caches. */
export interface Level {
  readonly name: string;
  readonly key: string;
  /** Undefined: `getOrSet` caches it. */
  readonly url: string | undefined;
  /** Undefined: it is in the home of the level above it, or in any home if it is the page. */
  readonly home: Region | undefined;
  readonly lifetime: Lifetime;
}

/** One call of a level's cache, by a visitor or by the loader of the level above. */
export interface Use {
  readonly level: Level;
  readonly home: Region;
  readonly consistency: Consistency;
  /** The visitor's call, which encloses this one. */
  readonly call: Call;
  readonly startMs: number;
  endMs: number;
  /** Undefined: the call has failed, or has not returned. */
  result?: { readonly load: Load; readonly isStale: boolean; readonly isFallback: boolean } | undefined;
}

/** One run of a loader. */
export interface Load {
  readonly id: number;
  readonly use: Use;
  readonly startMs: number;
  /** Infinite: it has failed, or has not returned. */
  endMs: number;
  /** Its call of the next level. Undefined for the last level, which reads the source. */
  inner?: Use;
}

export class Site {
  readonly tag: string;
  /** From the page inwards. */
  readonly levels: readonly Level[];
  /** Together, they cover all levels. */
  readonly prefixes: readonly string[];
  readonly uses: Use[] = [];
  readonly loads: Load[] = [];
  readonly #world: World;
  readonly #space: Space;
  readonly #failureShare: number;
  readonly #loadsMs: readonly number[];

  constructor(world: World, random: SeededRandom, space: Space, name: string) {
    const origin = `https://${name}.test/`;
    this.#world = world;
    this.#space = space;
    this.#failureShare = random.pick([0, 0, 0, 0.1]);
    this.#loadsMs = random.pick([[0], [0, 1, 20], [1, 20, 20, 300], [1, 20, 20, 20, 300, 3_000]]);
    this.tag = name;
    this.levels = (random.chance(0.6) ? ["page", "fragment", "value"] : ["page", "value"]).map((level) => {
      // The number varies the shard.
      const path = `${level}-${random.below(1_000)}`;
      const url = random.chance(0.25) ? `${origin}${path}` : undefined;
      return {
        name: `${name}'s ${level}`,
        key: url === undefined ? `${name}/${path}` : `${RESPONSE_KEY}${url}`,
        url,
        home: random.chance(0.6) ? random.pick(world.homes) : undefined,
        lifetime: { ttlMs: random.pick([3_000, 1e6, 1e6, 1e6]), staleWhileRevalidateMs: random.pick([0, 60_000]) },
      };
    });
    this.prefixes = [...new Set(this.levels.map(({ url }) => (url ? `${RESPONSE_KEY}${origin}` : `${name}/`)))];
  }

  /** Requests one level, as a visitor does. */
  view(visit: Visit, depth = 0, consistency = drawConsistency(visit.random), home = this.#space.home): Promise<Call> {
    const level = this.levels[depth] as Level;
    const space = { ...this.#space, home: level.home ?? home };
    const label = `view ${level.name} in ${space.home} at ${JSON.stringify(consistency)}`;
    let own: Call;
    const explain = (error: CallError) => {
      if (error.name === "OriginError" || error.slug === "loader-timeout") return "failed";
      throw error;
    };
    return visit.call(
      { label, space, needs: "homes", kind: "write", role: "cache" },
      () => this.#get(visit, this.#begin(depth, space.home, consistency, own)).catch(explain),
      (call) => {
        own = call;
      },
    );
  }

  #begin(depth: number, outerHome: Region, consistency: Consistency, call: Call): Use {
    const level = this.levels[depth] as Level;
    const times = { startMs: this.#world.nowMs, endMs: Number.POSITIVE_INFINITY };
    const use = { level, home: level.home ?? outerHome, consistency, call, ...times };
    this.uses.push(use);
    return use;
  }

  /** Returns the number of the load whose result it has got. */
  async #get(visit: Visit, use: Use): Promise<string> {
    const { text, ...how } = await this.#ask(visit, use);
    const load = this.loads[Number(text)];
    if (load === undefined) throw namedError("OriginError");
    use.endMs = this.#world.nowMs;
    use.result = { load, ...how };
    const kind = load.use === use ? "its own" : how.isFallback ? "the shared" : how.isStale ? "the stale" : "the fresh";
    this.#world.note(use.call.edge, `gets ${kind} load ${load.id} of ${use.level.name} in ${use.home}`);
    return `${load.id}`;
  }

  async #ask(visit: Visit, use: Use) {
    const { random } = visit;
    const { level, home, consistency } = use;
    const halo = visit.client({ ...this.#space, home }, { consistency });
    const [options, passesWaitUntil] = [{ ...level.lifetime, tags: [this.tag] }, random.chance(0.6)];
    const load = () => this.#load(visit, use);
    if (level.url === undefined) {
      const waitUntil = passesWaitUntil ? visit.invocation.waitUntil : undefined;
      const { value, source, storeError } = await halo.getOrSetEntry(level.key, load, { ...options, waitUntil });
      return { text: value, isStale: source === "stale", isFallback: storeError !== undefined };
    }
    const origin = () => load().then((text) => new Response(text), failedResponse);
    const page = { ...drawFront(random), url: level.url, options, passesWaitUntil, origin };
    const { text, isStale } = await resultOf(await requestPage(visit, halo, page));
    return { text, isStale, isFallback: false };
  }

  async #load(visit: Visit, use: Use): Promise<string> {
    const [world, { random }] = [this.#world, visit];
    const load: Load = { id: this.loads.length, use, startMs: world.nowMs, endMs: Number.POSITIVE_INFINITY };
    const depth = this.levels.indexOf(use.level) + 1;
    this.loads.push(load);
    world.note(use.call.edge, `begins load ${load.id} of ${use.level.name} in ${use.home}`);
    if (depth < this.levels.length) {
      load.inner = this.#begin(depth, use.home, drawConsistency(random), use.call);
      await this.#get(visit, load.inner);
    }
    await visit.sleep(random.pick(this.#loadsMs));
    if (random.chance(this.#failureShare)) throw namedError("OriginError");
    load.endMs = world.nowMs;
    return `${load.id}`;
  }
}

function failedResponse(): Response {
  return new Response("", { status: 500 });
}
