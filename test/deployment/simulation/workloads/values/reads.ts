// Reads through each method of the client, and records what the caller finds.

import type {
  ByteRange,
  Consistency,
  CountOptions,
  EntryInfo,
  GetOptions,
  Halo,
  ScanOptions,
} from "../../../../../client/index.ts";
import type { CallSpec } from "../../call.ts";
import { boundMsOf, drawConsistency, drawOptions } from "../../draw.ts";
import type { Visit } from "../../visit.ts";
import type { World } from "../../world.ts";
import type { History } from "./history.ts";
import { type Answer, NEVER } from "./model.ts";

export type ReadMethod = Extract<keyof Halo, "getEntry" | "head" | "getStreamEntry" | "getEntries" | "getMany">;

/** Each fits any value that is not empty. The last one spans two parts of a large value. */
const RANGES: readonly ByteRange[] = [{ start: 0 }, { start: 0, end: 1 }, { start: -2 }, { start: -100 }];

/** Draws a level, and whether the call, the client or the deployment names it. */
function drawLevel(world: World, visit: Visit, { space }: History, wanted: Consistency | undefined) {
  const { random } = visit;
  if (wanted === undefined && random.chance(0.3)) {
    const [level, ms = 0] = (world.deployment.variables.HALO_DEFAULT_CONSISTENCY ?? "strong").split("=");
    return { halo: visit.client(space), level: {}, boundMs: level === "eventual" ? NEVER : Number(ms) };
  }
  const consistency = wanted ?? drawConsistency(random);
  const isOwn = random.chance(0.7);
  const halo = visit.client(space, { consistency: isOwn ? drawConsistency(random) : consistency });
  return { halo, level: isOwn ? { consistency } : {}, boundMs: boundMsOf(consistency) };
}

/** A method for one key reads the first of `keys`. */
export function read(
  world: World,
  visit: Visit,
  history: History,
  method: ReadMethod,
  keys: readonly string[],
  consistency?: Consistency,
) {
  const { random, app } = visit;
  const { halo, level, boundMs } = drawLevel(world, visit, history, consistency);
  const isMany = method === "getEntries" || method === "getMany";
  const key = keys[0] as string;
  const needs = isMany ? keys : [key];
  const table = {
    maxStaleMs: isMany ? [] : ([1_000, 10_000, "any"] as const),
    consistency: [],
    signal: [],
    deadlineMs: [],
  };
  const options = { ...drawOptions<GetOptions>(random, table), ...level };
  const range = method === "getStreamEntry" ? random.pick([undefined, ...RANGES]) : undefined;
  const methods: Record<ReadMethod, () => Promise<readonly (Answer | undefined)[]>> = {
    getEntry: async () => [answerOf(await halo.getEntry(key, app.text, options))],
    head: async () => [answerOf(await halo.head(key, options))],
    getEntries: async () => (await halo.getEntries(keys, app.text, level)).map(answerOf),
    getMany: async () =>
      (await halo.getMany(keys, app.text, level)).map((value) => (value === undefined ? value : { value })),
    async getStreamEntry() {
      const entry = await halo.getStreamEntry(key, { ...options, range });
      if (entry === undefined) return [];
      const value = await new Response(entry.value).text().catch((error) => {
        throw new app.HaloNetworkError({ slug: "network", detail: `the stream broke: ${error}` });
      });
      return [{ ...answerOf({ ...entry, value }), size: entry.range?.total ?? entry.size }];
    },
  };
  const found = new Map<string, Answer>();
  const send = async () => {
    for (const [at, answer] of (await methods[method]()).entries()) {
      if (answer !== undefined) found.set(needs[at] as string, answer);
      world.count(`value ${answer === undefined ? "absent" : answer.isStale ? "stale" : "found"}`);
    }
    return summaryOf(found);
  };
  const maxStaleMs = options.maxStaleMs === "any" ? NEVER : (options.maxStaleMs ?? 0);
  const slice = range && [range.start, (range.end ?? NEVER) + 1];
  const label = `${method} ${needs} (bound ${boundMs}, stale ${maxStaleMs})`;
  return visit.call({ label, space: history.space, needs, kind: "read" }, send, (call) =>
    history.reads.push({ call, boundMs, covers: (one) => needs.includes(one), found, maxStaleMs, slice }),
  );
}

function answerOf(entry: (EntryInfo & { readonly value?: string | undefined }) | undefined): Answer | undefined {
  if (entry === undefined) return undefined;
  const { version, tags, metadata, sourceVersion, evictable, isStale, value } = entry;
  return { version, tags, metadata, sourceVersion, evictable, isStale, ...("value" in entry && { value }) };
}

const summaryOf = (found: ReadonlyMap<string, Answer>) =>
  [...found].map(([key, { value = "", version = "" }]) => `${key}=${value.slice(0, 20)}@${version}`).join(" ");

const compare = (one: string, other: string) => Buffer.compare(Buffer.from(one), Buffer.from(other));

/** Scans or counts. `bounds`: the texts from which the prefix, the start and the end are drawn. */
export function list(
  world: World,
  visit: Visit,
  history: History,
  listing: "scan" | "count",
  bounds: readonly string[],
) {
  const { random, app } = visit;
  const { halo, level, boundMs } = drawLevel(world, visit, history, undefined);
  const table = { prefix: bounds, start: bounds, end: bounds, consistency: [], signal: [], deadlineMs: [] };
  const range = { ...drawOptions<CountOptions>(random, table, 0.25), ...level };
  const pages = { reverse: [true], pageSize: [1, 2, 3], cursor: [] };
  const options = { ...range, ...drawOptions<Omit<ScanOptions, keyof CountOptions>>(random, pages, 0.45) };
  const { prefix = "", start = "", end } = range;
  const covers = (key: string) => key.startsWith(prefix) && compare(key, start) >= 0 && (!end || compare(key, end) < 0);
  const label = `${listing} ${JSON.stringify(options)} (bound ${boundMs})`;
  const found = new Map<string, Answer>();
  const send = async () => {
    if (listing === "count") return halo.count(range);
    const hasValues = random.chance(0.5);
    for await (const item of halo.scan<string>({ ...options, ...(hasValues && { values: app.text }) })) {
      const { key, version, size, tags, metadata, value } = item;
      const last = [...found.keys()].at(-1);
      if (!covers(key) || (last !== undefined && compare(key, last) !== (options.reverse ? -1 : 1))) {
        world.violation("safety", "scan out of order", `${label} has ${key} after ${last}`);
        break;
      }
      found.set(key, { version, size, tags, metadata, ...(hasValues && size <= 2 ** 20 && { value }) });
    }
    return summaryOf(found);
  };
  const spec: CallSpec = { label, space: history.space, needs: "home", kind: "read" };
  return visit.call(spec, send, (call) => history.reads.push({ call, boundMs, covers, found, listing }));
}
