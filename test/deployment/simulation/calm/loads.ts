// Concurrent calls of `getOrSet` or of the response cache for one key, each with options of its own.

import type { Consistency, Halo, Lifetime } from "../../../../client/index.ts";
import type { Visit } from "../visit.ts";
import type { Span, Value } from "./model.ts";
import { type Key, type Settled, type Site, TAGS } from "./site.ts";

/** One run of a loader, or one request to the origin. */
export interface Load extends Span {
  readonly text: string;
}

interface Result {
  /** Undefined: the caller has got the origin's failure. */
  readonly text: string | undefined;
  /** Whether Halo calls a cached value stale. */
  readonly isStale?: boolean;
  readonly isLocal?: boolean;
}

export interface Fill extends Settled<Result> {
  readonly consistency: Consistency;
  readonly options: Lifetime & Pick<Value, "tags">;
  /** Whether it can refresh a value after it has returned. */
  readonly hasWaitUntil: boolean;
  readonly loads: readonly Load[];
}

interface Plan extends Pick<Fill, "consistency" | "options"> {
  readonly key: Key;
  readonly background: { readonly waitUntil?: Visit["invocation"]["waitUntil"] };
  /** Returns undefined if the origin fails. */
  load(): Promise<string | undefined>;
}

export async function fill(site: Site, key: Key, isFailing: boolean): Promise<Fill> {
  const { random, world } = site;
  const isPage = key === site.page;
  const ttlMs = site.drawDurationMs() * random.pick([1, 1, 10]);
  const options = { ...(isPage ? { ttlMs, ...site.drawWindows() } : site.drawLifetime()), tags: [random.pick(TAGS)] };
  const [consistency, passesWaitUntil] = [site.drawLevel(), random.chance(0.5)];
  const label = `fill ${key.name} ${JSON.stringify({ consistency, ...options, passesWaitUntil })}`;
  const loads: Load[] = [];
  const sent = await site.request({ label, space: key.space }, (halo, visit) => {
    const load = async () => {
      const [text, startMs, ms] = [site.newText(), world.nowMs, random.pick([20, 200, 200, 2_500])];
      loads.push({ text, startMs, endMs: startMs + ms });
      world.note(visit.edge.machine, `loads ${text} for ${ms} ms${isFailing ? ", and fails" : ""}`);
      await visit.sleep(ms);
      return isFailing ? undefined : text;
    };
    const background = passesWaitUntil ? { waitUntil: visit.invocation.waitUntil } : {};
    const plan = { key, consistency, options, background, load };
    return isPage ? fetchPage(visit, plan) : getOrSet(halo, plan);
  });
  return { ...sent, consistency, options, loads, hasWaitUntil: passesWaitUntil || sent.isolate !== undefined };
}

async function getOrSet(halo: Halo, { key, consistency, options, background, load }: Plan): Promise<Result> {
  const failure = new Error("the origin fails");
  try {
    const { value, source, tier } = await halo.getOrSetEntry(
      key.name,
      async ({ setOptions }) => {
        const text = await load();
        if (text === undefined) throw failure;
        setOptions({ metadata: text });
        return text;
      },
      { ...options, ...background, consistency, onRefreshError() {} },
    );
    return { text: value, isStale: source === "stale", isLocal: tier !== undefined };
  } catch (error) {
    if (error !== failure) throw error;
    return { text: undefined };
  }
}

async function fetchPage(visit: Visit, { key, consistency, options, background, load }: Plan): Promise<Result> {
  const fetch = async () => {
    const text = await load();
    return new Response(text, { status: text === undefined ? 503 : 200 });
  };
  const cache = visit.app.httpCache(visit.client(key.space, { consistency }));
  const response = await cache.fetch(key.name, { ...options, ...background, fetch });
  const [text, status] = [await response.text(), `${response.headers.get("Cache-Status")}`];
  const result = { text: response.ok ? text : undefined, status };
  return { ...result, isStale: /ttl=[-0]/.test(status), isLocal: status.includes("tier=") };
}
