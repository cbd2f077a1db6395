// `halo-cache import` and `halo-cache export` for the JSON of `wrangler kv bulk put`: an array of
// `{ key, value, base64?, expiration?, expiration_ttl?, metadata? }`. They work on a namespace of `halo-cache/kv`.

import { isUtf8 } from "node:buffer";
import { existsSync } from "node:fs";
import { open, readFile, rename, rm } from "node:fs/promises";
import * as z from "zod/mini";
import { bytes } from "../../client/codec.ts";
import { HaloPreconditionFailedError } from "../../client/errors.ts";
import { nowSeconds, type Put, putOf } from "../../client/kv/arguments.ts";
import { KVStore, lifetimeOf, parseMetadata, type StoredEntry, storedOf } from "../../client/kv/store.ts";
import { op } from "../../client/operation.ts";
import { validate } from "../../common/validate.ts";
import type { ImportMode } from "../../worker/admin/admin-schemas.ts";
import { CliError, EXIT, usageError } from "../exit.ts";
import type { Session } from "../session.ts";
import { printable } from "../terminal/escape.ts";
import { Progress } from "../terminal/progress.ts";
import { formatCount, plural } from "../terminal/units.ts";

/** The limits of one request, which has 10 ms of CPU time on the free plan. */
const PAGE_KEYS = 100;
const BATCH_BYTES_MAX = 128 * 1024;
/** The largest value that is sent in a batch. */
const BATCHED_BYTES_MAX = 8 * 1024;
/** The time for one request, which may carry 25 MiB. */
const CALL = { deadlineMs: 300_000 };
/**
 * An export leaves out keys that expire within this time. KV refuses an upload with an expiration that is less than a
 * minute away, and the rest is for the upload.
 */
const EXPIRING_SECONDS = 300;

/** The most names of unknown fields that a warning shows. */
const UNKNOWN_FIELDS_MAX = 5;
/** Wrangler also takes base64url, line breaks and missing padding. */
const BASE64 = /^[\w+/\s-]*(?:=\s*){0,2}$/;

/** KV drops the fraction of a number of seconds, as in `Date.now() / 1000 + 60`. */
const secondsUpTo = (max: number) => z.optional(z.number().check(z.minimum(1), z.maximum(max)));

// Like Wrangler, an import ignores other fields.
const itemSchema = z.object({
  key: z.string(),
  value: z.string(),
  base64: z.optional(z.boolean()),
  // A TTL may end after 2038, so an export may have an expiration of more than 31 bits.
  expiration: secondsUpTo(2 ** 32 - 1),
  expiration_ttl: secondsUpTo(2 ** 31 - 1),
  metadata: z.optional(z.unknown()),
});
type Item = z.infer<typeof itemSchema>;

/** Whether the file starts like a JSON array. Halo's own format starts with an object. */
export async function isBulkFile(blob: Blob): Promise<boolean> {
  for await (const text of blob.stream().pipeThrough(new TextDecoderStream()))
    if (text.trim() !== "") return text.trimStart().startsWith("[");
  return false;
}

/** Checks the whole file, then stores its keys. So an invalid file changes nothing. */
export async function importBulk(
  session: Session,
  file: string,
  { mode, skip, settings }: { readonly mode: ImportMode; readonly skip?: number; readonly settings?: string },
): Promise<void> {
  const { out, signal } = session;
  if (skip !== undefined || settings !== undefined)
    throw usageError("Wrangler's format has no segments or settings: remove --skip and --settings");
  const { puts, unknownFields } = await checkedPuts(file);
  if (unknownFields.length > 0)
    out.note(
      `ignoring the fields ${printable(unknownFields.join(", "))}: expected only ${Object.keys(itemSchema.shape).join(", ")}`,
    );
  const store = new KVStore(await session.halo(undefined, CALL));
  const progress = new Progress(out, "entries");
  const sum = { entries: puts.length, stored: 0, skipped: 0, expired: 0 };
  try {
    for (let at = 0; at < puts.length; at += PAGE_KEYS) {
      signal.throwIfAborted();
      const page = puts.slice(at, at + PAGE_KEYS);
      const live = page.filter(({ expiry }) => (expiry.expiration ?? Number.POSITIVE_INFINITY) > nowSeconds());
      sum.expired += page.length - live.length;
      for (const isStored of await writeAll(store, live, mode === "if-absent")) sum[isStored ? "stored" : "skipped"]++;
      progress.at(at + page.length, puts.length);
    }
  } finally {
    progress.end();
  }
  if (out.isJson) return out.json({ file, namespace: store.name, ...sum });
  const counts = (["stored", "skipped", "expired"] as const).map((name) => `${formatCount(sum[name])} ${name}`);
  out.line(`${counts.join(", ")} in the namespace ${store.name}`);
}

/** Returns the writes of the file. As in KV, the last item of a key counts. */
async function checkedPuts(file: string): Promise<{ puts: readonly Put[]; unknownFields: readonly string[] }> {
  const puts = new Map<string, Put>();
  const unknownFields = new Set<string>();
  let place = file;
  try {
    // The decoder removes a byte order mark, as Wrangler does.
    const items: unknown[] = JSON.parse(new TextDecoder().decode(await readFile(file)));
    for (const [at, given] of items.entries()) {
      place = `${file}, item ${at}`;
      const put = await putOfItem(given);
      puts.set(put.key, put);
      for (const field of Object.keys(given as Item))
        if (!Object.hasOwn(itemSchema.shape, field) && unknownFields.size < UNKNOWN_FIELDS_MAX)
          unknownFields.add(field);
    }
  } catch (error) {
    // The message of a SyntaxError quotes the file, which may have secrets.
    const problem = error instanceof SyntaxError ? "expected a JSON array" : (error as Error).message;
    throw new CliError(EXIT.failed, `malformed-import: ${place}: ${problem}; nothing was sent`);
  }
  return { puts: [...puts.values()], unknownFields: [...unknownFields] };
}

async function putOfItem(given: unknown): Promise<Put> {
  const item = validate(itemSchema, given);
  if (!item.success)
    throw new Error(
      "expected { key, value, base64?, expiration?, expiration_ttl?, metadata? }, with strings as key and value, and positive times in seconds",
    );
  const { key, value, base64, expiration, expiration_ttl: expirationTtl, metadata } = item.data;
  if (base64 === true && !BASE64.test(value)) throw new Error("expected a value in base64");
  const put = await putOf(key, base64 === true ? Buffer.from(value, "base64") : value, { metadata });
  // KV's shortest lifetime does not apply: a key of an older file may have only seconds left.
  if (expirationTtl !== undefined) return { ...put, expiry: { expirationTtl: Math.trunc(expirationTtl) } };
  return { ...put, expiry: expiration === undefined ? {} : { expiration: Math.trunc(expiration) } };
}

/** Returns for each write, in any order, whether it was stored. */
async function writeAll(store: KVStore, puts: readonly Put[], ifAbsent: boolean): Promise<readonly boolean[]> {
  const stored: boolean[] = [];
  for (const batch of batchesOf(puts.filter(({ value }) => value.length <= BATCHED_BYTES_MAX))) {
    const sets = batch.map(({ key, value, expiry, metadata }) =>
      op.set(key, value, bytes, { ...lifetimeOf(expiry), metadata, ifAbsent }),
    );
    for (const result of await store.batch(sets)) {
      if (!result.ok && !(result.error instanceof HaloPreconditionFailedError)) throw result.error;
      stored.push(result.ok);
    }
  }
  for (const put of puts) if (put.value.length > BATCHED_BYTES_MAX) stored.push(await store.write(put, { ifAbsent }));
  return stored;
}

function batchesOf(puts: readonly Put[]): readonly (readonly Put[])[] {
  const batches: Put[][] = [];
  let bytesLeft = -1;
  for (const put of puts) {
    if (put.value.length > bytesLeft) {
      batches.push([]);
      bytesLeft = BATCH_BYTES_MAX;
    }
    batches.at(-1)?.push(put);
    bytesLeft -= put.value.length;
  }
  return batches;
}

/** Writes a draft and renames it, so that the file is complete if it exists. */
export async function exportBulk(
  session: Session,
  file: string,
  { resume, force }: { readonly resume?: boolean; readonly force?: boolean },
): Promise<void> {
  const { out, signal } = session;
  if (resume === true) throw usageError("an export in Wrangler's format cannot be resumed: pass --force to repeat it");
  if (existsSync(file) && force !== true)
    throw new CliError(EXIT.conflict, `${file} exists: pass --force to replace it`);
  const store = new KVStore(await session.halo(undefined, CALL));
  const progress = new Progress(out, "entries");
  const sum = { entries: 0, expiring: 0, scalarMetadata: 0 };
  const draft = `${file}.${crypto.randomUUID()}.partial`;
  // Only the owner of the file may read it, because it holds the data of users.
  const handle = await open(draft, "wx", 0o600);
  try {
    await handle.appendFile("[");
    for await (const [key, entry] of entriesOf(store)) {
      signal.throwIfAborted();
      if ((entry.expiration ?? Number.POSITIVE_INFINITY) < nowSeconds() + EXPIRING_SECONDS) sum.expiring++;
      else {
        if (typeof parseMetadata(entry.metadata) !== "object") sum.scalarMetadata++;
        await handle.appendFile(`${sum.entries++ === 0 ? "" : ","}\n${JSON.stringify(itemOf(key, entry))}`);
      }
      progress.at(sum.entries);
    }
    await handle.appendFile("\n]\n");
    await handle.sync();
    await rename(draft, file);
  } finally {
    progress.end();
    await handle.close();
    await rm(draft, { force: true });
  }
  if (out.isJson) return out.json({ file, namespace: store.name, ...sum });
  if (sum.expiring > 0)
    out.note(`left out: ${plural(sum.expiring, "key", "keys")} with less than five minutes to live`);
  if (sum.scalarMetadata > 0)
    out.note(
      `Wrangler will refuse this file: the metadata of ${plural(sum.scalarMetadata, "key", "keys")} is not an object`,
    );
  out.line(`${plural(sum.entries, "entry", "entries")} of the namespace ${store.name} in ${printable(file)}`);
}

async function* entriesOf(store: KVStore): AsyncGenerator<readonly [string, StoredEntry]> {
  for (let cursor = ""; ; ) {
    const page = await store.list({ limit: PAGE_KEYS, prefix: "", cursor });
    const keys = page.keys.map(({ name }) => name);
    const results = await store.readBatch(keys);
    for (const [at, key] of keys.entries()) {
      const result = results[at];
      const entry = result === "large" ? await store.readEntry(key) : result && storedOf(result);
      if (entry !== undefined) yield [key, entry];
    }
    if (page.list_complete) return;
    cursor = page.cursor;
  }
}

function itemOf(key: string, { value, expiration, metadata }: StoredEntry): Item {
  const buffer = Buffer.from(value);
  const content = isUtf8(buffer) ? { value: buffer.toString() } : { value: buffer.toString("base64"), base64: true };
  return { key, ...content, expiration, metadata: parseMetadata(metadata) ?? undefined };
}
