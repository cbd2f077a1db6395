// Maps any string to a key that Halo accepts. Halo's keys are well-formed text of 1 to 1,024 bytes
// (worker/http/key.ts). A string that fits is its own key. Any other becomes
//
//   head … SHA-256 of the whole string
//
// The head is a prefix of the string, so scans and purges by prefix still find the key.

import { utf8 } from "../wire/codec.ts";

const KEY_BYTES_MAX = 1_024;
/** The maximum length of a head in UTF-16 units. Even at three bytes for each unit, the key has space for the hash. */
const HEAD_CHARS_MAX = 300;

const HASHED = /…[0-9a-f]{64}$/;
const INVALID = /^$|\p{Surrogate}/u;
/** Matches the first character that a head must not contain, and everything after it. */
const AFTER_HEAD = /(…|\p{Surrogate}).*/su;

export function isHashed(key: string): boolean {
  return HASHED.test(key);
}

/** Returns the key under which `name` is stored. Different names get different keys. */
export async function keyOf(name: string): Promise<string> {
  const fits = !INVALID.test(name) && !isHashed(name) && utf8(name).length <= KEY_BYTES_MAX;
  return fits ? name : await hashedKey(`${headOf(name)}…`, name);
}

/** Returns the head of `name`: the prefix that its key shares with the keys of all names that begin with `name`. */
export function headOf(name: string): string {
  return name.slice(0, HEAD_CHARS_MAX).replace(AFTER_HEAD, "");
}

/**
 * Returns the prefix followed by the SHA-256 of the name. A list of such keys does not reveal names that are secret,
 * such as session ids.
 */
export async function hashedKey(prefix: string, name: string): Promise<string> {
  // Hashes the name as JSON, which escapes lone surrogates. UTF-8 would replace them all by U+FFFD, and different names
  // would collide.
  const digest = await crypto.subtle.digest("SHA-256", utf8(JSON.stringify(name)));
  return prefix + Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
