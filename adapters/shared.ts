// What the adapters have in common: lifetimes, keys, and calls for many keys. This file writes the operations of a batch
// itself, because the client's `op` would triple the size of an adapter.

import { type Halo, type HaloError, type Lifetime, text } from "../client/index.ts";

/** Halo's longest lifetime: ten years. */
const TTL_MS_MAX = 315_360_000_000;

/**
 * Converts a lifetime to Halo's whole seconds. Rounds up, so that a value never expires early. Undefined, 0 and more
 * than ten years: the value never expires.
 */
export function lifetimeOf(ttlMs = 0): Lifetime {
  return ttlMs === 0 || ttlMs > TTL_MS_MAX ? {} : { ttlSeconds: Math.ceil(ttlMs / 1_000) };
}

/** Reads many texts in one request. Undefined: there is no value, or its bytes are no text. */
export async function readTexts(halo: Halo, keys: readonly string[]): Promise<(string | undefined)[]> {
  const results = await halo.batch(
    keys.map((key) => ({ wire: { op: "get", key }, read: ({ value }: { value?: unknown }) => textIn(value) })),
  );
  return await Promise.all(
    keys.map(async (key, at) => {
      const result = results[at];
      if (result?.ok) return result.value;
      // A batch leaves out values of more than 1 MiB, so they are read one by one.
      if (result?.error.slug === "value-too-large") return (await halo.get(key, text))?.value;
      throw result?.error;
    }),
  );
}

/**
 * Returns the text of a value. Undefined: its bytes are not UTF-8, so the API sends them as `base64` instead of `text`.
 */
function textIn(value: unknown): string | undefined {
  return (value as { readonly text?: string } | undefined)?.text;
}

/** Deletes many keys in one request. Returns for each whether it had a value. */
export async function deleteKeys(halo: Halo, keys: readonly string[]): Promise<boolean[]> {
  const results = await halo.batch(
    keys.map((key) => ({
      wire: { op: "delete", key },
      read: ({ existed }: { existed?: boolean }) => existed === true,
    })),
  );
  return results.map((result) => {
    if (!result.ok) throw result.error;
    return result.value;
  });
}

/** Removes all keys with the prefix. If the prefix is empty, removes all keys of the client's namespace. */
export async function clearPrefix(halo: Halo, prefix: string): Promise<void> {
  await halo.purge(prefix === "" ? { all: true } : { prefixes: [prefix] });
}

/** How long a session lasts after its last change, unless the application says otherwise: 30 days. */
export const SESSION_SECONDS = 2_592_000;

/**
 * Returns the prefix followed by the SHA-256 of the name. So any name gives a valid key, and a list of keys does not
 * reveal names that are secret, such as the ids of sessions.
 */
export async function hashedKey(prefix: string, name: string): Promise<string> {
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(name)));
  return prefix + Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Throws the error, unless it says that the condition of a write did not hold. */
export function ignoreFailedCondition(error: HaloError): void {
  if (error.status !== 412) throw error;
}
