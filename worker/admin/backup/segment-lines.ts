// Pure. Recognises the lines of an export file (format.ts) and computes the digest over them. The schemas are in
// another file, so that the CLI can check a file without loading zod.

/** Version 2 has the field `evictable`. A file may have segments of both versions, if its export was resumed. */
export const FORMAT_VERSION = 2;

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
