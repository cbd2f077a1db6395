// Finds the cache entry of a request: reads the URL's index, chooses the variant, and gets its fill lease or waits for
// another caller's load.

import { UNCOUNTED } from "../../common/keys/count-label.ts";
import { LeaseWait } from "../fills/lease-wait.ts";
import { isSameLoad } from "../fills/leases.ts";
import type { InnerCall } from "../requests/enclosing-loads.ts";
import { BRIEF_WAIT_MS } from "../requests/fallback.ts";
import { Entry, NEVER_FRESH } from "./entry.ts";
import { responseOf } from "./lifetimes.ts";
import { keyOf, type StoredResponse, streamingKey, variantKey } from "./record.ts";
import { exactRequest, isStripped, type Selector, sharedRequest } from "./rules/forwarding.ts";
import { noncesIn } from "./rules/nonce.ts";
import type { Lookup, Store } from "./store.ts";
import { labelOf, variantOf } from "./variant-names.ts";

/** How long a caller waits for another's load before it first checks for a slow body. Each further wait doubles. */
const FIRST_WAIT_MS = BRIEF_WAIT_MS;

/** How a caller that asks for the fill lease waits for the load of another. */
export interface Waiter {
  /** Whether the caller may get this stale response instead of waiting for a slow origin. */
  isUsable(stale: StoredResponse): boolean;
  /** Absent: no load encloses the call. */
  readonly inner?: InnerCall | undefined;
  /** The earlier lookup of an inner call, which has found a stale response and another caller's load. */
  readonly earlier?: Lookup;
}

/**
 * Finds the entry. That takes one call for the first variant of a URL, and two for any other variant. A lookup for a
 * `change` does not count for the hit ratio.
 */
export async function findEntry(store: Store, selector: Selector, how: "read" | "change" | Waiter): Promise<Entry> {
  const plain = sharedRequest(selector);
  const waiter = typeof how === "object" ? how : undefined;
  // Does not count a repeated lookup if the earlier one was within stale-while-revalidate, and so counted as a hit.
  const label =
    how === "change" || waiter?.earlier?.value?.stale === "revalidate" ? UNCOUNTED : labelOf(selector, plain);
  const find = (key: string) => (waiter ? fillOrWait(store, key, label, waiter) : store.read(key, label));
  const urlKey = await keyOf(selector.url);
  let found = await find(urlKey);
  if (how !== "change" && predatesInputs(found, selector)) {
    // Without the lease, removes the page, so that one caller gets the lease.
    if (waiter !== undefined && found.token === undefined)
      found = await store.delete(urlKey, found.value?.version).then(() => find(urlKey));
    if (predatesInputs(found, selector)) found = { ...found, value: undefined };
  }
  const { value, token } = found;
  const index = value?.record.index;
  const place = { ...found, urlKey, key: urlKey, index };
  const needsMore = index?.vary.some((name) => selector.fields.has(name) && !plain.fields.has(name));
  const shared = needsMore ? sharedRequest(selector, index?.vary) : plain;
  if (index === undefined) return new Entry(store, selector, { ...place, request: exactRequest(selector) ?? shared });
  const requestOf = (of: Selector) =>
    (index.isFirstExact === true ? exactRequest(of) : undefined) ??
    (of === selector ? shared : sharedRequest(of, index.vary));
  const request = requestOf(selector);
  const first = new Entry(store, selector, { ...place, request });
  const compared = first.suitsFewerCodings ? requestOf({ ...selector, codings: index.firstCodings }) : request;
  if ((await variantOf(selector, compared, index)) === index.first) return first;
  const vacate = (stale?: StoredResponse) => new Entry(store.awaited ?? store, selector, first.place).vacate(stale);
  if (token !== undefined) await vacate(first.response);
  if (value !== undefined && index.isNeverFresh === true && isStripped(shared, selector)) {
    const marker = { ...value, record: { pass: NEVER_FRESH } };
    return new Entry(store, selector, { ...place, value: marker, token: undefined, request });
  }
  const exact = index.movedExact === undefined ? undefined : exactRequest(selector);
  const own = exact !== undefined && (await variantOf(selector, exact, index)) === index.movedExact ? exact : shared;
  const key = variantKey(urlKey, index, await variantOf(selector, own, index));
  const other = new Entry(store, selector, { ...(await find(key)), urlKey, key, index, request: own });
  // The shared variant replaces the exact first variant, whose body every later hit would otherwise read with the
  // index. The exact one is removed only after the shared one is stored, because the load may fail.
  if (other.hasFillLease && token === undefined && index.isFirstExact === true && other.differing.length === 0)
    other.replaced = first;
  return other;
}

/**
 * Whether the URL's pages must be missed, because they were stored without a look at what their handler has read, at their
 * nonces, or at the cookie in the request of `put`.
 */
function predatesInputs({ value }: Lookup, { inputs }: Selector): boolean {
  const { index, response } = value?.record ?? {};
  if (index === undefined || index.inputs !== undefined) return false;
  return !index.isStrict || inputs !== undefined || (response !== undefined && noncesIn(response.fields).length > 0);
}

/** Waits for another caller's load. If its body arrives slowly, returns a marker instead. */
async function fillOrWait(
  store: Store,
  key: string,
  label: string,
  { isUsable, inner, earlier }: Waiter,
): Promise<Lookup> {
  for (const wait = new LeaseWait(FIRST_WAIT_MS, undefined, inner); ; ) {
    const lookup = await store.fill(key, wait.nextMs, label);
    const stale = lookup.value?.stale === "accepted" ? responseOf(lookup.value) : undefined;
    const hasStaleValue = stale !== undefined && isUsable(stale);
    if (inner?.isEnclosedBy(key, lookup)) return lookup;
    if ((earlier && isSameLoad(earlier, lookup)) || !wait.continues(lookup, hasStaleValue)) return lookup;
    // Checks for a slow body at `eventual`, because stronger reads of many waiting callers would overload the leader.
    // If the check fails, the wait goes on.
    const flag = await store.read(streamingKey(key), UNCOUNTED, "eventual").catch(() => undefined);
    if (flag?.value !== undefined) return flag;
  }
}
