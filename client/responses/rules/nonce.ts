// Pure. The nonces of a Content Security Policy. Each is valid for one reply, so a body that contains one is not stored.

import { type Fields, isHtml } from "./fields.ts";

const POLICIES = ["content-security-policy", "content-security-policy-report-only"];
const NONCE_SOURCE = /'nonce-([^'\s]+)'/gi;

/** Returns the nonces that the response's own policies name. */
export function noncesIn(fields: Fields): readonly string[] {
  const policies = POLICIES.map((name) => fields.get(name) ?? "").join();
  return Array.from(policies.matchAll(NONCE_SOURCE), ([, nonce = ""]) => nonce);
}

/**
 * Whether the whole body may contain a nonce of its own policies, or the nonce `given` to this request. An encoded body cannot
 * be searched. It counts as containing `given`, and if it is HTML, also the others.
 */
export function mayContainNonce(fields: Fields, body: Uint8Array, given: string | undefined): boolean {
  const own = noncesIn(fields);
  if (fields.has("content-encoding")) return Boolean(given) || (own.length > 0 && isHtml(fields));
  // Templates escape the punctuation of Base64 in several ways, so only the letters and digits between it are compared.
  const isInBody = (nonce: string) => (nonce.match(/[a-z\d]+/gi) ?? []).every((run) => containsAscii(body, run));
  return [...new Set(given ? [given, ...own] : own)].some(isInBody);
}

/** Returns the policies of a 304 that must differ from `newer`, so that the stored response keeps its nonces. */
export function withStoredNonces(stored: Fields, newer: Fields): [string, string][] {
  return POLICIES.flatMap((name): [string, string][] => {
    const [old = "", update = ""] = [stored.get(name), newer.get(name)];
    const sources = old.match(NONCE_SOURCE);
    if (sources === null) return [];
    const fits = update.match(NONCE_SOURCE)?.length === sources.length;
    return [[name, fits ? update.replace(NONCE_SOURCE, () => sources.shift() ?? "") : old]];
  });
}

/** Compares bytes, because decoding a large body would need memory that no budget has granted. */
function containsAscii(body: Uint8Array, text: string): boolean {
  const codes = Array.from(text, (char) => char.charCodeAt(0));
  const [first = 0] = codes;
  for (let at = body.indexOf(first); at >= 0; at = body.indexOf(first, at + 1))
    if (codes.every((code, offset) => body[at + offset] === code)) return true;
  return false;
}
