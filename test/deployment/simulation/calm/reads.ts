// Reads of a calm seed. Each returns the function that judges it, which runs once the model knows the concurrent writes.

import { isDeepStrictEqual } from "node:util";
import type { Consistency, EntryInfo, GetOptions, Halo } from "../../../../client/index.ts";
import { drawVariant } from "../draw.ts";
import { keptMs, mayHide, mayShow, revalidateMs, type Value } from "./model.ts";
import { type Key, readOf, type Settled, type Site } from "./site.ts";

type Found = Partial<Pick<EntryInfo, "isStale" | "metadata" | "tags" | "tier">> & { readonly value?: unknown };
type Send = (halo: Halo, names: readonly string[], options: GetOptions) => Promise<readonly (Found | undefined)[]>;

const READS = {
  get: (halo, names, options) => Promise.all(names.map((name) => halo.getEntry(name, options))),
  head: (halo, names, options) => Promise.all(names.map((name) => halo.head(name, options))),
  getMany: (halo, names, options) => halo.getEntries(names, options),
  async scan(halo, names, options) {
    const found = new Map<string, Found>();
    for await (const item of halo.scan(options)) found.set(item.key, item);
    return names.map((name) => found.get(name));
  },
} satisfies Record<string, Send>;

export async function read(site: Site, key: Key): Promise<() => void> {
  const { random, space, world } = site;
  const kind = drawVariant(random, { get: 8, head: 1, getMany: 2, scan: 1 });
  const keys = kind === "get" || kind === "head" ? [key] : site.keys;
  const names = keys.map(({ name }) => name);
  const stale = keys.length === 1 && random.chance(0.2) ? { maxStaleMs: site.drawDurationMs() } : {};
  const options = { consistency: site.drawLevel(), ...stale };
  const label = `${kind} ${names} ${JSON.stringify(options)}`;
  const sent = await site.request<readonly (Found | undefined)[]>({ label, space }, async (halo) => {
    const startMs = world.nowMs;
    const all = await READS[kind](halo, names, options);
    for (const [at, found] of all.entries())
      if (found !== undefined && kind !== "scan") keys[at]?.model.mayExtend({ startMs, endMs: world.nowMs });
    return all;
  });
  return () => {
    for (const [at, found] of sent.call.value?.entries() ?? []) {
      const one = keys[at] as Key;
      judge(site, one, sent, options, found);
      if (found !== undefined && kind !== "scan") one.model.extend(sent, `${found.metadata}`);
    }
  };
}

function judge(
  site: Site,
  { model }: Key,
  sent: Settled<unknown>,
  { consistency, maxStaleMs = 0 }: { readonly consistency: Consistency; readonly maxStaleMs?: number },
  found: Found | undefined,
): void {
  const { call } = sent;
  const { clock, ...read } = readOf(sent, consistency);
  const values = model.candidates(read);
  const windowMs = (value: Value | undefined, kept = keptMs(value)) =>
    Math.max(revalidateMs(value), Math.min(maxStaleMs, kept));
  if (!values.some((value) => mayHide(value, windowMs(value), clock)))
    site.check("calm: a live value is found", found !== undefined, call, values);
  // After a soft purge, Halo keeps a value for `maxStaleMs` even beyond its windows.
  const live = values.filter((value) => mayShow(value, windowMs(value, value?.purge && maxStaleMs), clock));
  if (live.length === 0) site.check("calm: an ended value is absent", found === undefined, call, values);
  if (found === undefined) return;
  const { metadata, value: text = metadata, tags = [], isStale, tier } = found;
  const isRight = live.some(
    (value) =>
      isDeepStrictEqual([value?.text, value?.text, value?.tags], [text, metadata, tags]) &&
      (isStale === undefined || (isStale ? mayHide : mayShow)(value, 0, clock)),
  );
  site.check(
    tier === undefined ? "calm: a replica's hit is right" : "calm: a local hit is right",
    isRight,
    call,
    values,
  );
}
