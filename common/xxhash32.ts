// Pure. XXH32, as in xxHash's specification (doc/xxhash_spec.md). Slots and stored checksums depend on it, so its
// results must never change. A test compares them with those of `js-xxhash`.
//
// Every stored byte is hashed several times on each replica. The libraries in plain JavaScript do not use `Math.imul`,
// and the one in the test takes about 1.6 times as long in workerd. Those in WebAssembly start asynchronously, and copy
// their input into a memory that never shrinks.

/** Every runtime has this class, but the types of pure code lack it. */
declare const TextEncoder: new () => { encode(text: string): Uint8Array };

const PRIME_1 = 0x9e3779b1 | 0;
const PRIME_2 = 0x85ebca77 | 0;
const PRIME_3 = 0xc2b2ae3d | 0;
const PRIME_4 = 0x27d4eb2f;
const PRIME_5 = 0x165667b1;

/** A stripe has one word for each of the four accumulators. */
const STRIPE_BYTES = 16;
/** From this length on, reading through a DataView saves more time than creating it takes. */
const VIEW_BYTES_MIN = 256;

const encoder = /* @__PURE__ */ new TextEncoder();

/** Returns an unsigned 32-bit number. A text is hashed as UTF-8. Only the low 32 bits of `seed` count. */
export function xxHash32(input: Uint8Array | string, seed = 0): number {
  const bytes = typeof input === "string" ? encoder.encode(input) : input;
  const { length } = bytes;
  let at = length - (length % STRIPE_BYTES);
  let hash = ((at === 0 ? (seed | 0) + PRIME_5 : hashStripes(bytes, at, seed | 0)) + length) | 0;
  for (; at + 4 <= length; at += 4)
    hash = Math.imul(rotateLeft(hash + Math.imul(wordAt(bytes, at), PRIME_3), 17), PRIME_4);
  for (; at < length; at++) hash = Math.imul(rotateLeft(hash + Math.imul(bytes[at] as number, PRIME_5), 11), PRIME_1);
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2);
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** Hashes the bytes before `end`, which is a multiple of STRIPE_BYTES. */
function hashStripes(bytes: Uint8Array, end: number, seed: number): number {
  const view = end < VIEW_BYTES_MIN ? undefined : new DataView(bytes.buffer, bytes.byteOffset, end);
  let first = (seed + PRIME_1 + PRIME_2) | 0;
  let second = (seed + PRIME_2) | 0;
  let third = seed;
  let fourth = (seed - PRIME_1) | 0;
  for (let at = 0; at < end; at += STRIPE_BYTES) {
    first = round(first, view ? view.getInt32(at, true) : wordAt(bytes, at));
    second = round(second, view ? view.getInt32(at + 4, true) : wordAt(bytes, at + 4));
    third = round(third, view ? view.getInt32(at + 8, true) : wordAt(bytes, at + 8));
    fourth = round(fourth, view ? view.getInt32(at + 12, true) : wordAt(bytes, at + 12));
  }
  return (rotateLeft(first, 1) + rotateLeft(second, 7) + rotateLeft(third, 12) + rotateLeft(fourth, 18)) | 0;
}

function round(accumulator: number, word: number): number {
  return Math.imul(rotateLeft(accumulator + Math.imul(word, PRIME_2), 13), PRIME_1);
}

function rotateLeft(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}

/** Reads four bytes in little-endian order. */
function wordAt(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] as number) |
    ((bytes[at + 1] as number) << 8) |
    ((bytes[at + 2] as number) << 16) |
    ((bytes[at + 3] as number) << 24)
  );
}
