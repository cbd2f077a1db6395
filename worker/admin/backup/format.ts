// The format of an export file: lines of JSON (NDJSON) in UTF-8. docs/operate/backup.md describes it for other programs.
//
//   {"halo":"export","version":1,…}        header: the cluster, its settings, the time, and the first cursor
//   {"type":"part",…}                      a part of a value that is too large for one line; its entry follows
//   {"type":"entry",…}                     a key with its value and metadata
//   {"type":"check",…,"sha256":"…"}        confirms the lines before it; an importer ignores lines without a check
//   {"type":"end",…,"sha256":"…"}          the last line, also a check; its cursor says where the next segment begins
//
// A file has one or more segments. Each begins where the one before has ended.
//
// A digest covers the digest before it in the segment, all lines since, and its own line up to the digest. So it
// finds lines that were changed, lost or moved by accident. It is not a signature: a forger can compute it.

import * as z from "zod/mini";
import { TAG_CHARS_MAX, TAGS_MAX, TIME_MS_MAX, TTL_MS_MAX } from "../../../common/keys/limits.ts";
import { keySchema } from "../../v1/schemas/schema-parts.ts";

/** The size at which a block ends. A check follows each block. */
export const BLOCK_BYTES_MAX = 1024 * 1024;
/**
 * The largest block that an import accepts. The importer holds the lines of a block in memory until their check
 * arrives.
 */
export const IMPORT_BLOCK_BYTES_MAX = 4 * 1024 * 1024;
export const BLOCK_ENTRIES_MAX = 500;
const time = z.int().check(z.minimum(0), z.maximum(TIME_MS_MAX));
const duration = z.int().check(z.minimum(0), z.maximum(TTL_MS_MAX));
const bytes = z.base64();

/** The settings that move with the data (settings/portable.ts), by name. Those that have their default are left out. */
export const settingsSchema = z.record(z.string(), z.string());

/**
 * The first line of a segment. Importers ignore unknown fields. So a field that they must understand needs a new format
 * version.
 */
export const headerSchema = z.object({
  halo: z.literal("export"),
  version: z.int().check(z.minimum(1)),
  cluster: z.string(),
  /** The namespace that was exported. Null: all namespaces. */
  namespace: z.nullable(z.string()),
  startedMs: time,
  /** The cursor at which the segment begins. Null: it begins with the first key. */
  cursor: z.nullable(z.string()),
  /** Absent in the export of one namespace, whose reader must not learn of the others. */
  settings: z.optional(settingsSchema),
});
export type ExportHeader = z.infer<typeof headerSchema>;

const name = { key: keySchema, namespace: z.string() };

export const partSchema = z.strictObject({
  type: z.literal("part"),
  ...name,
  part: z.int().check(z.minimum(0)),
  value: bytes,
});

export const entrySchema = z.strictObject({
  type: z.literal("entry"),
  ...name,
  /** The value. Absent: it is in the `part` lines before this line. */
  value: z.optional(bytes),
  parts: z.optional(z.int().check(z.minimum(1))),
  size: z.int().check(z.minimum(0)),
  contentType: z.string(),
  /** The version in the exporting cluster. The importing cluster assigns a new one. */
  version: z.int().check(z.minimum(0)),
  modifiedMs: time,
  expiresMs: z.optional(time),
  staleMs: z.optional(time),
  staleWhileRevalidateMs: z.optional(duration),
  staleIfErrorMs: z.optional(duration),
  slidingMs: z.optional(duration),
  tags: z.optional(z.readonly(z.array(z.string().check(z.maxLength(TAG_CHARS_MAX))).check(z.maxLength(TAGS_MAX)))),
  metadata: z.optional(z.string()),
  sourceVersion: z.optional(z.int().check(z.minimum(0))),
});
export type ExportEntry = z.infer<typeof entrySchema>;

const digest = z.string().check(z.regex(/^[0-9a-f]{64}$/));
export const checkSchema = z.strictObject({
  type: z.literal("check"),
  /** The number of entries in this segment so far. */
  entries: z.int().check(z.minimum(0)),
  sha256: digest,
});
export const endSchema = z.strictObject({
  type: z.literal("end"),
  entries: z.int().check(z.minimum(0)),
  endedMs: time,
  /** Whether the export is complete. If not, the next segment begins at `cursor`. */
  complete: z.boolean(),
  /**
   * The cursor of the next segment. Null if the export is complete, or if nothing could be read from the first key on.
   */
  cursor: z.nullable(z.string()),
  /** Why the segment stopped before its limits. Absent: it reached a limit, or the export is complete. */
  stopped: z.optional(z.string()),
  sha256: digest,
});
export type ExportEnd = z.infer<typeof endSchema>;

/** Why a file is refused. */
export interface FileFault {
  readonly slug: "malformed-import" | "unsupported-import";
  readonly detail: string;
}

export const lineSchema = z.discriminatedUnion("type", [partSchema, entrySchema]);
