// Checks the file of an export (docs/operate/backup.md) and finds its segments. A cluster exports and imports each
// segment separately. This module holds one segment in memory, and checks digests and order. The importing cluster
// checks what the lines say.

import { type Home, mainClusterOf } from "../../routing/regions/homes.ts";
import { REGIONS } from "../../routing/regions/region.ts";
import { linesOf } from "../../worker/admin/backup/lines.ts";
import {
  FORMAT_VERSION,
  IMPORT_SEGMENT_BYTES_MAX,
  kindOfLine,
  LINE_BYTES_MAX,
  SegmentDigest,
} from "../../worker/admin/backup/segment-lines.ts";

export interface Segment {
  /** The position of the segment's first byte in the file. */
  readonly start: number;
  readonly bytes: number;
  readonly entries: number;
  /** The name of the cluster that has exported the segment. */
  readonly cluster: string;
  /** The home that the segment is from. Undefined: the main home, which the export did not name. */
  readonly home: Home | undefined;
  /** The namespace that was exported. Undefined: all namespaces. */
  readonly namespace: string | undefined;
  /** The settings of that cluster, unchecked. Absent: the segment has none. */
  readonly settings?: unknown;
  /** The export cursor at which the segment begins. Null: the first key. */
  readonly begins: string | null;
  /** The export cursor at which the next segment begins. Undefined: this segment is the last. */
  readonly next: string | null | undefined;
  /** Why the next segment has to read a key again. Undefined: the export has advanced. */
  readonly stopped: string | undefined;
}

export interface SegmentScan {
  /** The homes that a file of several homes must have, in its order. Absent: it is the export of one. */
  readonly homes?: readonly Home[] | undefined;
  /** The valid segments from the start of the file up to the first fault. */
  readonly segments: readonly Segment[];
  /** What is wrong after the last valid segment, and in which line. Undefined: the file ends with that segment. */
  readonly fault: string | undefined;
}

const HOMES_START = '{"halo":"backup"';

/** The first line of a file of several homes. Without it, a file that is cut between two homes would look complete. */
export function homesLine(homes: readonly Home[]): string {
  return `${JSON.stringify({ halo: "backup", homes })}\n`;
}

/** Where a segment begins. */
export interface Position {
  readonly home: Home | undefined;
  readonly cursor: string | null;
}

/** Returns where the segment after `last` must begin, in a file of these homes. Undefined: the file is complete. */
export function positionAfter(homes: readonly Home[] = [], last?: Segment): Position | undefined {
  if (last === undefined) return { home: homes[0], cursor: null };
  if (last.next !== undefined) return { home: last.home, cursor: last.next };
  const home = last.home === undefined ? undefined : homes[homes.indexOf(last.home) + 1];
  return home === undefined ? undefined : { home, cursor: null };
}

/**
 * Describes what all segments of a file have in common. Within a home, the cursor ensures that, but each home begins
 * without a cursor.
 */
export function sourceOf({ cluster, namespace }: Pick<Segment, "cluster" | "namespace">): string {
  const scope = namespace === undefined ? "all namespaces" : `the namespace ${namespace || '""'}`;
  return `${scope} of the cluster ${mainClusterOf(cluster)}`;
}

/** Checks the whole file. Calls `onBytes` with the number of bytes read so far. */
export async function scanSegments(file: Blob, onBytes: (bytes: number) => void = () => {}): Promise<SegmentScan> {
  const reader = new SegmentReader();
  for await (const line of linesOf(file.stream(), LINE_BYTES_MAX)) {
    const fault = await reader.take(line);
    if (fault !== undefined)
      return { homes: reader.homes, segments: reader.segments, fault: `line ${reader.lines} ${fault}` };
    onBytes(reader.bytes);
  }
  const fault = reader.isBetweenSegments ? undefined : "the file is truncated or is not an export";
  return { homes: reader.homes, segments: reader.segments, fault };
}

/**
 * Checks the reply to a request for the segment at `cursor`. Returns the segment, or why the caller has to ask again.
 */
export function receivedSegment({ segments: [segment], fault }: SegmentScan, cursor: string | null): Segment | string {
  if (fault !== undefined || segment === undefined) return fault ?? "the reply is empty";
  if (segment.begins !== cursor) return "the response does not start at the requested cursor";
  // If the segment made no progress, it counts as a failure. The caller would otherwise ask for the same segment for
  // ever.
  return segment.next === cursor ? (segment.stopped ?? "the cluster could not read any further") : segment;
}

class SegmentReader {
  bytes = 0;
  lines = 0;
  homes: readonly Home[] | undefined;
  readonly segments: Segment[] = [];
  /** Keeps a byte order mark, as the Worker's reader of the same lines does. */
  readonly #decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  /** The header of the segment that is being read. Undefined between two segments. */
  #header: Fields | undefined;
  #digest = new SegmentDigest();
  #start = 0;

  get isBetweenSegments(): boolean {
    return this.#header === undefined && this.segments.length > 0;
  }

  /** Reads one line. Returns what is wrong with it, or undefined. */
  async take(line: Uint8Array | "too_long" | "broken"): Promise<string | undefined> {
    this.lines += 1;
    if (typeof line === "string") return line === "broken" ? "cannot be read" : "is too long for an export";
    this.bytes += line.byteLength;
    const text = this.#decoder.decode(line);
    if (this.lines === 1 && text.startsWith(HOMES_START)) return this.#list(text);
    const kind = kindOfLine(text);
    if ((this.#header === undefined) !== (kind === "header")) {
      return "is out of place: the file is not an export, or parts of it are missing";
    }
    if (!text.endsWith("\n")) return "is incomplete: the file is truncated";
    if (kind === "end") return this.#confirm(text.slice(0, -1));
    const fault = kind === "header" ? this.#begin(text) : undefined;
    this.#digest.add(line);
    return this.#digest.bytes > IMPORT_SEGMENT_BYTES_MAX ? "is in a segment that is too long" : fault;
  }

  #list(text: string): string | undefined {
    const { homes } = fieldsOf(text);
    const known = [...new Set(Array.isArray(homes) ? homes.filter(isHome) : [])];
    if (known.length === 0 || text !== homesLine(known)) return "is not a list of homes";
    this.homes = known;
    this.#start = this.bytes;
    return undefined;
  }

  #begin(text: string): string | undefined {
    const { version = 0, cursor = null, ...header } = fieldsOf(text);
    if (version > FORMAT_VERSION) return `has format version ${version}; expected at most ${FORMAT_VERSION}`;
    const previous = this.segments.at(-1);
    if (header.home !== undefined && !isHome(header.home)) return "names a home that this version does not know";
    const expected = positionAfter(this.homes, previous);
    const isFirst = previous === undefined && this.homes === undefined;
    if (!isFirst && (expected?.cursor !== cursor || expected.home !== header.home)) {
      return "starts a segment that does not continue the previous one";
    }
    const source = sourceOf({ cluster: `${header.cluster ?? ""}`, namespace: header.namespace ?? undefined });
    if (previous !== undefined && source !== sourceOf(previous)) return "starts a segment of another export";
    this.#header = { ...header, cursor };
    this.#digest = new SegmentDigest();
    return undefined;
  }

  async #confirm(text: string): Promise<string | undefined> {
    const { sha256, entries = 0, complete, cursor = null, stopped } = fieldsOf(text);
    if ((await this.#digest.seal(text)) !== sha256) {
      return "has a checksum mismatch: the preceding lines were altered, or some are missing";
    }
    const { cluster = "", home, settings, cursor: begins = null } = this.#header ?? {};
    const next = complete === true ? undefined : cursor;
    const bytes = this.bytes - this.#start;
    const [start, namespace] = [this.#start, this.#header?.namespace ?? undefined];
    this.segments.push({ start, bytes, entries, cluster, home, namespace, settings, begins, next, stopped });
    this.#start = this.bytes;
    this.#header = undefined;
    return undefined;
  }
}

/** The fields that this module reads from lines of any kind. */
interface Fields {
  readonly version?: number;
  readonly cluster?: string;
  readonly home?: Home;
  readonly namespace?: string | null;
  readonly homes?: unknown;
  readonly settings?: unknown;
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
