// Pure. The latencies of other stores from the same regions, computed from the same round trips. None of these stores
// is actually run.

import type { Region } from "../../routing/regions/region.ts";
import { nearest, OBJECT_REGIONS, roundTripMs } from "./map.ts";

/** Latencies in milliseconds. A latency is undefined if the store does not offer that kind of request. */
interface Times {
  /** A read that sees every acknowledged write. */
  readonly strong: number | undefined;
  /** A read of the nearest copy. */
  readonly near: number;
  readonly put: number;
}

export interface Peer {
  readonly name: string;
  /** `home`: where the store takes writes. `durableMs`: time for a durable write. */
  readonly times: (from: Region, home: Region, durableMs: number) => Times;
  readonly formula: string;
}

/** The assumed regions of KV's central stores. Cloudflare does not name them, so this is the guess that favours KV. */
export const KV_STORES: readonly Region[] = ["weur", "enam"];

export const PEERS: readonly Peer[] = [
  {
    name: "one Durable Object",
    times(from, home, durableMs) {
      const away = roundTripMs(from, home);
      return { strong: away, near: away, put: away + durableMs };
    },
    formula: "GET = round trip to home; PUT = that + durable write",
  },
  {
    name: "D1 with read replication",
    times(from, home, durableMs) {
      const away = roundTripMs(from, home);
      return { strong: away, near: roundTripMs(from, nearest(from, OBJECT_REGIONS)), put: away + durableMs };
    },
    formula: "strong = round trip to home; near = to the nearest region with objects; PUT = strong + durable write",
  },
  {
    name: "Workers KV",
    times(from, _home, durableMs) {
      const put = roundTripMs(from, nearest(from, KV_STORES)) + durableMs;
      return { strong: undefined, near: roundTripMs(from, from), put };
    },
    formula: `near = within the region, if cached there (up to 60 s old); PUT = round trip to the nearest of ${KV_STORES.join(" and ")} + durable write`,
  },
  {
    name: "Redis with read replicas",
    times(from, home) {
      const away = roundTripMs(from, home);
      return { strong: away, near: roundTripMs(from, from), put: away };
    },
    formula: "strong and PUT = round trip to home, from memory; near = within the region, with a replica in each",
  },
];
