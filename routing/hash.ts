// Pure. The hash function of the routing layer: XXH32 of the UTF-8 bytes. It spreads short keys evenly over 32 bits. It
// is fast in plain JavaScript, because it needs no 64-bit arithmetic. It has published test vectors, so clients in
// other languages can compute the same slot. It is not cryptographic: clients can choose keys for a certain slot, which
// hash tags allow anyway.

import { xxHash32 } from "../common/xxhash32.ts";

/**
 * Returns an unsigned 32-bit number. Unpaired surrogates count as U+FFFD, as in every UTF-8 encoder of the web
 * platform.
 */
export type HashFunction = (text: string) => number;

export const hash32: HashFunction = (text) => xxHash32(asciiBytes(text) ?? text);

/** The same hash for bytes. `seed`: a number that also determines the hash. */
export function hashBytes(bytes: Uint8Array, seed = 0): number {
  return xxHash32(bytes, seed);
}

/**
 * Size of the buffer for short ASCII texts. It is longer than nearly every key, and small enough for the processor's
 * cache.
 */
const SCRATCH_BYTES = 256;
const scratch = new Uint8Array(SCRATCH_BYTES);

/**
 * The bytes of a short ASCII text, valid until the next call. Several times faster than a text encoder. Undefined for
 * other texts.
 */
function asciiBytes(text: string): Uint8Array | undefined {
  const { length } = text;
  if (length > SCRATCH_BYTES) return undefined;
  for (let at = 0; at < length; at++) {
    const unit = text.charCodeAt(at);
    if (unit > 0x7f) return undefined;
    scratch[at] = unit;
  }
  return scratch.subarray(0, length);
}
