// Checks the file of an export (docs/reference/export-format.md) and finds its segments. A cluster exports and imports
// each segment separately. This module holds one segment in memory, and checks digests and order. The importing cluster
// checks what the lines say.

import { ReadableStream as NodeStream } from "node:stream/web";
import { fileText, NOT_TEXT } from "../../common/file-text.ts";
import { type Home, mainClusterOf } from "../../routing/regions/homes.ts";
import { REGIONS } from "../../routing/regions/region.ts";
import type { EvictRules } from "../../worker/admin/backup/evict-rules.ts";
import { linesOf } from "../../worker/admin/backup/lines.ts";
import {
  FORMAT_VERSION,
  IMPORT_SEGMENT_BYTES_MAX,
  isEnded,
  kindOfLine,
  LINE_BYTES_MAX,
  LineDecoder,
  SegmentDigest,
  sealedSegment,
} from "../../worker/admin/backup/segment-lines.ts";
import { excessOfJson } from "../../worker/http/json-shape.ts";
import type { KeyScope } from "./key-scope.ts";

export interface Segment {
  /** All lines with their newlines, from the header to the `end` line. */
  readonly lines: readonly Uint8Array[];
  readonly startedMs: number;
  readonly entries: number;
  /** The name of the cluster that has exported the segment. */
  readonly cluster: string;
  /** Tells apart the Workers whose clusters have the same name. */
  readonly deployment?: string | undefined;
  /** The home that the segment is from. It is undefined if the export named no home, which means the main home. */
  readonly home: Home | undefined;
  /** The namespace that was exported. Undefined: all namespaces. */
  readonly namespace: string | undefined;
  /** The prefix of the keys that were exported. Absent: all keys. */
  readonly prefix?: string | undefined;
  /** The settings of that cluster, unchecked. Absent: the segment has none. */
  readonly settings?: unknown;
  /** Whether the header has the `evict` rules of that cluster. A header before version 3 lacks them. */
  readonly hasEvictRules: boolean;
  /** The export cursor at which the segment begins. Null: the first key. */
  readonly begins: string | null;
  /** The export cursor at which the next segment begins. Undefined: this segment is the last. */
  readonly next: string | null | undefined;
  /** Why the next segment has to read a key again. It is undefined if the export has advanced. */
  readonly stopped: string | undefined;
}

const HOMES_START = '{"halo":"backup"';
/** Every export starts with one of these. */
export const FILE_STARTS = [HOMES_START, '{"halo":"export"'];

const UNREADABLE = {
  too_long: "is too long for an export",
  broken: "cannot be read",
  cut: "is incomplete: the file is truncated or is not an export",
  not_text: NOT_TEXT,
} as const;

/**
 * Returns the first line of a file of several homes, which lists them. Without that line, a file that is cut between
 * two homes would look complete.
 */
export function homesLine(homes: readonly Home[]): string {
  return `${JSON.stringify({ halo: "backup", homes })}\n`;
}

/** Where a segment begins. */
export interface Position {
  readonly home: Home | undefined;
  readonly cursor: string | null;
}

/** Returns where the segment after `last` must begin in a file of these homes, or undefined if the file is complete. */
export function positionAfter(homes: readonly Home[] = [], last?: Segment): Position | undefined {
  if (last === undefined) return { home: homes[0], cursor: null };
  if (last.next !== undefined) return { home: last.home, cursor: last.next };
  const home = last.home === undefined ? undefined : homes[homes.indexOf(last.home) + 1];
  return home === undefined ? undefined : { home, cursor: null };
}

/** What an export covers. */
export interface Scope extends Pick<Segment, "home" | "namespace" | "prefix"> {
  /** The homes that a file of several homes lists. */
  readonly homes: readonly Home[] | undefined;
}

/**
 * Reads the scope from the first lines of a file, even if the rest is damaged or of a newer format. Returns undefined
 * if the file does not begin like an export.
 */
export async function readScope(chunks: AsyncIterable<Uint8Array>): Promise<Scope | undefined> {
  const stream = NodeStream.from(chunks) as ReadableStream<Uint8Array>;
  let homes: readonly Home[] | undefined;
  try {
    for await (const line of linesOf(stream, LINE_BYTES_MAX)) {
      const text = typeof line === "string" ? undefined : fileText(line);
      if (text?.trim() === "") continue;
      const fields = fieldsOf(text ?? "");
      const { home, namespace, prefix } = fields;
      if (fields.halo === "export") return { homes, home, namespace: namespace ?? undefined, prefix };
      if (fields.halo !== "backup" || !Array.isArray(fields.homes)) break;
      homes = fields.homes.filter(isHome);
    }
    return undefined;
  } finally {
    // If the stream has failed, this throws its error.
    await stream.cancel();
  }
}

/** Describes what all segments of a file have in common. */
export function sourceOf({
  cluster,
  deployment,
  namespace,
  prefix,
}: Pick<Segment, "cluster" | "deployment" | "namespace" | "prefix">): string {
  const keys = prefix === undefined ? "" : `the prefix ${JSON.stringify(prefix)} of `;
  const scope = namespace === undefined ? "all namespaces" : `the namespace ${namespace || '""'}`;
  return `${keys}${scope} of the cluster ${mainClusterOf(cluster)}${deployment ? ` (deployment ${deployment})` : ""}`;
}

/**
 * Checks the reply to a request for the segment at `cursor`. Returns the segment, or why the caller has to ask again.
 */
export async function receivedSegment(
  body: AsyncIterable<Uint8Array>,
  cursor: string | null,
): Promise<Segment | string> {
  const reader = new SegmentReader(cursor);
  let segment: Segment | undefined;
  for await (const each of reader.segments(body)) segment ??= each;
  if (reader.fault !== undefined || segment === undefined) return reader.fault ?? "the reply is empty";
  // If the segment made no progress, it counts as a failure. The caller would otherwise ask for the same segment for
  // ever.
  return segment.next === cursor ? (segment.stopped ?? "the cluster could not read any further") : segment;
}

/** What an import sends of a segment. */
export interface Selection {
  readonly entries: number;
  /** Whether it has neither an entry nor a part. */
  readonly isEmpty: boolean;
  /** Returns a valid segment with the selected lines. */
  body(): Promise<Uint8Array>;
}

/**
 * Selects the entries and parts of the keys in `scope`. A part has the key of its entry, so a large value is selected
 * whole. A header without `evict` rules gets those in `evict`.
 */
export function select(segment: Segment, scope: KeyScope, evict?: EvictRules): Selection {
  const { lines, entries } = segment;
  const addsRules = evict !== undefined && !segment.hasEvictRules;
  if (scope.namespace === undefined && !addsRules)
    return { entries, isEmpty: lines.length === 2, body: async () => Buffer.concat(lines) };
  const [saved = "", ...texts] = lines.map((line) => fileText(line.subarray(0, -1)) ?? "");
  const header = addsRules ? JSON.stringify({ ...fieldsOf(saved), evict }) : saved;
  const { sha256: _, ...end } = fieldsOf(texts.pop() ?? "");
  const kept = texts.flatMap((text) => {
    const fields = fieldsOf(text);
    return isSelected(fields, scope) ? [{ type: fields.type, text }] : [];
  });
  const count = kept.filter(({ type }) => type === "entry").length;
  const body = () => sealedSegment([header, ...kept.map(({ text }) => text)], { ...end, entries: count });
  return { entries: count, isEmpty: kept.length === 0, body };
}

function isSelected(line: Fields, { namespace, prefix }: KeyScope): boolean {
  if (namespace !== undefined && line.namespace !== namespace) return false;
  return prefix === undefined || (typeof line.key === "string" && line.key.startsWith(prefix));
}

/** Reads one file, once. */
export class SegmentReader {
  /** The number of bytes read so far. */
  bytes = 0;
  /** The homes that the file must contain, in order. It is undefined for the export of a single home. */
  homes: readonly Home[] | undefined;
  /** The last valid segment. */
  last: Segment | undefined;
  /**
   * What is wrong after the last valid segment, and in which line. It is undefined if the file ends with that segment.
   */
  fault: string | undefined;
  /** Whether the fault is that the file ends within a line or a segment. */
  isTruncated = false;
  /** Whether the last line read has no line break. It may still be a whole `end` line. */
  isWithinLine = false;
  readonly #decoder = new LineDecoder();
  readonly #firstCursor: string | null;
  #lineNumber = 0;
  /** The header of the segment that is being read. Undefined between two segments. */
  #header: Fields | undefined;
  #lines: Uint8Array[] = [];
  #digest = new SegmentDigest();

  constructor(firstCursor: string | null = null) {
    this.#firstCursor = firstCursor;
  }

  /** Returns the valid segments, up to the first fault. Throws what `chunks` throws. */
  async *segments(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Segment, void> {
    const stream = NodeStream.from(chunks) as ReadableStream<Uint8Array>;
    try {
      for await (const line of linesOf(stream, LINE_BYTES_MAX)) {
        const found = await this.#take(line);
        if (typeof found === "string") {
          this.fault = `line ${this.#lineNumber} ${found}`;
          return;
        }
        if (found !== undefined) yield found;
      }
    } finally {
      // If the stream has failed, this throws its error.
      await stream.cancel();
    }
    this.isTruncated = this.#header !== undefined || this.last === undefined;
    if (this.isTruncated) this.fault = "the file is truncated or is not an export";
  }

  /** Reads one line. Returns the segment that it ends, or what is wrong with it. */
  async #take(saved: Uint8Array | "too_long" | "broken"): Promise<Segment | string | undefined> {
    this.#lineNumber += 1;
    if (typeof saved === "string") return UNREADABLE[saved];
    this.bytes += saved.byteLength;
    this.isWithinLine = !isEnded(saved);
    const line = this.#decoder.decode(saved);
    if (line === "blank") return undefined;
    if (typeof line === "string") {
      // Also counts a last line that is not text, because a power cut can leave NULs at the end of a file.
      this.isTruncated = this.isWithinLine;
      return UNREADABLE[line];
    }
    const { text, bytes } = line;
    const excess = excessOfJson(bytes, Number.POSITIVE_INFINITY);
    if (excess !== undefined) return excess;
    const isFirst = (this.homes ?? this.#header ?? this.last) === undefined;
    if (isFirst && text.startsWith(HOMES_START)) return this.#list(text);
    const kind = kindOfLine(text);
    if ((this.#header === undefined) !== (kind === "header")) {
      return "is out of place: the file is not an export, or parts of it are missing";
    }
    this.#lines.push(bytes);
    if (kind === "end") return this.#confirm(text);
    const fault = kind === "header" ? this.#begin(text) : undefined;
    this.#digest.add(bytes);
    return this.#digest.bytes > IMPORT_SEGMENT_BYTES_MAX ? "is in a segment that is too long" : fault;
  }

  #list(text: string): string | undefined {
    const { homes } = fieldsOf(text);
    const known = [...new Set(Array.isArray(homes) ? homes.filter(isHome) : [])];
    if (known.length === 0 || `${text}\n` !== homesLine(known)) return "is not a list of homes";
    this.homes = known;
    return undefined;
  }

  #begin(text: string): string | undefined {
    const { version = 0, cursor = null, ...header } = fieldsOf(text);
    if (version > FORMAT_VERSION) return `has format version ${version}; expected at most ${FORMAT_VERSION}`;
    const previous = this.last;
    if (header.home !== undefined && !isHome(header.home)) return "names a home that this version does not know";
    const expected = positionAfter(this.homes, previous);
    const isFirst = previous === undefined && this.homes === undefined;
    if (isFirst && cursor !== this.#firstCursor) return "starts at another cursor than expected: segments are missing";
    if (!isFirst && (expected?.cursor !== cursor || expected.home !== header.home)) {
      return "starts a segment that does not continue the previous one";
    }
    const source = sourceOf({
      ...header,
      cluster: `${header.cluster ?? ""}`,
      namespace: header.namespace ?? undefined,
    });
    if (previous !== undefined && source !== sourceOf(previous)) return "starts a segment of another export";
    this.#header = { ...header, cursor };
    this.#digest = new SegmentDigest();
    return undefined;
  }

  async #confirm(text: string): Promise<Segment | string> {
    const { sha256, entries = 0, complete, cursor = null, stopped } = fieldsOf(text);
    if ((await this.#digest.seal(text)) !== sha256) {
      return "has a checksum mismatch: the preceding lines were altered, or some are missing";
    }
    const { cluster = "", deployment, home, settings, startedMs = 0, cursor: begins = null } = this.#header ?? {};
    const next = complete === true ? undefined : cursor;
    const [lines, namespace] = [this.#lines, this.#header?.namespace ?? undefined];
    const source = { cluster, deployment, home, namespace, settings, hasEvictRules: this.#header?.evict !== undefined };
    this.last = { ...source, prefix: this.#header?.prefix, lines, startedMs, entries, begins, next, stopped };
    this.#lines = [];
    this.#header = undefined;
    return this.last;
  }
}

/** The fields that this module reads from lines of any kind. */
interface Fields {
  readonly halo?: string;
  readonly type?: string;
  readonly startedMs?: number;
  readonly version?: number;
  readonly cluster?: string;
  readonly deployment?: string;
  readonly home?: Home;
  readonly namespace?: string | null;
  readonly prefix?: string;
  readonly key?: unknown;
  readonly homes?: unknown;
  readonly settings?: unknown;
  readonly evict?: unknown;
  readonly cursor?: string | null;
  readonly entries?: number;
  readonly complete?: boolean;
  readonly stopped?: string;
  readonly sha256?: string;
}

function isHome(name: unknown): name is Home {
  return REGIONS.some((region) => region === name);
}

/** Returns the fields of a line, or none if the line is not a JSON object. */
function fieldsOf(text: string): Fields {
  try {
    return { ...(JSON.parse(text) as object) };
  } catch {
    return {};
  }
}
