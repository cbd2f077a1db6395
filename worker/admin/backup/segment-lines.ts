// Pure. Recognises the lines of an export file (format.ts) and computes the digest over them. The schemas are in
// another file, so that the console can check a file without loading zod.

export const FORMAT_VERSION = 1;

/**
 * The longest line. It has room for a value of 1 MiB in base64, with the longest key and metadata and every character
 * escaped.
 */
export const LINE_BYTES_MAX = 1_500_000;

const HEADER_START = '{"halo":"export"';
const CHECK_START = '{"type":"check"';
const END_START = '{"type":"end"';
const DIGEST_PREFIX = ',"sha256":"';

export type LineKind = "header" | "check" | "end" | "content";

/**
 * Returns the kind of a line, by its first characters. The rest of the line is parsed only after its digest is
 * confirmed.
 */
export function kindOfLine(text: string): LineKind {
  if (text.startsWith(HEADER_START)) return "header";
  if (text.startsWith(CHECK_START)) return "check";
  return text.startsWith(END_START) ? "end" : "content";
}

const encoder = new TextEncoder();

/** The running digest of a segment. */
export class SegmentDigest {
  #before = "";
  #pending: Uint8Array<ArrayBuffer>[] = [];
  #bytes = 0;

  /** Bytes of the lines since the last digest. */
  get bytes(): number {
    return this.#bytes;
  }

  add(line: Uint8Array): void {
    this.#pending.push(new Uint8Array(line));
    this.#bytes += line.byteLength;
  }

  /** Returns the digest of everything so far, including the part of `line` before its own digest. */
  async seal(line: string): Promise<string> {
    const end = line.lastIndexOf(DIGEST_PREFIX);
    const own = encoder.encode(end === -1 ? line : line.slice(0, end));
    const all = new Blob([encoder.encode(this.#before), ...this.#pending, own]);
    this.#pending = [];
    this.#bytes = 0;
    const hash = await crypto.subtle.digest("SHA-256", await all.arrayBuffer());
    this.#before = Array.from(new Uint8Array(hash), (byte) => byte.toString(16).padStart(2, "0")).join("");
    return this.#before;
  }
}

/** Writes a line that ends in the digest of its segment so far. */
export async function sealed(segment: SegmentDigest, fields: object): Promise<string> {
  const text = JSON.stringify(fields).slice(0, -1);
  return `${text}${DIGEST_PREFIX}${await segment.seal(text)}"}`;
}
