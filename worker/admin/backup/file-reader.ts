// Reads an export file segment by segment. It returns a segment only after its checksum is confirmed, so it holds one
// segment in memory.
//
// Each segment begins with a header and ends with an `end` line. Each further segment begins at the cursor at which the
// previous segment ended. A file without its last `end` line is truncated.

import type * as z from "zod/mini";
import { NOT_TEXT } from "../../../common/file-text.ts";
import { validate } from "../../../common/validate.ts";
import { excessOfJson } from "../../http/json-shape.ts";
import {
  type ExportEnd,
  type ExportEntry,
  type ExportHeader,
  type ExportPart,
  endSchema,
  type FileFault,
  headerSchema,
  IMPORT_SEGMENT_LINES_MAX,
  lineSchema,
} from "./format.ts";
import { linesOf } from "./lines.ts";
import {
  FORMAT_VERSION,
  IMPORT_SEGMENT_BYTES_MAX,
  kindOfLine,
  LINE_BYTES_MAX,
  type Line,
  LineDecoder,
  SegmentDigest,
} from "./segment-lines.ts";

export type ContentLine = ExportEntry | ExportPart;

/** The lines of one segment in their order, after their digest has been verified. */
export interface Segment {
  readonly header: ExportHeader;
  readonly lines: readonly ContentLine[];
  readonly sha256: string;
  /** The cursor at which the segment begins. Null: it begins with the first key. */
  readonly start: string | null;
  readonly end: ExportEnd;
}

const UNREADABLE = {
  too_long: `is longer than ${LINE_BYTES_MAX} bytes`,
  broken: "did not arrive: the body broke off",
  cut: "is incomplete: the file is cut",
  not_text: NOT_TEXT,
} as const;

/** The most JSON members in one line. An entry with all fields and tags has fewer than 100. */
const LINE_MEMBERS_MAX = 1_000;

export class FileReader {
  /** What is wrong with the file, if the generator has ended early. */
  fault: FileFault | undefined;
  #header: ExportHeader | undefined;
  #digest = new SegmentDigest();
  #texts: string[] = [];
  #line = 0;
  #lastEnd: ExportEnd | undefined;

  /** Returns the segments of the file. Ends at the end of the file, or at the first fault. */
  async *segments(body: ReadableStream<Uint8Array>): AsyncGenerator<Segment, void> {
    const decoder = new LineDecoder();
    for await (const saved of linesOf(body, LINE_BYTES_MAX)) {
      this.#line += 1;
      const line = typeof saved === "string" ? saved : decoder.decode(saved);
      if (line === "blank") continue;
      const segment = typeof line === "string" ? this.#refuse(UNREADABLE[line]) : await this.#take(line);
      if (this.fault !== undefined) return;
      if (segment !== undefined) yield segment;
    }
    if (this.#header !== undefined) this.#refuse("is missing: the file is cut");
    else if (this.#lastEnd === undefined) this.#refuse("is missing: the file is empty");
  }

  async #take({ text, bytes }: Line): Promise<Segment | undefined> {
    const excess = excessOfJson(bytes, LINE_MEMBERS_MAX);
    if (excess !== undefined) return this.#refuse(excess);
    const kind = kindOfLine(text);
    if (this.#header === undefined) {
      if (kind !== "header") return this.#refuse("is not the header of an export");
      return this.#begin(bytes, text);
    }
    switch (kind) {
      case "header":
        return this.#refuse("is a header before the segment's end");
      case "content":
        return this.#keep(bytes, text);
      case "end":
        return this.#confirm(this.#header, text);
    }
  }

  #begin(bytes: Uint8Array, text: string): undefined {
    const header = validate(headerSchema, jsonOf(text));
    if (!header.success) return this.#refuse("is not the header of an export");
    const { version, cursor } = header.data;
    if (version > FORMAT_VERSION) {
      const detail = `line ${this.#line}: the file is of version ${version}; expected at most ${FORMAT_VERSION}`;
      this.fault = { slug: "unsupported-import", detail };
      return undefined;
    }
    if (this.#lastEnd !== undefined && (this.#lastEnd.complete || this.#lastEnd.cursor !== cursor)) {
      return this.#refuse("begins a segment elsewhere than where the one before has ended");
    }
    this.#header = header.data;
    this.#digest = new SegmentDigest();
    this.#digest.add(bytes);
    return undefined;
  }

  #keep(bytes: Uint8Array, text: string): undefined {
    this.#digest.add(bytes);
    this.#texts.push(text);
    const isLong = this.#digest.bytes > IMPORT_SEGMENT_BYTES_MAX || this.#texts.length > IMPORT_SEGMENT_LINES_MAX;
    return isLong ? this.#refuse("is in a segment that is too long") : undefined;
  }

  async #confirm(header: ExportHeader, text: string): Promise<Segment | undefined> {
    const found = validate(endSchema, jsonOf(text));
    if (!found.success) return this.#refuse("is not the end of a segment");
    const { sha256, entries } = found.data;
    if ((await this.#digest.seal(text)) !== sha256) {
      return this.#refuse("has another digest than the lines before it: they were altered, or some are missing");
    }
    const lines: ContentLine[] = [];
    for (const content of this.#texts) {
      const line = validate(lineSchema, jsonOf(content));
      if (!line.success)
        return this.#refuse(`confirms a line that is neither an entry nor a part: ${issueOf(line.error)}`);
      lines.push(line.data);
    }
    this.#texts = [];
    const counted = lines.filter(({ type }) => type === "entry").length;
    if (counted !== entries) return this.#refuse(`counts ${entries} entries; there were ${counted}`);
    this.#header = undefined;
    this.#lastEnd = found.data;
    return { header, lines, sha256, start: header.cursor, end: found.data };
  }

  #refuse(what: string): undefined {
    this.fault = { slug: "malformed-import", detail: `line ${Math.max(1, this.#line)} ${what}` };
    return undefined;
  }
}

function issueOf(error: z.core.$ZodError): string {
  const [issue] = error.issues;
  return `${issue?.path.join(".") ?? ""}: ${issue?.message ?? "not acceptable"}`.slice(0, 200).toWellFormed();
}

function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
