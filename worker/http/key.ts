// Pure. The key of a request: the rest of the raw path after `/v1/kv/` or a similar prefix, with its slashes,
// percent-decoded. It is read from the raw URL, because a URL parser would correct mistakes that must be refused: a
// stray "%", or bytes that are not UTF-8.

import { type Parsed, parsed, refused } from "../../common/http/problem.ts";
import { decodeKey } from "../../common/keys/key-path.ts";
import { utf8Length } from "../../common/keys/utf8-length.ts";

/**
 * The longest key: enough for a URL, and too little for a value. Every version and every log record of an entry
 * contains its key.
 */
export const KEY_BYTES_MAX = 1_024;

/** Matches visible ASCII. A URL must percent-encode every other character (RFC 3986 section 2). */
const URL_TEXT = /^[\x21-\x7e]*$/;

/** Matches a URL up to its key: `/v1/kv/`, another route of that form, or `/admin/v1/keys/`. */
const BEFORE_KEY = /^\w+:\/\/[^/]*(?:\/v1\/\w+|\/admin\/v1\/keys)\//;

/** Matches a parameter with which other caches take a lifetime, such as `ttl`, KV's `expiration_ttl` or Redis's `EX`. */
const LIFETIME_PARAMETER = /[?&](?:(?:cache[_-]?)?ttl|expir|(?:s-)?max[_-]?age|lifetime|[ep]x(?:at)?=)/i;

/** Matches the routes whose lifetime is in `Cache-Control`. That of a lock is not. */
const TAKES_CACHE_CONTROL = /^\w+:\/\/[^/]*\/v1\/(?:kv|touch|append|counters)\//;

/** Returns the key in `url`, the absolute URL of the request. Clients must percent-encode `?` and `#` in keys. */
export function keyOf(url: string): Parsed<string> {
  const raw = url.slice(BEFORE_KEY.exec(url)?.[0].length ?? url.length);
  if (raw === "") return refused("malformed-key", "the key is empty; expected it at the end of the path");
  if (raw.includes("?")) return refused("unexpected-query", `unexpected query; ${adviceFor(url)}`);
  if (!URL_TEXT.test(raw))
    return refused("malformed-key", "the path has characters that must be percent-encoded as UTF-8");
  const key = decodeKey(raw);
  if (key === undefined)
    return refused("malformed-key", "the percent-encoding is not valid UTF-8; expected %XX of UTF-8 bytes");
  return checkKey(key);
}

function adviceFor(url: string): string {
  const escaping = `write "?" in a key as %3F`;
  if (!TAKES_CACHE_CONTROL.test(url) || !LIFETIME_PARAMETER.test(url.slice(url.indexOf("?")))) return escaping;
  return `to give a value a lifetime, write it with the header "Cache-Control: max-age=<seconds>"; otherwise, ${escaping}`;
}

/** Checks the rules for every key in a request, whether the key is in the path or in the body. */
export function checkKey(key: string): Parsed<string> {
  if (key === "") return refused("malformed-key", `the key is empty; expected 1 to ${KEY_BYTES_MAX} bytes of UTF-8`);
  if (!key.isWellFormed()) return refused("malformed-key", "the key is not well-formed Unicode text");
  const bytes = utf8Length(key);
  if (bytes > KEY_BYTES_MAX) {
    return refused("key-too-long", `the key has ${bytes} bytes; expected at most ${KEY_BYTES_MAX} bytes of UTF-8`);
  }
  return parsed(key);
}
