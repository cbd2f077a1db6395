// An export, the loss of its namespace, and the restore, by docs/operate/restore.md.

import { isDeepStrictEqual } from "node:util";
import { ORIGIN, TOKEN } from "../../../support/platform/deployment.ts";
import { expiryOf, keptMs, mayHide, mayShow, type Span, type Value } from "./model.ts";
import type { Site } from "./site.ts";

/** `meanwhile` runs between the export and the loss. */
export async function exportAndRestore(site: Site, meanwhile: () => Promise<void>): Promise<void> {
  const { keys, space } = site;
  const backup = await admin(site, `export?namespace=${space.namespace}`);
  const exported = keys.map(({ model }) => model.at(backup.startMs));
  await meanwhile();
  const loss = await site.request({ label: "purge all", space }, (halo) => halo.purge({ all: true }));
  const includesEvictable = site.random.chance(0.5);
  const { startMs, endMs } = await admin(site, `import?include_evictable=${includesEvictable}`, backup.call.value);
  const again = await admin(site, `export?namespace=${space.namespace}`);
  for (const [at, { name, model }] of keys.entries()) {
    const values = exported[at] ?? [];
    const [before, after] = [backup, again].map(({ call }) => keptFields(call.value, name));
    model.write(loss, [undefined]);
    if (before?.evictable && !includesEvictable) {
      site.check("calm: a restore returns the right values", after === undefined, again.call, values);
      continue;
    }
    model.write(
      { startMs, endMs },
      values.flatMap((value) => restored(value, { startMs, endMs })),
    );
    if (values.some((value) => mayHide(value, keptMs(value), again))) continue;
    site.check(
      "calm: a restore returns the right values",
      before !== undefined && isDeepStrictEqual(before, after),
      again.call,
      values,
    );
  }
}

/** A sliding lifetime that has not ended begins again, and a soft purge becomes an expiry. */
function restored(value: Value | undefined, span: Span): readonly (Value | undefined)[] {
  if (value === undefined || !mayShow(value, keptMs(value), span)) return [undefined];
  const isSliding = value.lifetime.slidingMs !== undefined && value.purge === undefined;
  const stored = { ...value, purge: undefined, expiry: isSliding ? expiryOf(value.lifetime, span) : value.expiry };
  return mayHide(value, keptMs(value), span) ? [stored, undefined] : [stored];
}

function keptFields(file = "", key: string): { readonly evictable?: true } | undefined {
  const lines = file.split("\n").map((line) => JSON.parse(line || "{}"));
  const entry = lines.find((line) => line.key === key);
  return (
    entry && { ...entry, version: 0, modifiedMs: 0, expiresMs: entry.slidingMs ?? entry.staleMs ?? entry.expiresMs }
  );
}

function admin(site: Site, path: string, body?: string) {
  const { space, world } = site;
  const headers = { Authorization: `Bearer ${TOKEN}`, "Halo-Home": space.home };
  return site.request({ label: path, space }, async () => {
    const init = { method: body === undefined ? "GET" : "POST", headers, body };
    const response = await world.deployment.fetch(`${ORIGIN}/admin/v1/${path}`, init);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return text;
  });
}
