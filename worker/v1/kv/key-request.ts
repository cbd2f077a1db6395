// Reads the parts that requests on one key share: the key, conditions and a lifetime. The parsers of single headers are
// in ../../http/. A malformed header throws a `ProblemError`.

import { defined } from "../../../client/wire/given.ts";
import {
  parseIfMatch,
  parseIfNoneMatch,
  parseUnmodifiedSince,
  type ReadConditions,
} from "../../../common/http/conditional.ts";
import { type Consistency, parseConsistency } from "../../../common/http/consistency.ts";
import { parseHttpDateMs } from "../../../common/http/http-date.ts";
import { type Parsed, parsed } from "../../../common/http/problem.ts";
import type { Conditions } from "../../../common/keys/conditions.ts";
import { systemKey } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { slotOf } from "../../../routing/slots.ts";
import { parseExpectedValue, parseSourceVersion } from "../../http/extended-conditions.ts";
import { keyOf } from "../../http/key.ts";
import { type KeyTarget, targetIn } from "../../http/key-target.ts";
import { parseExactLifetime, parseLifetime } from "../../http/lifetime.ts";
import { parseNamespace } from "../../http/namespace.ts";
import type { KvDeps } from "../../router/context.ts";
import { orThrow } from "../../router/replies.ts";
import type { HeaderName } from "../../router/route-headers.ts";

/** Reads the key from the URL. A query is refused, except on routes that have one. */
export function readTarget(request: Request, query?: "with a query"): Parsed<KeyTarget> {
  const namespace = parseNamespace(request.headers.get("Halo-Namespace"));
  if (!namespace.ok) return namespace;
  const { url } = request;
  const end = query === undefined ? -1 : url.indexOf("?");
  const key = keyOf(end === -1 ? url : url.slice(0, end));
  return key.ok ? parsed(targetIn(namespace.value, key.value)) : key;
}

/** Reads the name of a lock or a rate limit. Names follow the rules of keys. */
export function readSystemTarget({ url, headers }: Request, kind: "lock" | "limit"): KeyTarget {
  const stored = systemKey(kind, orThrow(parseNamespace(headers.get("Halo-Namespace"))), orThrow(keyOf(url)));
  return { slot: slotOf(stored), key: stored };
}

/** Parses a header if it is present. An empty header counts as absent, because workerd does not tell the two apart. */
export function readHeader<T>(headers: Headers, name: HeaderName, parse: (text: string) => Parsed<T>): T | undefined {
  const text = headers.get(name);
  return text === null ? undefined : orThrow(parse(text));
}

/** Reads the request's consistency level, which defaults to the deployment's. */
export function readConsistency({ settings }: KvDeps, headers: Headers): Consistency {
  return readHeader(headers, "Halo-Consistency", parseConsistency) ?? settings.HALO_DEFAULT_CONSISTENCY;
}

/** Reads the conditions of a read. An invalid date is ignored, as RFC 9110 asks in sections 13.1.3 and 13.1.4. */
export function readReadConditions(headers: Headers): ReadConditions {
  const ifMatch = readHeader(headers, "If-Match", parseIfMatch);
  const ifNoneMatch = readHeader(headers, "If-None-Match", parseIfNoneMatch);
  const date = (name: HeaderName) => parseHttpDateMs(headers.get(name) ?? "", Date.now());
  return {
    ifMatch,
    ifNoneMatch,
    // RFC 9110, section 13.2.2: entity tags override a date.
    ifUnmodifiedSinceMs: ifMatch === undefined ? date("If-Unmodified-Since") : undefined,
    ifModifiedSinceMs: ifNoneMatch === undefined ? date("If-Modified-Since") : undefined,
  };
}

/** Reads the conditions of a write. */
export function readConditions(headers: Headers): Conditions {
  const ifMatch = readHeader(headers, "If-Match", parseIfMatch);
  const parseDate = (text: string) => parseUnmodifiedSince(text, Date.now());
  return defined({
    ifMatch,
    ifNoneMatch: readHeader(headers, "If-None-Match", parseIfNoneMatch),
    ifUnmodifiedSinceMs: ifMatch === undefined ? readHeader(headers, "If-Unmodified-Since", parseDate) : undefined,
    ifValue: readHeader(headers, "Halo-If-Value", parseExpectedValue),
    sourceVersion: readHeader(headers, "Halo-Source-Version", parseSourceVersion),
  });
}

export function readLifetime(headers: Headers): Lifetime {
  const given = {
    cacheControl: headers.get("Cache-Control"),
    expires: headers.get("Expires"),
    slidingTtl: headers.get("Halo-Sliding-TTL"),
  };
  const rounded = orThrow(parseLifetime(given, Date.now()));
  const exact = headers.get("Halo-Lifetime");
  return exact === null ? rounded : orThrow(parseExactLifetime(exact));
}
