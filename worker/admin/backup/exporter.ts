// Writes one segment of an export while it is read. It holds one page and one part of a large value in memory.
//
// Each page is a strong read at its own moment. An entry that does not change during the export is in the file exactly
// once. An entry that is overwritten meanwhile is there in its old or its new form. An entry that is created or removed
// meanwhile may be there or not. No key is there twice, even if slots move.

import { ALL_NAMESPACES, userKey } from "../../../common/keys/keyspace.ts";
import { SCAN_LIMIT_MAX } from "../../../common/keys/limits.ts";
import { indexKeyOf, positionAfter } from "../../../common/keys/listing.ts";
import type { ReadEntry, ScanItem } from "../../../durable/wire/protocol.ts";
import { problemOfRefusal } from "../../router/replies.ts";
import type { FinalRefusal, Operations, ScanPage } from "../../shards/operations.ts";
import { type CursorScope, encodeCursor } from "../../v1/schemas/cursor.ts";
import { toBase64 } from "../../v1/schemas/values.ts";
import { BLOCK_BYTES_MAX, BLOCK_ENTRIES_MAX, type ExportEntry, type ExportHeader } from "./format.ts";
import { FORMAT_VERSION, SegmentDigest, sealed } from "./segment-lines.ts";

/** The size at which a segment ends. A segment must fit into one request of an import, and small plans allow 100 MB. */
export const SEGMENT_BYTES_MAX = 48 * 1024 * 1024;
export const SEGMENT_ENTRIES_MAX = 50_000;
/** The most calls to objects in one request. On the free plan, the platform stops a request after 1,000 calls. */
export const SEGMENT_CALLS_MAX = 900;
const PAGE_BYTES_MAX = 4 * 1024 * 1024;
/** The most attempts to read a large value that is replaced during the read. */
const VALUE_ATTEMPTS_MAX = 5;

export interface ExporterDeps {
  readonly client: Pick<Operations, "batch" | "scan" | "part">;
  now(): number;
}

export interface ExportOptions {
  readonly scope: CursorScope;
  readonly cluster: string;
  readonly position: string | undefined;
  readonly cursor: string | null;
  readonly settings?: ExportHeader["settings"];
}

export function readExportPage(
  client: Pick<Operations, "scan">,
  { namespace, prefix }: CursorScope,
  position: string | undefined,
): Promise<ScanPage | FinalRefusal> {
  return client.scan({
    level: "strong",
    namespace,
    prefix,
    position,
    limit: SCAN_LIMIT_MAX,
    withValues: true,
    replyBytesMax: PAGE_BYTES_MAX,
  });
}

/**
 * Writes the segment. `first`: the first page, read before the reply began, so that a refusal can have its own status.
 */
export async function* exportSegment(
  deps: ExporterDeps,
  options: ExportOptions,
  first: ScanPage,
): AsyncGenerator<Uint8Array, void> {
  const writer = new SegmentWriter(deps, options);
  yield writer.header();
  let page: ScanPage | FinalRefusal = first;
  for (;;) {
    const ended = page.status === "ok" ? yield* writePage(writer, page) : reasonOf(page);
    if (ended !== undefined) {
      yield await writer.end(ended);
      return;
    }
    page = await readExportPage(deps.client, options.scope, writer.passed);
  }
}

/** Writes a page. Returns why the segment ends here, or undefined if it continues. */
async function* writePage(writer: SegmentWriter, { items, next, from }: ScanPage): AsyncGenerator<Uint8Array, Ending> {
  for (const item of items) {
    if (writer.isFull) return "full";
    const failure = yield* writer.entry(item);
    if (failure !== undefined) return failure;
  }
  // Counts the calls that have read this page. They are counted last, so that the page is written even if they reach
  // the limit.
  writer.calls += from.length;
  if (next === undefined) return "complete";
  writer.passed = next;
  return writer.isFull ? "full" : undefined;
}

/** Why a segment ends: `full`, `complete`, or the reason of a failure. Undefined: the segment continues. */
type Ending = string | undefined;

const encoder = new TextEncoder();

class SegmentWriter {
  calls = 0;
  /** All entries up to this position are in the segment. */
  passed: string | undefined;
  readonly #deps: ExporterDeps;
  readonly #options: ExportOptions;
  readonly #digest = new SegmentDigest();
  #bytes = 0;
  #entries = 0;
  #blockEntries = 0;

  constructor(deps: ExporterDeps, options: ExportOptions) {
    this.#deps = deps;
    this.#options = options;
    this.passed = options.position;
  }

  /**
   * Whether the segment has reached a limit. SEGMENT_CALLS_MAX leaves room for one more page, which takes about one
   * call for each shard.
   */
  get isFull(): boolean {
    return this.#bytes >= SEGMENT_BYTES_MAX || this.#entries >= SEGMENT_ENTRIES_MAX || this.calls >= SEGMENT_CALLS_MAX;
  }

  header(): Uint8Array {
    const { cluster, scope, cursor, settings } = this.#options;
    const header: ExportHeader = {
      halo: "export",
      version: FORMAT_VERSION,
      cluster,
      namespace: scope.namespace === ALL_NAMESPACES ? null : scope.namespace,
      startedMs: this.#deps.now(),
      cursor,
      settings: scope.namespace === ALL_NAMESPACES ? settings : undefined,
    };
    return this.#line(header);
  }

  /**
   * Writes the lines of an entry. Returns why the entry cannot be read. Undefined: it is written, or no longer exists.
   */
  async *entry(item: ScanItem): AsyncGenerator<Uint8Array, string | undefined> {
    const { slot, key } = item;
    let found: ReadEntry | undefined = item;
    for (let attempt = 0; found !== undefined; attempt++) {
      const outcome: PartsOutcome = found.extras?.parts === undefined ? "whole" : yield* this.#parts(item, found);
      if (outcome === "whole" && (found.value !== undefined || found.extras?.parts !== undefined)) {
        yield this.#line(entryLine(key, found));
        this.#entries += 1;
        this.#blockEntries += 1;
        break;
      }
      if (typeof outcome === "object") return reasonOf(outcome);
      if (attempt === VALUE_ATTEMPTS_MAX) return "a large value changes faster than it can be read";
      // Race: the value was replaced or removed after the page was read. So the entry is read again.
      this.calls += 1;
      const answer = await this.#deps.client.batch([{ kind: "get", slot, key }], { level: "strong" });
      const [again] = answer.items;
      if (again === undefined || "status" in again) return reasonOf(again);
      found = again.kind === "entry" ? again.entry : undefined;
    }
    this.passed = positionAfter(indexKeyOf(key));
    if (this.#blockEntries >= BLOCK_ENTRIES_MAX || this.#digest.bytes >= BLOCK_BYTES_MAX) yield await this.#check();
    return undefined;
  }

  async end(ending: string): Promise<Uint8Array> {
    const { scope, cursor } = this.#options;
    const next = this.passed === undefined ? cursor : encodeCursor(scope, this.passed);
    const end = {
      type: "end",
      entries: this.#entries,
      endedMs: this.#deps.now(),
      complete: ending === "complete",
      cursor: ending === "complete" ? null : next,
      ...(ending === "complete" || ending === "full" ? {} : { stopped: ending }),
    };
    return encoder.encode(`${await sealed(this.#digest, end)}\n`);
  }

  async *#parts({ slot, key }: ScanItem, { extras }: ReadEntry): AsyncGenerator<Uint8Array, PartsOutcome> {
    const { upload = "", count = 0 } = extras?.parts ?? {};
    const name = userKey(key);
    for (let part = 0; part < count; part++) {
      this.calls += 1;
      const bytes = await this.#deps.client.part(slot, key, upload, part);
      if (bytes === undefined) return "gone";
      if (!(bytes instanceof Uint8Array)) return bytes;
      yield this.#line({ type: "part", ...name, part, value: toBase64(bytes) });
      if (this.#digest.bytes >= BLOCK_BYTES_MAX) yield await this.#check();
    }
    return "whole";
  }

  async #check(): Promise<Uint8Array> {
    this.#blockEntries = 0;
    const text = await sealed(this.#digest, { type: "check", entries: this.#entries });
    return encoder.encode(`${text}\n`);
  }

  #line(fields: object): Uint8Array {
    const line = encoder.encode(`${JSON.stringify(fields)}\n`);
    this.#digest.add(line);
    this.#bytes += line.byteLength;
    return line;
  }
}

function reasonOf(refusal: FinalRefusal | undefined): string {
  return refusal === undefined ? "no answer" : problemOfRefusal(refusal).detail;
}

type PartsOutcome = "whole" | "gone" | FinalRefusal;

function entryLine(stored: string, { version, size, contentType, modifiedMs, expiresMs, extras, value }: ReadEntry) {
  const { staleMs, staleWhileRevalidateMs, staleIfErrorMs, slidingMs, tags, metadata, sourceVersion, parts } =
    extras ?? {};
  const line: ExportEntry = {
    type: "entry",
    ...userKey(stored),
    ...(parts === undefined ? { value: toBase64(value ?? new Uint8Array(0)) } : { parts: parts.count }),
    size,
    contentType,
    version,
    modifiedMs,
    expiresMs,
    staleMs,
    staleWhileRevalidateMs,
    staleIfErrorMs,
    slidingMs,
    tags,
    metadata,
    sourceVersion,
  };
  return line;
}
