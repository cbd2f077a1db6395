// Once a purge has resolved, no fill in its scope has stored a value that was built from an inner call's purged value
// (docs/use/purge.md, "Values that are built from other values").
//
// The source changes just before each purge. So a load is outdated if it began before the purge did.

import type { Region } from "../../../../../routing/regions/region.ts";
import type { Call } from "../../call.ts";
import type { World } from "../../world.ts";
import type { Load, Site, Use } from "./site.ts";

/** The longest lease of a load, which is that of a response, and the longest pause of refreshes after it. */
const FAILED_REFRESH_MS = 25_000 + 10_000;
/** A load that takes this long may outlast the default lease of `getOrSet`. */
const SLOW_LOAD_MS = 9_000;

/** The attempts of a purge that share an idempotency key. */
export interface Purge {
  readonly attempts: Call[];
  readonly homes: readonly Region[];
  /** The keys of the levels in its scope. */
  readonly keys: readonly string[];
  readonly isSoft: boolean;
  readonly isOfAll: boolean;
}

export function checkNestedLoads(world: World, site: Site, purges: readonly Purge[]): void {
  for (const use of site.uses) {
    const { result } = use;
    // A caller's own load, and one that callers share in an outage, may never have been stored.
    if (result === undefined || result.load.use === use || result.isFallback) continue;
    for (const purge of purges) if (covers(purge, use)) checkStored(world, site, purge, use);
  }
}

/** Judges the stored value that `use` has got. */
function checkStored(world: World, site: Site, purge: Purge, use: Use): void {
  const [first, last] = [purge.attempts[0], purge.attempts.at(-1)];
  if (first === undefined || last?.outcome !== "ok" || use.result === undefined) return;
  const { load, isStale } = use.result;
  const mustBeNew = use.consistency === "strong" && use.startMs > last.endMs && !(isStale && purge.isSoft);
  if (!mustBeNew && load.startMs <= last.endMs) return;
  const chain = chainOf(world, site, purge, load);
  const outdated = chain.find(({ startMs }) => startMs < first.startMs);
  if (chain.length > 1) {
    world.judged("a stored page is built from no purged value");
    if (load.startMs <= last.endMs) world.judged("a page that was loaded during a purge has no purged value");
  }
  if (outdated === undefined) return;
  const names = chain.map(({ id, use: { level, home } }) => `load ${id} of ${level.name} in ${home}`).join(" shows ");
  const times = [first.startMs, last.endMs].map((ms) => world.timeline.format(ms)).join(" to ");
  const message = `${names}. Load ${outdated.id} began before ${last.label}, from ${times} s`;
  const kind = outdated === load ? "purged value is served" : "page is built from a purged value";
  world.violation("safety", kind, message, { call: use.call, atMs: use.endMs });
}

/** The load and those that it was built from, as far as the purge's promise reaches. */
function chainOf(world: World, site: Site, purge: Purge, load: Load): readonly Load[] {
  const { inner } = load;
  if (inner?.result === undefined || !covers(purge, inner)) return [load];
  const { load: next, isFallback, isStale } = inner.result;
  // docs/reference/outages.md: a load that callers share in an outage may be older than a purge.
  if (isFallback && next.use !== inner) return [load];
  if (isStale && purge.isSoft && mayFollowFailedRefresh(world, site, inner)) return [load];
  return [load, ...chainOf(world, site, purge, next)];
}

function covers({ keys, homes }: Purge, { level, home }: Use): boolean {
  return keys.includes(level.key) && homes.includes(home);
}

/**
 * Whether the call's own refresh has failed, or Halo may be pausing the refreshes after failed ones
 * (client/fills/README.md). A refresh also fails if a fault loses its lease or its value.
 */
function mayFollowFailedRefresh(world: World, site: Site, { level, home, call, startMs, endMs }: Use): boolean {
  const sinceMs = startMs - FAILED_REFRESH_MS;
  const isRecent = (use: Use) => use.level === level && use.home === home && use.startMs <= endMs;
  const hasFailed = (load: Load) => load.startMs >= sinceMs && load.endMs - load.startMs >= SLOW_LOAD_MS;
  if (site.loads.some((load) => isRecent(load.use) && hasFailed(load))) return true;
  const isCutShort = ({ call: one }: Use) =>
    one.hidden.length > 0 || one.exhausted !== undefined || !Number.isFinite(one.endMs);
  if (site.uses.some((use) => isRecent(use) && use.startMs >= sinceMs && isCutShort(use))) return true;
  const subject = { ...call, space: { ...call.space, home }, needs: [level.key] };
  return world.health.concerning(subject, sinceMs, endMs).some(({ effect }) => effect === "outage");
}
