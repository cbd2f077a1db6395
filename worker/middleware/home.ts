// Gives a request the services of the home that its Halo-Home header selects. It runs after the access checks, so that
// only an authorized request can create a home. A request without the header keeps the main home, at no cost.

import { createMiddleware } from "hono/factory";
import { problem } from "../../common/http/problem.ts";
import type { Home, HomeList } from "../../routing/regions/homes.ts";
import { REGIONS } from "../../routing/regions/region.ts";
import type { Geolocation } from "../../routing/regions/region-distance.ts";
import { fallbackMsOf } from "../http/fallback.ts";
import { HOME_HEADER, MAIN_HOME, parseHome } from "../http/home.ts";
import type { EdgeEnv } from "../router/context.ts";
import { orThrow, problemReply } from "../router/replies.ts";
import type { Route } from "../router/route.ts";

export const selectHome = (route: Route) =>
  createMiddleware<EdgeEnv>(async (c, next) => {
    const { raw } = c.req;
    const text = raw.headers.get(HOME_HEADER);
    const { homes } = c.env;
    const allowed = c.var.access.principal.homes;
    if (text === null || text === MAIN_HOME)
      return allowed === undefined || route.needsNoHome === true ? next() : forbidden(allowed);
    const resolve = (home: Home, fallbackMs = fallbackMsOf(raw.headers)) =>
      homes.resolveFor(home, fallbackMs, c.var.waitUntil);
    // If HALO_HOME has a single entry, an operator may have changed it, so the stored name is looked up. `nearest` then
    // selects the main home by that name, which the client sends from then on. A route that needs no home does not wait
    // for a silent one.
    const needsStoredName = homes.names.length === 1 && text !== homes.first;
    const only = needsStoredName ? await resolve(homes.first, route.needsNoHome ? 0 : undefined) : undefined;
    const stored = only && homes.unlistedMain;
    const list: HomeList = stored === undefined ? homes.list : [{ ...homes.list[0], home: stored }];
    const selected = parseHome(text, list, (raw as { cf?: Geolocation }).cf);
    // If the lookup has failed, an unlisted name may still be the stored one. The reply then reports the outage,
    // instead of blaming the caller.
    const mayBeStored = !selected.ok && stored === undefined && REGIONS.some((region) => region === text);
    if (mayBeStored && only?.ok === false) return problemReply(only.problem);
    const named = orThrow(selected);
    const home = named ?? list[0].home;
    if (allowed !== undefined && route.needsNoHome !== true && !allowed.includes(home)) return forbidden(allowed);
    // Even a route that needs no home checks the list if the main home is selected by default. The reply names that
    // home, and the name would be wrong if the list had been reordered.
    if (stored === undefined && (named === undefined || route.needsNoHome !== true)) {
      const found = only ?? (await resolve(home));
      if (!found.ok) return problemReply(found.problem, { [HOME_HEADER]: home });
      c.env = found.value;
    }
    c.set("home", home);
    await next();
    c.res.headers.set(HOME_HEADER, home);
  });

/**
 * Refuses a token that is limited to some homes, and has selected none of them. It must always select one, or its
 * purges would cover all homes.
 */
function forbidden(allowed: readonly string[]): Response {
  return problemReply(
    problem("forbidden", `the token is limited to some homes; expected ${HOME_HEADER}: ${allowed.join(" or ")}`),
  );
}

/** Tells clients that there are several homes, so that the response cache invalidates the copies in all of them. */
export const countHomes = createMiddleware<EdgeEnv>(async (c, next) => {
  await next();
  const count = c.env.homes.list.length;
  if (count > 1) c.res.headers.set("Halo-Homes", String(count));
});
