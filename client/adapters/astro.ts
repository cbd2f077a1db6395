// A driver for Astro's sessions (docs/use/frameworks.md).

import { type Halo, op, text } from "../index.ts";
import { hashedKey } from "./keys.ts";
import { lifetimeOf, SESSION_SECONDS } from "./lifetime.ts";
import { asStore } from "./roles.ts";

export interface SessionDriverOptions {
  readonly halo: Halo;
  /** How long a session lasts after its last change. Astro does not tell drivers its own `ttl`. Default: 30 days. */
  readonly ttlSeconds?: number | undefined;
  /** Needed in a Worker: `session.regenerate()` does not await the removal of the old session. */
  readonly waitUntil?: ((removal: Promise<unknown>) => void) | undefined;
}

/** The value of a destroyed session. It stays for longer than a request takes. */
const TOMBSTONE = "destroyed";
const TOMBSTONE_SECONDS = 3_600;

/** Returns the default export for the file in `session.driver.entrypoint`. Calls reject with the client's errors. */
export function haloSessionDriver(options: SessionDriverOptions) {
  const { ttlSeconds = SESSION_SECONDS, waitUntil } = options;
  const halo = asStore(options.halo);
  const keyOf = (id: string) => hashedKey("session:astro:", id);
  return () => ({
    async getItem(id: string): Promise<string | null> {
      const value = await halo.get(await keyOf(id), text, { consistency: "strong" });
      return value === undefined || value === TOMBSTONE ? null : value;
    },

    async setItem(id: string, value: string): Promise<void> {
      const key = await keyOf(id);
      // Race: another request has destroyed the session since this one read it. The write must not undo that logout.
      await halo.transaction({
        compare: [{ key, ifValue: TOMBSTONE }],
        onSuccess: [],
        onFailure: [op.set(key, value, text, lifetimeOf(ttlSeconds * 1_000))],
      });
    },

    async removeItem(id: string): Promise<void> {
      const removal = keyOf(id).then((key) => halo.set(key, TOMBSTONE, text, { ttlSeconds: TOMBSTONE_SECONDS }));
      waitUntil?.(removal);
      await removal;
    },
  });
}
