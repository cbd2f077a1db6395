// Pure. Finds a `Halo-*` request header that no route knows. It may be a misspelt namespace, or a condition of a later
// release, so ignoring it could change the wrong key.

import { type Problem, problem } from "../../common/http/problem.ts";
import { HEADERS } from "./route-headers.ts";

/** Includes the headers of other routes and of replies, so that a caller can send one set of headers, or pass on a reply's. */
const KNOWN: ReadonlySet<string> = new Set(Object.keys(HEADERS).map((name) => name.toLowerCase()));
const SHOWN_CHARS_MAX = 40;

/** `names`: a request's headers, in lower case. Undefined: all `Halo-*` headers among them are known. */
export function unknownHeaderIn(names: Iterable<string>): Problem | undefined {
  for (const name of names) {
    if (!name.startsWith("halo-") || KNOWN.has(name)) continue;
    const shown = name.slice(0, SHOWN_CHARS_MAX);
    return problem("unknown-header", `unknown header "${shown}"; expected one of the Halo-* headers in /openapi.json`);
  }
  return undefined;
}
