// Pure. Finds a `Halo-*` request header that no route knows. It may be a misspelt namespace, or a condition of a later
// release, so ignoring it could change the wrong key.

import { type Problem, problem } from "../../common/http/problem.ts";
import { HEADERS } from "./route-headers.ts";

/**
 * The known headers of all routes and replies. A caller may thus send the same headers to every route, or forward those
 * of a reply.
 */
const KNOWN: ReadonlySet<string> = new Set(Object.keys(HEADERS).map((name) => name.toLowerCase()));
const SHOWN_CHARS_MAX = 40;

/** Returns undefined if all `Halo-*` headers are known. */
export function unknownHeaderIn(headers: Headers): Problem | undefined {
  let unknown: string | undefined;
  // Every request pays for this loop, and in workerd `forEach` takes half the time of an iterator.
  headers.forEach((_, name) => {
    if (name.startsWith("halo-") && !KNOWN.has(name)) unknown ??= name;
  });
  if (unknown === undefined) return undefined;
  const shown = unknown.slice(0, SHOWN_CHARS_MAX);
  return problem("unknown-header", `unknown header "${shown}"; expected one of the Halo-* headers in /openapi.json`);
}
