// The home that a client uses (docs/use/homes.md, "Several homes").
//
// Invariant: all requests of a client go to one home. So after its first reply, a client of the nearest home addresses
// that home by name. Otherwise a deployment that changes the list of homes could send two requests of one lock,
// transaction or fill to different homes.

import { invalid, shown } from "../wire/errors.ts";

/** The home that a client has chosen. The clients that derive from that client share this object. */
export interface HomeChoice {
  /** The value of `Halo-Home`: the name of a home, `main`, or `nearest=…`. */
  readonly selector: string;
  /** The home's name. It is absent until a reply has stated it. */
  name?: string | undefined;
}

/** A request that a Worker serves, or any object with the `cf` of such a request. */
export type Visitor = Request | { readonly cf: object | null | undefined };

/** Throws `HaloInvalidRequestError` unless `home` has the form of a name. Only the deployment knows its homes. */
export function namedHome(home: string): HomeChoice {
  if (typeof home === "string" && /^(?!main)[a-z]{2,4}(-[a-z]{2})?$/.test(home)) return { selector: home };
  throw invalid("unknown-home", `the home is ${shown(home)}: expected a region in HALO_HOME, such as "weur"`);
}

/**
 * The property in which `withHomeOf` keeps the visitor's `cf`. It is a registered symbol, because the middleware and
 * the client may come from different bundles.
 */
const VISITOR_CF = /* @__PURE__ */ Symbol.for("halo-cache.visitor");

/** Returns the request's `cf`. Behind the middleware, this does not count as a read of the visitor's location. */
export function cfOf(request: Visitor): unknown {
  return Reflect.get(request, VISITOR_CF in request ? VISITOR_CF : "cf");
}

/** Gives `request` the nearest home of `visitor`, so that `near` does not read its `cf`, on which a shared response would then depend. */
export function withHomeOf(visitor: Request, request: Request): Request {
  return Object.defineProperty(request, VISITOR_CF, { value: cfOf(visitor) });
}

/**
 * Chooses the home nearest to the visitor. Throws `HaloInvalidRequestError` for a framework's wrapper of a request,
 * which would always get the main home.
 */
export function nearestHome(request: Visitor): HomeChoice {
  if (!(request instanceof Request || "cf" in Object(request)))
    throw invalid("malformed-option", "near: expected the visitor's Request, such as c.req.raw in Hono");
  const { latitude, longitude } = Object(cfOf(request));
  const place = [latitude, longitude].map(Number.parseFloat);
  // Sends `nearest=` even without coordinates. A bare `nearest` would choose by this client's location, not the
  // visitor's.
  return { selector: `nearest=${place.every(Number.isFinite) ? place : ""}` };
}

export function isNearest(selector: string | undefined): boolean {
  return /^nearest/.test(`${selector}`);
}
