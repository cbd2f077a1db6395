// Finds markers in every row of every object, for the tests of periodic compaction.

import type { Cluster } from "../support/platform/fixture.ts";
import { tablesOf } from "../support/platform/object-storage.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** A text that is valid as a key, tag, metadata or namespace, and that `storedMarkers` finds by `name`. */
export const marker = (name: string) => `zq-${name}-qz`;

/** For each marker's name, the names of the objects that store it. */
export function storedMarkers({ deployment }: Pick<Cluster, "deployment">): Record<string, string[]> {
  const found: Record<string, string[]> = {};
  for (const { disk, name } of deployment.objects.values()) {
    const port = disk.observe();
    const cells = [...new Set([...tablesOf(port), "_cf_KV"])].flatMap((table) =>
      [...port.sql.exec(`SELECT * FROM ${table}`).raw()].flat(),
    );
    const text = cells
      .map((cell) => (cell instanceof ArrayBuffer ? Buffer.from(cell).toString("latin1") : cell))
      .join();
    // The manifest has the first key of each segment, in base64.
    const keys = [...text.matchAll(/"(?:first|from)":"([^"]*)"/g)].map(([, key = ""]) => Buffer.from(key, "base64"));
    const names = [...[text, ...keys].join().matchAll(/zq-([\w.]+)-qz/g)].map(([, each = ""]) => each);
    for (const each of new Set(names)) found[each] = [...(found[each] ?? []), name];
  }
  return found;
}

export const markerNames = (cluster: Cluster) => Object.keys(storedMarkers(cluster)).sort();

/** Lets days pass, with a health check every `everyMs`. `each` runs before every health check. */
export async function passDays(cluster: Cluster, days: number, each?: () => unknown, everyMs = 6 * HOUR_MS) {
  const endMs = cluster.time.nowMs + days * DAY_MS;
  while (cluster.time.nowMs + everyMs < endMs) {
    await cluster.time.pass(everyMs);
    await each?.();
    await cluster.deployment.cron();
  }
  await cluster.time.pass(endMs - cluster.time.nowMs);
}
