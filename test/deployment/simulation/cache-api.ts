// The Cache API of a run. It promises nothing, so none of its faults excuses a wrong or failed call.

import { REGIONS } from "../../../routing/regions/region.ts";
import { CACHE_MATCH_MS } from "../../../tools/platform/profiles.ts";
import type { Caches } from "../../support/platform/data-centre-cache.ts";
import type { SeededRandom } from "../../support/random.ts";
import { drawVariant } from "./draw.ts";
import type { World } from "./world.ts";

/** `reordering`: an earlier entry of the URL returns. `forged`: another Worker has copied or changed an entry. */
const KINDS = { reliable: 5, absent: 3, slow: 1, hanging: 1, failing: 1, lossy: 1, reordering: 2, forged: 1 };

type Kind = keyof typeof KINDS;

/** Values with this text must not be readable in the Cache API. */
export const CONFIDENTIAL = "private-";

/** Gives each data centre its cache, and returns the kind that was drawn. */
export function installCacheApi(world: World, isCalm: boolean): Kind {
  const random = world.random.fork("Cache API");
  const kind = isCalm ? random.pick<Kind>(["reliable", "absent"]) : drawVariant(random, KINDS);
  const share = random.pick([0.1, 0.5, 1]);
  const { deployment } = world;
  deployment.hasCacheApi = kind !== "absent";
  for (const region of REGIONS) {
    const caches = cachesOf(world, random, (fault) => fault === kind && random.chance(share));
    deployment.infrastructure.zone.set(region, caches);
  }
  return kind;
}

function cachesOf(world: World, random: SeededRandom, strikes: (fault: Kind) => boolean): Caches {
  /** Every body that each URL has had. None expires. */
  const bodies = new Map<string, Uint8Array<ArrayBuffer>[]>();
  const arrive = async () => {
    if (strikes("hanging")) await new Promise(() => undefined);
    await world.sleep(strikes("slow") ? random.logarithmic(5, 5_000) : CACHE_MATCH_MS);
    if (strikes("failing")) throw new Error("Network connection lost.");
  };
  const find = (id: string) => {
    const own = bodies.get(id);
    if (own === undefined || strikes("lossy")) return undefined;
    if (!strikes("forged")) return strikes("reordering") ? random.pick(own.slice(-4)) : own.at(-1);
    const copied = random.pick([...bodies.values()]).at(-1);
    const changedAt = random.below(2 * (copied?.length ?? 0));
    return copied?.map((byte, at) => (at === changedAt ? byte ^ 1 : byte));
  };
  const open: Caches["open"] = async (name) => ({
    async match(url) {
      const body = find(`${name} ${url}`);
      await arrive();
      return body && new Response(body);
    },
    async put(url, response) {
      const body = new Uint8Array(await response.arrayBuffer());
      if (world.deployment.variables.HALO_JURISDICTION) world.violation("safety", "outside the jurisdiction", url);
      if (Buffer.from(body).includes(CONFIDENTIAL)) world.violation("safety", "value is readable in the zone", url);
      await arrive();
      bodies.set(`${name} ${url}`, [...(bodies.get(`${name} ${url}`) ?? []), body]);
    },
    delete: (url) => arrive().then(() => bodies.delete(`${name} ${url}`)),
  });
  return { open };
}
