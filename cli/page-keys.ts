// The hint of `halo-cache purge` for a key or a prefix that names a cached page, but does not match the page's key.

import { keyOf } from "../client/responses/record.ts";
import { RESPONSE_PREFIX } from "../common/http/response-keys.ts";
import { PROXY_NAMESPACE } from "../common/keys/keyspace.ts";
import type { Session } from "./session.ts";

/** Matches what Halo appends to a URL in a key: the digest of a long URL, a UUID, or the suffix of a slow body's flag. */
const GENERATED_PART = /#[0-9a-f]{64}| [0-9a-f]{8}-[0-9a-f]{4}-| streaming$/;

/**
 * Prints the options that purge the pages which the user has named. The purge itself takes its arguments literally,
 * because the key of an ordinary value may be a URL.
 */
export async function notePageKeys({ out }: Session, keys: readonly string[], prefixes: readonly string[]) {
  const advised = (await Promise.all([...keys.map(keyAdvice), ...prefixes.map(prefixAdvice)])).flat();
  if (advised.length === 0) return;
  out.note("A cached page has another key than the URL that you gave. To purge pages, repeat the command with:");
  out.note(`  ${advised.join(" ")}`);
  out.note(`For pages of the proxy, use the origin's URL, and pass --namespace ${PROXY_NAMESPACE}.`);
}

async function keyAdvice(given: string): Promise<string[]> {
  const key = await pageKeyOf(given);
  return key === undefined || key === given ? [] : [`--key ${quoted(key)}`];
}

async function prefixAdvice(given: string): Promise<string[]> {
  // Also tries a longer URL, because a prefix such as `/.` changes if it is parsed as a whole URL.
  const [key, longer] = await Promise.all([pageKeyOf(given), pageKeyOf(`${given}x`)]);
  if (key === undefined || [key, longer].some((one) => one?.startsWith(given.trimEnd()))) return [];
  // The key of a long URL ends with a digest. The prefix omits it, because it would match no other URL.
  // It also omits final stars, which a purge refuses.
  return [`--prefix ${quoted(key.replace(/#.*/, "").replace(/\*+$/, ""))}`];
}

/** Returns the key of the cached page if the text is a URL, with or without the prefix of such keys. */
async function pageKeyOf(text: string): Promise<string | undefined> {
  const hasPrefix = text.startsWith(RESPONSE_PREFIX);
  if (hasPrefix && GENERATED_PART.test(text)) return undefined;
  const url = hasPrefix ? text.slice(RESPONSE_PREFIX.length) : text;
  return /^https?:\/\//i.test(url) && URL.canParse(url) ? await keyOf(new URL(url).href) : undefined;
}

/** Quotes a word for a POSIX shell. */
function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
