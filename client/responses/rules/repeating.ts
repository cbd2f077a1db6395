// Pure. Decides whether a response to the shared request is also the answer to the caller's own. If not, the caller's
// request is repeated as it was sent.

import type { Head } from "./fields.ts";
import { isStripped, lacksRoute, type OriginRequest, type Selector, variesByRoute } from "./forwarding.ts";

/** Statuses with which an origin refuses a client's address. */
const REFUSALS = [403, 451];
/** Statuses with which an origin answers the second use of a one-time link. */
const SPENT_STATUSES = [400, 401, 403, 404, 409, 410, 422];
/** The fields from which origins take a client's address. */
const ADDRESS_FIELDS = ["x-forwarded-for", "x-real-ip"];

export interface Caller extends Selector {
  /** Whether shared requests carry one address for all callers, whose rate limit they then share. Default: false. */
  readonly usesFixedAddress?: boolean | undefined;
}

/** Whether the status may concern only the fixed address, which has reached its rate limit or is asked to log in. */
export function refusesFixedAddress(caller: Caller, sent: OriginRequest, status: number): boolean {
  const isRefusal = status === 429 || (status === 401 && !sent.fields.has("authorization"));
  const lacksAddress = ADDRESS_FIELDS.some((name) => caller.fields.has(name) && !sent.fields.has(name));
  return isRefusal && caller.usesFixedAddress === true && lacksAddress;
}

/**
 * Whether the caller's own request might get another response than this one, which is uncacheable for `reason`.
 * `hasVariants`: the URL has a cacheable response.
 */
export function mayDiffer(
  caller: Caller,
  sent: OriginRequest,
  { status, fields }: Head,
  { reason, hasVariants }: { readonly reason: string; readonly hasVariants: boolean },
): boolean {
  // A rejected request has no effect, so repeating it is safe. A response with Last-Modified is a document, not the
  // result of an access rule.
  if (REFUSALS.includes(status) && !fields.has("last-modified") && lacksRoute(sent, caller)) return true;
  if (refusesFixedAddress(caller, sent, status)) return true;
  if (reason === "vary" && variesByRoute({ status, fields }, caller.policy) && lacksRoute(sent, caller)) return true;
  // A response that only lacks a lifetime suits every caller without a cookie, if another variant is cacheable.
  const isShareable = reason === "no-lifetime" && hasVariants && !caller.fields.has("cookie");
  return !isShareable && isStripped(sent, caller);
}

/** Whether the first request has used up a one-time link, so that only its response is of use. */
export function isSpent(firstStatus: number, repeatedStatus: number): boolean {
  return firstStatus < 400 && SPENT_STATUSES.includes(repeatedStatus);
}
