// Pure. Finds the nonce of a Content Security Policy in a body. It is valid for one reply, so such a body is not stored.

import type { Fields } from "./fields.ts";

/** Whether the whole body may contain the nonce. An encoded body cannot be searched, and so counts as containing it. */
export function mayContainNonce(fields: Fields, body: Uint8Array, nonce: string): boolean {
  if (fields.has("content-encoding")) return true;
  // Compares bytes, because decoding a large body would need memory that no budget has granted.
  const bytes = new TextEncoder().encode(nonce);
  const [first = 0] = bytes;
  for (let at = body.indexOf(first); at >= 0; at = body.indexOf(first, at + 1))
    if (bytes.every((byte, offset) => body[at + offset] === byte)) return true;
  return false;
}
