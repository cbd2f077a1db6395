// Pure. Finds the nonce of a Content Security Policy in a body. It is valid for one reply, so such a body is not stored.

import type { Fields } from "./fields.ts";

/**
 * Whether the whole body may contain the nonce. An encoded body cannot be searched, and so counts as containing it.
 * Templates escape the punctuation of Base64 in several ways, so only the letters and digits between it are compared.
 */
export function mayContainNonce(fields: Fields, body: Uint8Array, nonce: string): boolean {
  return fields.has("content-encoding") || (nonce.match(/[a-z\d]+/gi) ?? []).every((run) => containsAscii(body, run));
}

/** Compares bytes, because decoding a large body would need memory that no budget has granted. */
function containsAscii(body: Uint8Array, text: string): boolean {
  const codes = Array.from(text, (char) => char.charCodeAt(0));
  const [first = 0] = codes;
  for (let at = body.indexOf(first); at >= 0; at = body.indexOf(first, at + 1))
    if (codes.every((code, offset) => body[at + offset] === code)) return true;
  return false;
}
