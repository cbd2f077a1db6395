// Reads through each interface that may be served at the edge, and records where it was served.

import type { Consistency, EntryInfo, LoadContext } from "../../../../../client/index.ts";
import type { Call, CallSpec, Space } from "../../call.ts";
import { BATCHED_PREFIX } from "../../checkers/relays.ts";
import { boundMsOf } from "../../draw.ts";
import type { Visit } from "../../visit.ts";
import { withCause } from "../kv-values.ts";

export type Method = "get" | "getMany" | "getOrSet" | "kv";

/** The shortest `cacheTtl` of Workers KV. */
const CACHE_TTL_MS_MIN = 30_000;

export interface Seen {
  readonly key: string;
  /** Null: the key is absent. */
  readonly text: string | null;
  /** The KV interface does not name the tier, nor does the result for an absent key. */
  readonly tier: EntryInfo["tier"];
}

/** A method for one key reads the first of `keys`. A miss of `getOrSet` stores nothing, and shows nothing. */
export function readKeys(
  visit: Visit,
  space: Space,
  method: Method,
  keys: readonly string[],
  consistency: Consistency,
): Promise<Call<readonly Seen[]>> {
  const [{ app }, key, boundMs] = [visit, keys[0] as string, boundMsOf(consistency)];
  const halo = visit.client(space, { consistency });
  const methods: Record<Method, () => Promise<readonly Seen[]>> = {
    get: async () => [seenOf(key, await halo.getEntry(key, app.text))],
    async getMany() {
      const entries = await halo.getEntries([...keys, `${BATCHED_PREFIX}${key}`], app.text);
      return keys.map((one, at) => seenOf(one, entries[at]));
    },
    async getOrSet() {
      const load = ({ skip }: LoadContext) => {
        skip();
        return "unstored";
      };
      const filled = await halo.getOrSetEntry(key, load, app.text, { waitMs: 0, onUnavailable: "throw" });
      return filled.source === "cache" ? [seenOf(key, filled)] : [];
    },
    async kv() {
      const options = boundMs >= CACHE_TTL_MS_MIN ? { cacheTtl: CACHE_TTL_MS_MIN / 1_000 } : {};
      return [seenOf(key, { value: await withCause(app.haloKV(halo).get(key, options)) })];
    },
  };
  const label = `${method} ${method === "getMany" ? keys : key} ${JSON.stringify(consistency)}`;
  // A key may be locked by a transaction of any shard whose request has ended, which only a client's time outlasts.
  const role = method === "get" || method === "getMany" ? "client" : "impatient";
  const spec: CallSpec = { label, space, needs: "home", kind: "read", role };
  return visit.call(spec, methods[method]);
}

function seenOf(
  key: string,
  entry?: { readonly value: string | null | undefined; readonly tier?: Seen["tier"] },
): Seen {
  return { key, text: entry?.value ?? null, tier: entry?.tier };
}
