// Pure. Recognises the lines of an export file (format.ts) and computes the digest over them. The schemas are in
// another file, so that the CLI can check a file without loading zod.

import { fileDecoder, fileText } from "../../../common/file-text.ts";

/**
 * Version 2 adds `evictable` to the lines. Version 3 adds `exactTags` to the entries, and `evict` to the header. A file
 * may have segments of several versions, if its export was resumed.
 */
export const FORMAT_VERSION = 3;

/**
 * The longest line. It has room for a value of 1 MiB in base64, with the longest key and metadata and every character
 * escaped.
 */
export const LINE_BYTES_MAX = 1_500_000;

/** The largest segment that an import accepts. The importer holds a segment in memory until its digest arrives. */
export const IMPORT_SEGMENT_BYTES_MAX = 4 * 1024 * 1024;

const HEADER_START = '{"halo":"export"';
const END_START = '{"type":"end"';
const DIGEST_PREFIX = ',"sha256":"';
/** The length of an `end` line from DIGEST_PREFIX on: 64 hexadecimal digits and `"}` follow. */
const SEAL_CHARS = DIGEST_PREFIX.length + 66;

export type LineKind = "header" | "end" | "content";

/**
 * Returns the kind of a line, by its first characters. The rest of the line is parsed only after its digest is
 * confirmed.
 */
export function kindOfLine(text: string): LineKind {
  if (text.startsWith(HEADER_START)) return "header";
  return text.startsWith(END_START) ? "end" : "content";
}

const encoder = new TextEncoder();

/** The most blank lines in a row that are skipped. Without a limit, each byte of a body could cost the time of a line. */
const BLANK_LINES_MAX = 100;
const [NEWLINE, OPEN_OBJECT] = [0x0a, 0x7b];

/** A line as the export wrote it. */
export interface Line {
  /** The text, without the newline. */
  readonly text: string;
  /** The bytes that the digest covers, with the newline. */
  readonly bytes: Uint8Array;
}

/** Whether a line from `linesOf` has its newline. Only the last line of a file can lack it. */
export function isEnded(saved: Uint8Array): boolean {
  return saved.at(-1) === NEWLINE;
}

/**
 * Reads the lines of one file, and undoes what editors and shells do to them: a byte order mark, CRLF, blank lines, and
 * the loss of the last newline. None of these can be a part of the data, because JSON escapes line breaks.
 */
export class LineDecoder {
  #blankLines = 0;

  /** Decodes a line from `linesOf`. The caller skips a `blank` one. `cut`: the file ends within the line. */
  decode(saved: Uint8Array): Line | "blank" | "cut" | "not_text" {
    const whole = fileText(saved);
    // A cut may fall within a character.
    if (whole === undefined) return isEnded(saved) || fileDecoder()(saved, false) === undefined ? "not_text" : "cut";
    const unended = isEnded(saved) ? whole.slice(0, -1) : whole;
    const text = unended.endsWith("\r") ? unended.slice(0, -1) : unended;
    this.#blankLines = /^[ \t]*$/.test(text) ? this.#blankLines + 1 : 0;
    if (this.#blankLines > 0 && this.#blankLines <= BLANK_LINES_MAX) return "blank";
    if (!isEnded(saved) && (kindOfLine(text) !== "end" || !text.slice(-SEAL_CHARS).startsWith(DIGEST_PREFIX)))
      return "cut";
    const isAsWritten = saved[0] === OPEN_OBJECT && whole.endsWith("}\n");
    return { text, bytes: isAsWritten ? saved : encoder.encode(`${text}\n`) };
  }
}

/** The digest of one segment. */
export class SegmentDigest {
  readonly #lines: Uint8Array[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** Adds a line with its newline. The caller must not change the bytes afterwards. */
  add(line: Uint8Array): void {
    this.#lines.push(line);
    this.#bytes += line.byteLength;
  }

  /** Returns the digest of all lines, and of the part of the `end` line before its own digest. */
  seal(end: string): Promise<string> {
    const length = end.lastIndexOf(DIGEST_PREFIX);
    this.add(encoder.encode(length === -1 ? end : end.slice(0, length)));
    const all = new Uint8Array(this.#bytes);
    let at = 0;
    for (const line of this.#lines) {
      all.set(line, at);
      at += line.byteLength;
    }
    return sha256Of(all);
  }
}

/** Returns the bytes of a segment: its lines, and an `end` line with these fields and the digest. */
export async function sealedSegment(lines: readonly string[], end: object): Promise<Uint8Array> {
  const covered = encoder.encode(`${lines.join("\n")}\n${JSON.stringify(end).slice(0, -1)}`);
  const seal = encoder.encode(`${DIGEST_PREFIX}${await sha256Of(covered)}"}\n`);
  const segment = new Uint8Array(covered.byteLength + seal.byteLength);
  segment.set(covered);
  segment.set(seal, covered.byteLength);
  return segment;
}

async function sha256Of(bytes: Uint8Array): Promise<string> {
  const hash = await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>);
  return Array.from(new Uint8Array(hash), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
