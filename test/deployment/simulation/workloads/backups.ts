// Exports and imports beside writes. An export counts as a read of every key, and an import as a conditional write of
// each entry. So a key that does not change is exported, and comes back, with its value, its attributes and its
// lifetime.

import { isDeepStrictEqual } from "node:util";
import type { Conditions, SetOptions, WriteOptions } from "../../../../client/index.ts";
import { PART_BYTES_MAX } from "../../../../common/keys/limits.ts";
import type { ImportMode, ImportReply } from "../../../../worker/admin/admin-schemas.ts";
import type { ExportEnd, ExportEntry, ExportPart } from "../../../../worker/admin/backup/format.ts";
import { Deployment } from "../../../support/platform/deployment.ts";
import { Operator } from "../../../support/platform/operator.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { type Call, type Space, settledMs } from "../call.ts";
import { drawOptions, drawVariant } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { type HttpCall, httpCall } from "./http-call.ts";
import { EXPIRY_SLACK_MS, type TimedWrite, valuesDuring } from "./visible-writes.ts";
import type { Workload } from "./workload.ts";

const KEYS = ["a", "a/é", 'b"\\', "c", "{t}d", "😀"];
const DAY_MS = 86_400_000;
const NEVER = Number.POSITIVE_INFINITY;
/** An export of all namespaces is abandoned after so many segments, because other workloads may have much data. */
const SEGMENTS_MAX = 16;

type Options = Omit<SetOptions, keyof WriteOptions | keyof Conditions>;

interface Value {
  readonly text: string;
  readonly options: Options;
  /** The application's write. */
  readonly call: Call;
}

interface Write {
  readonly value: Value | null;
  readonly span: Pick<Call, "startMs" | "endMs" | "outcome">;
  /** Present for an import. */
  readonly mode?: ImportMode;
}

/** An entry of a file. Its value is decoded. */
type Entry = ExportEntry & { readonly value: string };

interface Backup {
  readonly space: Space;
  readonly isWholeHome: boolean;
  readonly segments: readonly string[];
  readonly entries: ReadonlyMap<string, Entry>;
  readonly startMs: number;
  /** The request for the last segment. */
  readonly call: Call;
}

export const backups = (world: World, random: SeededRandom): Workload => new Backups(world, random);

class Backups implements Workload {
  readonly #world: World;
  /** The same namespace in up to two homes. */
  readonly #spaces: readonly Space[];
  /** Keys that are written once, and fill more than a segment. */
  readonly #filler: readonly string[];
  /** The sizes of the large values that are still to be written. */
  readonly #sizes: number[];
  /** By home and key. */
  readonly #writes = new Map<string, Write[]>();
  readonly #values = new Map<string, Value>();
  readonly #backups: Backup[] = [];
  #imports = 0;

  constructor(world: World, random: SeededRandom) {
    const { namespace } = world.addSpace(random.pick(["backups", "kv.backups"]), { evict: false });
    const shape = drawVariant(random, { small: 4, many: 2, medium: 2, parts: 1.5 });
    this.#world = world;
    this.#spaces = random
      .shuffled(world.homes)
      .slice(0, 2)
      .map((home) => ({ namespace, home }));
    this.#filler = Array.from({ length: shape === "many" ? 99 : 0 }, (_, at) => `b${at}`);
    this.#sizes = { small: [], many: [], medium: Array(8).fill(70_000), parts: [PART_BYTES_MAX + 9] }[shape];
  }

  setUp(visit: Visit): Promise<unknown> {
    const space = this.#spaces[0] as Space;
    const send = () => visit.client(space).setMany(this.#filler.map((key) => [key, key] as const));
    const keep = (call: Call) => {
      for (const key of this.#filler) this.#keep(space, key, { text: JSON.stringify(key), options: {}, call });
    };
    return this.#filler.length === 0
      ? this.#set(visit, space, "a")
      : visit.call({ label: "fill", space, needs: "home", kind: "write" }, send, keep);
  }

  async step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const [space, key] = [random.pick(this.#spaces), random.pick(KEYS)];
    const kind = drawVariant(random, { set: 12, delete: 4, export: 2, import: 1 });
    if (kind === "set") return this.#set(visit, space, key);
    if (kind === "delete") return this.#delete(visit, space, [key]);
    if (kind === "import") await this.#import(visit, space);
    return this.#export(visit, space, random.chance(0.1));
  }

  async audit(visit: Visit): Promise<void> {
    const { random } = visit;
    const space = random.pick(this.#spaces);
    const backup = await this.#export(visit, space, random.chance(0.1));
    if (backup?.isWholeHome) await this.#restoreElsewhere(backup);
    await this.#delete(visit, space, [...random.shuffled(KEYS).slice(2), ...this.#filler.slice(90)]);
    await this.#import(visit, space);
    await this.#export(visit, space, false);
  }

  judge(): void {
    const timed = new Map([...this.#writes].map(([name, writes]) => [name, this.#resolve(writes)]));
    for (const { space, entries, startMs, call } of this.#backups) {
      for (const key of new Set([...KEYS, ...this.#filler, ...entries.keys()])) {
        const possible = valuesDuring(timed.get(`${space.home} ${key}`) ?? [], startMs, call.endMs);
        this.#check("wrong entry in an export", key, entries.get(key), possible, call);
      }
    }
  }

  #check(kind: string, key: string, entry: Entry | undefined, possible: readonly (Value | null)[], call: Call): void {
    const explains = (value: Value | null) =>
      entry === undefined ? mayBeAbsent(value, call.endMs) : value && matches(entry, value);
    if (possible.some(explains)) return;
    const shown = JSON.stringify(entry && { ...entry, value: entry.value.slice(0, 12) });
    const expected = possible.map((value) => value?.call.label ?? "a delete").join(" or ");
    this.#world.violation("safety", kind, `${key} is ${shown} after ${expected}`, { call });
  }

  /** Decides for each import of a key whether it must have stored its entry, may have, or must have skipped it. */
  #resolve(writes: readonly Write[]): TimedWrite<Value>[] {
    const timed = new Map<Write, TimedWrite<Value>>();
    for (const write of writes.filter(({ span }) => span.outcome !== "refused")) {
      const { value, span, mode } = write;
      const atMs = span.outcome === "ok" ? span.endMs : NEVER;
      timed.set(write, { value, startMs: span.startMs, settledMs: atMs, visibleMs: mode === undefined ? atMs : NEVER });
    }
    for (const [write, own] of timed) {
      if (write.mode === undefined) continue;
      const before = valuesDuring(
        [...timed.values()].filter((other) => other !== own),
        own.startMs,
        own.settledMs,
      );
      const stays = (value: Value | null) =>
        value !== null &&
        (write.mode === "if-absent" ||
          (value.options.sourceVersion ?? -1) >= (own.value?.options.sourceVersion ?? NEVER));
      const isSkipped = before.every((value) => stays(value) && !mayBeStale(value, own.settledMs));
      const isStored = !before.some(stays) && !mayBeAbsent(own.value, own.settledMs);
      if (isSkipped) timed.delete(write);
      else if (isStored) timed.set(write, { ...own, visibleMs: own.settledMs });
      this.#world.count(`import ${write.mode} ${isSkipped ? "must skip" : isStored ? "must store" : "may store"}`);
    }
    return [...timed.values()];
  }

  #add({ home }: Space, key: string, write: Write): void {
    this.#writes.set(`${home} ${key}`, [...(this.#writes.get(`${home} ${key}`) ?? []), write]);
  }

  #keep(space: Space, key: string, value: Value): void {
    this.#values.set(value.text, value);
    this.#add(space, key, { value, span: value.call });
  }

  #set(visit: Visit, space: Space, key: string): Promise<Call> {
    const { random } = visit;
    const name = `é${this.#values.size} `;
    const value = name.padEnd(random.chance(0.3) ? (this.#sizes.pop() ?? 0) : 0, "0123456");
    const options = drawSetOptions(random, Math.floor(this.#world.nowMs));
    const label = `set ${key} = ${name}${JSON.stringify(options)}`;
    return visit.call(
      { label, space, needs: [key], kind: "write", expects: ["HaloPreconditionFailedError"] },
      () => visit.client(space).set(key, value, options),
      (call) => this.#keep(space, key, { text: JSON.stringify(value), options, call }),
    );
  }

  #delete(visit: Visit, space: Space, keys: readonly string[]): Promise<unknown> {
    const remove = (key: string) =>
      visit.call(
        { label: `delete ${key}`, space, needs: [key], kind: "write" },
        () => visit.client(space).delete(key),
        (span) => this.#add(space, key, { value: null, span }),
      );
    return Promise.all(keys.map(remove));
  }

  /** Repeats a request that has failed with the same cursor, twice in all. Undefined: the export is incomplete. */
  async #export(visit: Visit, space: Space, isWholeHome: boolean): Promise<Backup | undefined> {
    const world = this.#world;
    const [startMs, segments] = [world.nowMs, [] as string[]];
    const query = new URLSearchParams(isWholeHome ? {} : { namespace: space.namespace });
    for (let failures = 0; failures < 3 && segments.length < SEGMENTS_MAX; ) {
      const call = await httpCall(world, visit, { space, line: `GET /admin/v1/export?${query}` });
      const segment = this.#bodyOf(call);
      if (segment === undefined) {
        await visit.sleep(++failures * 1_000);
        continue;
      }
      segments.push(segment);
      const { complete, cursor } = endOf(segment);
      if (complete) return this.#keepBackup({ space, isWholeHome, segments, startMs, call });
      if (cursor !== null) query.set("cursor", cursor);
      await visit.sleep(visit.random.pick([0, 0, 1_500]));
    }
    if (!isWholeHome && segments.length === SEGMENTS_MAX)
      world.violation("convergence", "export never ends", `${query}`);
    return undefined;
  }

  #keepBackup(file: Omit<Backup, "entries">): Backup {
    const { space, isWholeHome, segments, call } = file;
    const all = entriesOf(segments.join(""));
    const own = all.filter(({ namespace }) => namespace === space.namespace);
    const backup = { ...file, entries: new Map(own.map((entry) => [entry.key, entry])) };
    if (backup.entries.size !== (isWholeHome ? own : all).length)
      this.#world.violation("safety", "export has a repeated or foreign key", `${all.map(({ key }) => key)}`, { call });
    this.#world.count(`export of ${segments.length === 1 ? "one segment" : "several segments"}`);
    this.#backups.push(backup);
    return backup;
  }

  /** Imports a recent backup of any home. One of a whole home would undo the writes of other workloads. */
  async #import(visit: Visit, space: Space): Promise<void> {
    const [world, { random }] = [this.#world, visit];
    const [backup] = random.shuffled(this.#backups.filter(({ isWholeHome }) => !isWholeHome).slice(-3));
    if (backup === undefined) return;
    const mode = drawVariant<ImportMode>(random, { "if-absent": 1, overwrite: 1 });
    const span: Write["span"] = { startMs: world.nowMs, endMs: NEVER, outcome: "unknown" };
    for (const [key, { value }] of backup.entries)
      this.#add(space, key, { value: this.#values.get(value) ?? null, span, mode });
    const headers = { "Idempotency-Key": `import-${this.#imports++}`, "Content-Type": "application/x-ndjson" };
    const named = mode === "if-absent" && random.chance(0.5) ? undefined : { mode };
    // The option must make no difference, because the namespace evicts nothing.
    const option = random.pick([undefined, { include_evictable: "true" }]);
    let counted = 0;
    for (const { body, ...query } of drawRequests(random, backup.segments)) {
      const line = `POST /admin/v1/import?${new URLSearchParams({ ...named, ...option, ...query })}`;
      const send = async () => this.#bodyOf(await httpCall(world, visit, { space, line, body, headers }));
      const request = { space, startMs: world.nowMs, endMs: NEVER };
      world.imports.push(request);
      const reply = (await send()) ?? (await send());
      request.endMs = world.nowMs;
      if (reply === undefined) return;
      const { stored, skipped, expired } = JSON.parse(reply) as ImportReply;
      counted += stored + skipped + expired;
    }
    Object.assign(span, { endMs: world.nowMs, outcome: "ok" });
    if (counted !== backup.entries.size)
      world.violation("safety", "import miscounts", `${counted} of ${backup.entries.size} entries`);
  }

  async #restoreElsewhere({ space, segments, entries, call }: Backup): Promise<void> {
    const world = this.#world;
    const deployment = new Deployment(world.time, {
      HALO_CLUSTER: "restored",
      HALO_REPLICAS: "1",
      HALO_STANDBY: "off",
    });
    const operator = new Operator(deployment);
    world.onClose.add(() => deployment.close());
    // The new cluster lacks the namespace's rule `evict`, so only the file tells it to restore the evictable values.
    await operator.import(segments.join(""));
    const restored = entriesOf(await operator.export()).filter(({ namespace }) => namespace === space.namespace);
    const pairs = [...entries.values()].map((saved) => ({
      saved,
      found: restored.find(({ key }) => key === saved.key),
    }));
    for (const { saved, found } of pairs) {
      const value = this.#values.get(saved.value) ?? null;
      this.#check("wrong entry in a new cluster", saved.key, found, [value], { ...call, endMs: world.nowMs });
    }
    const lower = pairs.find(({ saved, found }) => found !== undefined && found.version <= saved.version);
    if (lower !== undefined)
      world.violation("safety", "version falls in a new cluster", `${lower.saved.version} to ${lower.found?.version}`);
    world.count("import into a new cluster");
  }

  #bodyOf(call: HttpCall): string | undefined {
    const { status = 503, text } = call.value ?? {};
    if (status === 200) return text;
    if (status < 500 && status !== 429)
      this.#world.violation("true errors", "valid backup request is refused", `${text}`, { call });
    return undefined;
  }
}

function drawSetOptions(random: SeededRandom, nowMs: number): Options {
  const { ttlMs, expiresAt, slidingMs, staleWhileRevalidateMs, staleIfErrorMs, ...others } = drawOptions<Options>(
    random,
    {
      ttlMs: [500, 10_000, DAY_MS, 90 * DAY_MS],
      expiresAt: [nowMs + 30 * DAY_MS],
      slidingMs: [DAY_MS, 90 * DAY_MS],
      staleWhileRevalidateMs: [1_000, DAY_MS],
      staleIfErrorMs: [1_000, 3_600_000],
      tags: [["x"], ["x", "são paulo, 東"]],
      metadata: ["plain", '{"city":"São Paulo"}'],
      sourceVersion: [0, 1, 2, 3],
      evictable: [true, false],
    },
    random.pick([0.3, 0.9]),
  );
  if ((ttlMs ?? expiresAt) === undefined) return { ...others, slidingMs };
  return { ...others, ...(ttlMs === undefined ? { expiresAt } : { ttlMs }), staleWhileRevalidateMs, staleIfErrorMs };
}

/** Sends the file at once, or segment by segment, or again after its first segment. */
function drawRequests(random: SeededRandom, segments: readonly string[]): { body: string; resume?: string }[] {
  const [body, first = ""] = [segments.join(""), segments[0]];
  return random.pick([
    [{ body }],
    segments.map((one) => ({ body: one })),
    [{ body: first }, { body, resume: endOf(first).sha256 }],
  ]);
}

function endOf(segment: string): ExportEnd {
  return JSON.parse(segment.slice(segment.trimEnd().lastIndexOf("\n")));
}

function entriesOf(file: string): Entry[] {
  const lines = file
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as ExportEntry | ExportPart);
  const parts = lines.filter((line) => line.type === "part");
  return lines.flatMap((line) => {
    if (line.type !== "entry") return [];
    const isOwn = ({ namespace, key, version }: ExportPart) =>
      namespace === line.namespace && key === line.key && version === line.version;
    const pieces = line.parts === undefined ? [line] : parts.filter(isOwn).slice(-line.parts);
    return { ...line, value: Buffer.concat(pieces.map(({ value = "" }) => Buffer.from(value, "base64"))).toString() };
  });
}

function freshUntilMs({ ttlMs, expiresAt, slidingMs }: Options, writtenMs: number): number {
  return Number(expiresAt ?? writtenMs + (ttlMs ?? slidingMs ?? NEVER));
}

/** A backup keeps a stale value until its longer stale window ends. */
function mayBeAbsent(value: Value | null, atMs: number): boolean {
  const { staleWhileRevalidateMs = 0, staleIfErrorMs = 0 } = value?.options ?? {};
  return mayBeStale(value, atMs - Math.max(staleWhileRevalidateMs, staleIfErrorMs));
}

function mayBeStale(value: Value | null, atMs: number): boolean {
  return value === null || atMs > freshUntilMs(value.options, value.call.startMs) - EXPIRY_SLACK_MS;
}

function matches(entry: Entry, { text, options, call }: Value): boolean {
  const kept = ["tags", "metadata", "sourceVersion", "slidingMs", "staleWhileRevalidateMs", "staleIfErrorMs"] as const;
  const untilMs = entry.staleMs ?? entry.expiresMs ?? NEVER;
  return (
    entry.value === text &&
    entry.contentType === "application/json" &&
    entry.evictable === (options.evictable || undefined) &&
    entry.exactTags === ((options.tags !== undefined && !options.evictable) || undefined) &&
    kept.every((name) => isDeepStrictEqual(entry[name], options[name])) &&
    untilMs >= freshUntilMs(options, call.startMs) - EXPIRY_SLACK_MS &&
    // An import starts a sliding lifetime again.
    untilMs <= freshUntilMs(options, options.slidingMs ? NEVER : settledMs(call)) + EXPIRY_SLACK_MS
  );
}
