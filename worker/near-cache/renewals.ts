// Pure. Decides which local hits start a renewal in the background. Only hits do, so an idle isolate needs no timer.
//
//   the entry is due ─▶ a newer list has passed it over ─▶ a renewal for its key
//                    ─▶ otherwise ───────────────────────▶ a renewal for its shard, whose list renews the other entries
//
// Invariant: within a pause, an isolate starts at most one renewal for each shard, one for each key, and KEY_RENEWALS_MAX
// for all keys together. A pause is a time and not a flag, because the request that renews may be killed.

import type { Freshness } from "../../durable/wire/protocol.ts";
import type { ClientRead } from "../shards/operations.ts";
import { ageOf, boundOf, type ChangeList, type Lookup, type NearEntry } from "./serving.ts";

/** A hit starts a renewal once its entry has used this share of the read's bound. */
const RENEW_AT = 0.6;
/** The longest time until a renewal is due, whatever the bound. Renewals also report local hits to the shard. */
const RENEW_AFTER_MS_MAX = 60_000;
/**
 * The bound with which a renewal reads, as a share of the age at which it is due. With the read's own bound, the
 * renewal might return nothing fresher than the entry.
 */
const RENEWAL_BOUND = 0.5;
/**
 * The most keys that are renewed singly within a pause. That covers the keys which every request of a site reads. After a
 * gap in the list, the other keys of a large batch miss together, which takes one call instead of one for each.
 */
export const KEY_RENEWALS_MAX = 16;

interface Renewal {
  readonly key: string;
  readonly startedMs: number;
  /** The end of its pause, by the bound of the read that started it. */
  readonly endMs: number;
}

export class Renewals {
  /** The last renewal of each shard's list. */
  readonly #ofShards = new Map<number, Renewal>();
  readonly #ofKeys = new Map<string, Renewal>();

  /** Returns whether the hit on a due entry starts a renewal. `shard` owns the key now, and `list` is its list. */
  maybeStart(cached: NearEntry, lookup: Lookup, shard: number, list: ChangeList | undefined): boolean {
    const { key, startedMs } = lookup;
    const pauseMs = renewAfterMs(lookup) / 2;
    const isRecent = (last: Renewal | undefined) => last !== undefined && startedMs - last.startedMs < pauseMs;
    const ofShard = this.#ofShards.get(shard);
    // A recent renewal for the shard also counts for the key that started it. It may have got its list from the data
    // centre, and still be asking a replica for that key.
    if (isRecent(this.#ofKeys.get(key)) || (ofShard?.key === key && isRecent(ofShard))) return false;
    const renewal = { key, startedMs, endMs: startedMs + pauseMs };
    if (isPassedOver(cached, lookup, list) && this.#maybeAdd(renewal)) return true;
    if (isRecent(ofShard)) return false;
    this.#ofShards.set(shard, renewal);
    return true;
  }

  #maybeAdd(renewal: Renewal): boolean {
    for (const { key, endMs } of this.#ofKeys.values()) if (endMs <= renewal.startedMs) this.#ofKeys.delete(key);
    if (this.#ofKeys.size >= KEY_RENEWALS_MAX) return false;
    this.#ofKeys.set(renewal.key, renewal);
    return true;
  }
}

export function renewAfterMs(freshness: Freshness): number {
  return Math.min(RENEW_AT * boundOf(freshness), RENEW_AFTER_MS_MAX);
}

/** Whether an entry or a list is missing, or old enough for a renewal. */
export function isDue(item: NearEntry | ChangeList | undefined, lookup: Lookup): boolean {
  return item === undefined || ageOf(item, lookup) >= renewAfterMs(lookup);
}

/**
 * Whether the entry is fresh, and a newer list has not vouched for it, so that later lists will not either. Its key has
 * changed, its slot has moved, the list has a gap, or a fill has brought it. A stale value waits for its refresh instead.
 */
export function isPassedOver(current: NearEntry | undefined, lookup: Lookup, list: ChangeList | undefined): boolean {
  if (current === undefined || list === undefined || current.answer.entry?.stale !== undefined) return false;
  return ageOf(list, lookup) < ageOf(current, lookup);
}

/** The read that renews the entry. */
export function renewalOf({ answer: { entry } }: NearEntry, lookup: Lookup): ClientRead {
  const { slot, key, level, maxStaleMs } = lookup;
  const boundMs = level === "bounded" ? Math.floor(renewAfterMs(lookup) * RENEWAL_BOUND) : undefined;
  const omitValue = entry !== undefined && entry.value === undefined ? true : undefined;
  return { slot, key, level, boundMs, maxStaleMs, omitValue, omitValueOfVersions: entry && [entry.version] };
}
