// Concurrent calls of `getOrSet` or of the response cache for one key, each with options of its own.

import type { Consistency, Halo, Lifetime } from "../../../../client/index.ts";
import { ERROR_STATUSES } from "../http.ts";
import type { Visit } from "../visit.ts";
import type { Span, Value } from "./model.ts";
import { drawFront, type Front, requestPage, resultOf } from "./pages.ts";
import { type Key, type Settled, type Site, TAGS } from "./site.ts";

/** One run of a loader, or one request to the origin. */
export interface Load extends Span {
  readonly text: string;
  /** Whether its call had returned before it began. The clock cannot tell, because both may happen in one instant. */
  readonly isLate: boolean;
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
  /** Whether it can refresh a value after it has returned. The middleware never can. */
  readonly hasWaitUntil: boolean;
  readonly loads: readonly Load[];
}

interface Plan extends Pick<Fill, "consistency" | "options"> {
  readonly key: Key;
  readonly background: { readonly waitUntil?: Visit["invocation"]["waitUntil"] };
  /** Returns undefined if the origin fails. */
  load(): Promise<string | undefined>;
  /** Called as soon as the application has the call's result. */
  onReturn(): void;
}

/** A slow load outlasts the ten idle seconds before a hibernation, but neither the 25 s of a response's load nor the 30 s of `waitUntil`. */
export const SLOW_LOAD_MS = { min: 16_000, max: 22_000 };
const SLOW_LEASE_MS = 28_000;
/** Keeps the first value of a scene with slow loads fresh until the last one has arrived. */
const SLOW_TTL_MS = 50_000;

/** `loadMs` is given in a scene with slow loads. */
export async function fill(site: Site, key: Key, isFailing: boolean, loadMs?: number): Promise<Fill> {
  const { random, world } = site;
  const isSlow = loadMs !== undefined;
  const isPage = key === site.page;
  const ttlMs = site.drawDurationMs() * random.pick([1, 1, 10]) + (isSlow ? SLOW_TTL_MS : 0);
  const lifetime = isPage || isSlow ? { ttlMs, ...site.drawWindows() } : site.drawLifetime();
  const options = { ...lifetime, tags: [random.pick(TAGS)] };
  const [consistency, passesWaitUntil] = [site.drawLevel(), random.chance(0.5)];
  const front = isPage ? drawFront(random) : undefined;
  const label = `fill ${key.name} ${JSON.stringify({ consistency, ...options, passesWaitUntil, ...front })}`;
  const loads: Load[] = [];
  const sent = await site.request({ label, space: key.space }, (halo, visit) => {
    const calledMs = world.nowMs;
    let hasReturned = false;
    const onReturn = () => {
      hasReturned = true;
      if (loads.length === 0) key.model.mayExtend({ startMs: calledMs, endMs: world.nowMs });
    };
    const load = async () => {
      const [text, startMs, ms] = [site.newText(), world.nowMs, loadMs ?? random.pick([20, 200, 200, 2_500])];
      loads.push({ text, startMs, endMs: startMs + ms, isLate: hasReturned });
      world.note(visit.edge.machine, `loads ${text} for ${ms} ms${isFailing ? ", and fails" : ""}`);
      await visit.sleep(ms);
      return isFailing ? undefined : text;
    };
    const background = passesWaitUntil ? { waitUntil: visit.invocation.waitUntil } : {};
    const plan = { key, consistency, options, background, load, onReturn };
    return front ? fetchPage(visit, plan, front) : getOrSet(halo, plan, isSlow ? { leaseMs: SLOW_LEASE_MS } : {});
  });
  const hasWaitUntil = !front?.isMiddleware && (passesWaitUntil || sent.isolate !== undefined);
  return { ...sent, consistency, options, loads, hasWaitUntil };
}

/** Returns the text that the leader has for the key. Runs no loader. */
export function readStored(site: Site, key: Key): Promise<Settled<string | undefined>> {
  return site.request({ label: `stored value of ${key.name}`, space: key.space }, async (_, visit) => {
    const halo = visit.client(key.space, { consistency: "strong", onUnavailable: "throw" });
    if (key !== site.page) return await halo.get<string>(key.name);
    const request = new Request(key.name, { headers: { "Cache-Control": "only-if-cached" } });
    const response = await visit.app.httpCache(halo).fetch(request);
    return response.ok ? await response.text() : undefined;
  });
}

async function getOrSet(halo: Halo, plan: Plan, lease: { readonly leaseMs?: number }): Promise<Result> {
  const { key, consistency, options, background, load, onReturn } = plan;
  const failure = new Error("the origin fails");
  try {
    const { value, source, tier } = await halo
      .getOrSetEntry(
        key.name,
        async ({ setOptions }) => {
          const text = await load();
          if (text === undefined) throw failure;
          setOptions({ metadata: text });
          return text;
        },
        { ...options, ...background, ...lease, consistency, onRefreshError() {} },
      )
      .finally(onReturn);
    return { text: value, isStale: source === "stale", isLocal: tier !== undefined };
  } catch (error) {
    if (error !== failure) throw error;
    return { text: undefined };
  }
}

async function fetchPage(visit: Visit, plan: Plan, front: Front): Promise<Result> {
  const { key, consistency, options, background, load, onReturn } = plan;
  const origin = async () => {
    const text = await load();
    return new Response(text, { status: text === undefined ? visit.random.pick(ERROR_STATUSES) : 200 });
  };
  const page = { ...front, url: key.name, options, passesWaitUntil: "waitUntil" in background, origin };
  return await resultOf(await requestPage(visit, visit.client(key.space, { consistency }), page).finally(onReturn));
}
