// Reads the parts that requests on one key share: the key, the conditions of a change, and the idempotency key. The
// parsers of single headers are in ../http/.

import {
  parseIfMatch,
  parseIfNoneMatch,
  parseUnmodifiedSince,
  type ReadConditions,
} from "../../../common/http/conditional.ts";
import { parseHttpDateMs } from "../../../common/http/http-date.ts";
import { type Parsed, parsed } from "../../../common/http/problem.ts";
import type { Conditions } from "../../../common/keys/conditions.ts";
import { systemKey } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { slotOf } from "../../../routing/slots.ts";
import { parseExpectedValue, parseSourceVersion } from "../../http/extended-conditions.ts";
import { keyOf } from "../../http/key.ts";
import { type KeyTarget, targetIn } from "../../http/key-target.ts";
import { parseLifetime } from "../../http/lifetime.ts";
import { parseNamespace } from "../../http/namespace.ts";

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
export function readSystemTarget(request: Request, kind: "lock" | "limit"): Parsed<KeyTarget> {
  const namespace = parseNamespace(request.headers.get("Halo-Namespace"));
  if (!namespace.ok) return namespace;
  const name = keyOf(request.url);
  if (!name.ok) return name;
  const stored = systemKey(kind, namespace.value, name.value);
  return parsed({ slot: slotOf(stored), key: stored });
}

/** Reads If-Match and If-None-Match. An empty header counts as absent, because workerd does not tell the two apart. */
function readVersionConditions(headers: Headers): Parsed<Conditions> {
  const [ifMatch, ifNoneMatch] = [headers.get("If-Match"), headers.get("If-None-Match")];
  const match = ifMatch === null ? parsed(undefined) : parseIfMatch(ifMatch);
  if (!match.ok) return match;
  const noneMatch = ifNoneMatch === null ? parsed(undefined) : parseIfNoneMatch(ifNoneMatch);
  if (!noneMatch.ok) return noneMatch;
  return parsed({
    ...(match.value === undefined ? {} : { ifMatch: match.value }),
    ...(noneMatch.value === undefined ? {} : { ifNoneMatch: noneMatch.value }),
  });
}

/** Reads the conditions of a read. An invalid date is ignored, as RFC 9110 asks in sections 13.1.3 and 13.1.4. */
export function readReadConditions(headers: Headers): Parsed<ReadConditions> {
  const versions = readVersionConditions(headers);
  if (!versions.ok) return versions;
  const { ifMatch, ifNoneMatch } = versions.value;
  // RFC 9110, section 13.2.2: a date is ignored beside entity tags.
  const unmodifiedSince = ifMatch === undefined ? headers.get("If-Unmodified-Since") : null;
  const modifiedSince = ifNoneMatch === undefined ? headers.get("If-Modified-Since") : null;
  return parsed({
    ...versions.value,
    ifUnmodifiedSinceMs: unmodifiedSince === null ? undefined : parseHttpDateMs(unmodifiedSince, Date.now()),
    ifModifiedSinceMs: modifiedSince === null ? undefined : parseHttpDateMs(modifiedSince, Date.now()),
  });
}

/** Reads all conditions of a change. */
export function readConditions(headers: Headers): Parsed<Conditions> {
  const versions = readVersionConditions(headers);
  if (!versions.ok) return versions;
  const since = versions.value.ifMatch === undefined ? headers.get("If-Unmodified-Since") : null;
  const [value, source] = [headers.get("Halo-If-Value"), headers.get("Halo-Source-Version")];
  const ifUnmodifiedSinceMs = since === null ? parsed(undefined) : parseUnmodifiedSince(since, Date.now());
  if (!ifUnmodifiedSinceMs.ok) return ifUnmodifiedSinceMs;
  const ifValue = value === null ? parsed(undefined) : parseExpectedValue(value);
  if (!ifValue.ok) return ifValue;
  const sourceVersion = source === null ? parsed(undefined) : parseSourceVersion(source);
  if (!sourceVersion.ok) return sourceVersion;
  return parsed({
    ...versions.value,
    ...(ifUnmodifiedSinceMs.value === undefined ? {} : { ifUnmodifiedSinceMs: ifUnmodifiedSinceMs.value }),
    ...(ifValue.value === undefined ? {} : { ifValue: ifValue.value }),
    ...(sourceVersion.value === undefined ? {} : { sourceVersion: sourceVersion.value }),
  });
}

export function readLifetime(headers: Headers): Parsed<Lifetime> {
  const given = {
    cacheControl: headers.get("Cache-Control"),
    expires: headers.get("Expires"),
    slidingTtl: headers.get("Halo-Sliding-TTL"),
  };
  return parseLifetime(given, Date.now());
}
