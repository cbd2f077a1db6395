// Shows a handler its visitor's location and address on the request that all visitors share, and notes what it reads.
//
// Invariant: only a read by name shows them. A copy or a listing of the request lacks them, because no read of it is seen.

import type { ResponsePolicy } from "../../common/http/response-policy.ts";
import { isIn, isNamed, OF_THE_VISITOR } from "../responses/rules/forwarding.ts";

export const COUNTRY_FIELD = "cf-ipcountry";
/** Begins the name of each input that is a member of `request.cf`. */
const CF = "cf:";
/** The members of `request.cf` that Cloudflare can also send as headers. */
const FIELD_OF: Readonly<Record<string, string>> = {
  country: COUNTRY_FIELD,
  city: "cf-ipcity",
  continent: "cf-ipcontinent",
  latitude: "cf-iplatitude",
  longitude: "cf-iplongitude",
  metroCode: "cf-metro-code",
  postalCode: "cf-postal-code",
  region: "cf-region",
  regionCode: "cf-region-code",
  timezone: "cf-timezone",
};
/** Further members that some visitors lack. The read of an absent member counts too. */
const OPTIONAL = [
  "isEUCountry",
  "asOrganization",
  "botManagement",
  "clientTcpRtt",
  "hostMetadata",
  "verifiedBotCategory",
];

/** Returns the value of an input that `showLocation` has named. */
export function locationOf(visitor: Request, name: string): unknown {
  return name.startsWith(CF) ? Object(visitor).cf?.[name.slice(CF.length)] : visitor.headers.get(COUNTRY_FIELD);
}

/** `onRead` gets the name of an input, or undefined after the read of a part by which no page varies. */
export function showLocation(
  shared: Request,
  visitor: Request,
  policy: ResponsePolicy,
  onRead: (input: string | undefined) => void,
): void {
  const isListed = (field = "") => isNamed(policy, field) || isIn(policy.ignoreHeaders, field);
  const { headers } = shared;
  const getOwn = headers.get.bind(headers);
  const get = (given: string) => {
    const name = `${given}`.toLowerCase();
    // The shared request has `Forwarded` without its addresses.
    const isHidden = OF_THE_VISITOR.test(name) || (name === "forwarded" && getOwn(name) !== visitor.headers.get(name));
    if (!isHidden || isListed(name)) return getOwn(given);
    onRead(name === COUNTRY_FIELD ? name : undefined);
    return visitor.headers.get(name);
  };
  Object.defineProperties(headers, { get: { value: get }, has: { value: (name: string) => get(name) !== null } });
  const noteMember = (name: string) => onRead(name === "country" || isListed(FIELD_OF[name]) ? CF + name : undefined);
  let cf: object | undefined;
  const getCf = () => {
    cf ??= watched(Object(visitor).cf, noteMember);
    // Without `cf`, the handler may only be looking for the country, which other visitors have.
    if (cf === undefined) noteMember("country");
    return cf;
  };
  // Pins `headers`, because workerd may otherwise create the object again.
  Object.defineProperties(shared, { headers: { value: headers }, cf: { get: getCf } });
}

/** Returns a copy whose members report each read. It is no proxy, because RPC and `structuredClone` refuse those. */
function watched(
  cf: Readonly<Record<string, unknown>> | undefined,
  onRead: (name: string) => void,
): object | undefined {
  if (cf === undefined || cf === null) return undefined;
  const own = Object.keys(cf);
  const copy = {};
  for (const name of new Set([...own, ...Object.keys(FIELD_OF), ...OPTIONAL])) {
    const get = () => {
      onRead(name);
      return cf[name];
    };
    Object.defineProperty(copy, name, { get, enumerable: own.includes(name) });
  }
  return copy;
}
