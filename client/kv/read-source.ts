// Chooses the store for each key that an isolate with `read: "halo"` reads while missed writes wait for their repair. Either
// store may then be behind: Halo lacks the writes of the pending records, and KV those whose mirror it has refused.
//
// Invariant: a read returns what Halo will have after the repair, once KV shows the missed write and its record. So KV
// answers for a key with the marker `halo` only if its value is the result of a missed write that nothing has replaced.

import { VALUE_BYTES_MAX } from "./arguments.ts";
import { isOlderInHalo, isReplaced, isResultOf, isWithin, KV_STALE_MS, readKV } from "./key-sync.ts";
import type { Migration } from "./migration.ts";
import { digestOf, type Side } from "./pending-writes.ts";
import { INLINE_BYTES_MAX, TooLarge } from "./store.ts";
import type { KVListResult } from "./types.ts";

/**
 * Returns the keys that must be read from Halo. It checks one key at a time, so it holds at most one value in memory.
 */
export async function keysFromHalo(migration: Migration, keys: readonly string[]): Promise<string[]> {
  const found = [];
  for (const key of await migration.unconfirmedOf(keys)) if (!(await isNewerInKV(migration, key))) found.push(key);
  return found;
}

/** Returns a page of KV's listing without the keys that Halo has deleted but KV still has. */
export async function withoutDeleted(migration: Migration, page: KVListResult): Promise<KVListResult> {
  const absent = new Set(await migration.unconfirmedOf(page.keys.map(({ name }) => name)));
  if (absent.size === 0) return page;
  const range = { start: page.keys[0]?.name, end: `${page.keys.at(-1)?.name}\0`, pageSize: 1_000 };
  for await (const { key } of migration.store.scan(range)) absent.delete(key);
  const deleted = new Set(await keysFromHalo(migration, [...absent]));
  return { ...page, keys: page.keys.filter(({ name }) => !deleted.has(name)) };
}

async function isNewerInKV(migration: Migration, key: string): Promise<boolean> {
  const markers = await migration.markersOf(key);
  const { halo: startedAt = 0 } = markers;
  // Lists the records in KV only if that can help, because KV limits listings. It cannot help if the stores agree, or
  // if the write to Halo is so recent that KV might not show a later record yet.
  const isRecent = isWithin(KV_STALE_MS, startedAt) && !(await isOlderInHalo(migration, { key, startedAt }));
  const sides: Side[] = isRecent || (await isSameInBoth(migration, key)) ? ["halo"] : ["halo", "kv"];
  for (const side of sides) {
    for await (const write of migration.pending.of(side, key)) {
      if (await isReplaced(migration, write, markers)) break;
      if (await isResultOf(write, await readKV(migration, { name: key }, VALUE_BYTES_MAX))) return true;
    }
  }
  return false;
}

/** Whether both stores have the same value and metadata. Values above `INLINE_BYTES_MAX` count as different. */
async function isSameInBoth(migration: Migration, key: string): Promise<boolean> {
  try {
    const entries = await Promise.all([
      migration.store.readEntry(key, INLINE_BYTES_MAX),
      readKV(migration, { name: key }, INLINE_BYTES_MAX),
    ]);
    const [inHalo, inKV] = await Promise.all(entries.map((entry) => entry && digestOf(entry.value)));
    return inHalo === inKV && entries[0]?.metadata === entries[1]?.metadata;
  } catch (error) {
    if (error instanceof TooLarge) return false;
    throw error;
  }
}
