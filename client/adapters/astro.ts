// A driver for Astro's sessions (docs/use/frameworks.md, "Astro").

import { type Halo, type HaloPreconditionFailedError, text } from "../index.ts";
import { known } from "../options/known.ts";
import { CHECKED_BY_CALLER, FUNCTION } from "../options/option-types.ts";
import { isRefusedValue, removingIfRefused } from "../requests/refused-write.ts";
import { ignoreFailedCondition } from "./conditions.ts";
import { hashedKey } from "./keys.ts";
import { lifetimeOf, SESSION_MS, SESSION_TTL, TOMBSTONE_MS } from "./lifetime.ts";
import { OwnClient } from "./own-client.ts";
import { asStore, requireFixedHome } from "./roles.ts";

/** The options of the session driver for Astro. */
export interface SessionDriverOptions {
  /** The client. The sessions are stored in its namespace. */
  readonly halo: Halo;
  /** Milliseconds that a session lasts after its last change. 0 is refused. Astro does not tell drivers its own `ttl`. Default: 30 days. */
  readonly ttlMs?: number | undefined;
  /** Needed in a Worker: `session.regenerate()` does not await the removal of the old session. */
  readonly waitUntil?: ((removal: Promise<unknown>) => void) | undefined;
}

/** The value of a destroyed session. */
const TOMBSTONE = "destroyed";
/** The source version of a tombstone. No write has a higher version, so no write replaces a tombstone. */
const DESTROYED = Number.MAX_SAFE_INTEGER;
/**
 * The maximum number of attempts of a write. One writer wins each round, so up to this many simultaneous writers of a
 * session always succeed.
 */
const ATTEMPTS_MAX = 100;

/**
 * Creates the driver for Astro's sessions. Make it the default export of the file in `session.driver.entrypoint`. Its
 * calls reject with the client's errors. If Halo refuses the new data of a session, the session ends.
 *
 * @throws {HaloInvalidRequestError} If an option is unknown or invalid.
 * @throws {TypeError} If `halo` is not a client, or comes from `near`. A session needs a fixed home.
 * @example
 * ```ts
 * import { waitUntil } from "cloudflare:workers";
 * import { haloSessionDriver } from "halo-cache/astro";
 *
 * export default haloSessionDriver({
 *   halo: halo.namespace("sessions"),
 *   ttlMs: 86_400_000,
 *   waitUntil,
 * });
 * ```
 */
export function haloSessionDriver(options: SessionDriverOptions) {
  const { ttlMs = SESSION_MS, waitUntil } = known(options, {
    halo: CHECKED_BY_CALLER,
    ttlMs: SESSION_TTL,
    waitUntil: FUNCTION,
  });
  const halo = new OwnClient(asStore(requireFixedHome(options.halo, "haloSessionDriver")));
  const keyOf = (id: string) => hashedKey("session:astro:", id);
  return () => ({
    async getItem(id: string): Promise<string | null> {
      const value = await halo.get(await keyOf(id), text, { consistency: "strong" });
      return value === undefined || value === TOMBSTONE ? null : value;
    },

    async setItem(id: string, value: string): Promise<void> {
      const key = await keyOf(id);
      // Ends the session if Halo refuses the new data, because the old data may grant access that the new data removes.
      await removingIfRefused(write(halo, key, value, ttlMs), () => destroy(halo, key));
    },

    async removeItem(id: string): Promise<void> {
      const removal = keyOf(id).then((key) => destroy(halo, key));
      waitUntil?.(removal);
      await removal;
    },
  });
}

/**
 * Stores the session, unless another request has destroyed it since this request read it. Otherwise the write would
 * undo that logout. A source version makes this check in one request, for values of any size.
 */
async function write(halo: Halo, key: string, value: string, ttlMs: number): Promise<void> {
  let sourceVersion = Date.now();
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await halo.set(key, value, text, { ...lifetimeOf(ttlMs), sourceVersion }));
    } catch (error) {
      const stored = (error as HaloPreconditionFailedError).sourceVersion;
      if (stored === DESTROYED) return;
      if (stored === undefined || attempt === ATTEMPTS_MAX) throw error;
      // Retries with a higher version, so that the last write wins even if an earlier writer's clock was ahead.
      sourceVersion = stored + 1;
    }
  }
}

async function destroy(halo: Halo, key: string): Promise<void> {
  const tombstone = { ttlMs: TOMBSTONE_MS, sourceVersion: DESTROYED };
  await halo.set(key, TOMBSTONE, text, tombstone).catch(async (error) => {
    // A full database refuses the tombstone. A plain delete is enough then, because the database also refuses any write
    // that could restore the session.
    if (isRefusedValue(error)) await halo.delete(key);
    else ignoreFailedCondition(error);
  });
}
