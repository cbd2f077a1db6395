// Pure. A model of Workers KV. Each data centre keeps a value for a minute, or until it writes the key itself. A miss
// goes to the nearest central store. The model has no regional cache, no eviction, and no time for the store's own work.

import type { Region } from "../../routing/regions/region.ts";
import { regionRoundTripMs } from "../../routing/regions/region-distance.ts";
import { CACHE_MATCH_MS } from "../../tools/platform/profiles.ts";
import { PLATFORM } from "../world/map.ts";
import { KV_STORES } from "../world/peers.ts";
import type { History } from "./history.ts";

/** The default of `cacheTtl`. */
const CACHE_TTL_MS = 60_000;

export interface Place {
  readonly region: Region;
  readonly dataCentre: number;
}

export class KvModel {
  readonly #history: History;
  readonly #cached = new Map<string, { readonly version: number; readonly untilMs: number }>();

  constructor(history: History) {
    this.#history = history;
  }

  write({ dataCentre }: Place, key: string): void {
    this.#cached.delete(`${dataCentre} ${key}`);
  }

  read({ region, dataCentre }: Place, key: string, nowMs: number) {
    const cached = this.#cached.get(`${dataCentre} ${key}`);
    if (cached !== undefined && nowMs < cached.untilMs)
      return { isLocal: true, ms: CACHE_MATCH_MS, staleMs: this.#history.stalenessMs(key, cached.version, nowMs) };
    this.#cached.set(`${dataCentre} ${key}`, { version: this.#history.latest(key), untilMs: nowMs + CACHE_TTL_MS });
    const storeMs = Math.min(...KV_STORES.map((store) => regionRoundTripMs(region, store)));
    return { isLocal: false, ms: CACHE_MATCH_MS + Math.max(PLATFORM.roundTrip.p50Ms, storeMs), staleMs: 0 };
  }
}
