// Pure. Decides which fields of a request reach the origin if the response may be stored, and which variant that is.
//
// Invariant: every such field is part of the variant's name, unless the policy trusts it. So a caller can only change
// what callers with the same request get, even if the origin forgets a Vary.

import type { ResponsePolicy } from "../../client/response-policy.ts";
import { type Fields, HOP_BY_HOP, namesIn } from "./fields.ts";

/** Fields that the cache answers or sets itself. */
const OF_THE_CACHE =
  /^(?:accept-encoding|cache-control|content-length|expect|host|if-(?:modified-since|none-match|range)|pragma|range)$/;

/** Fields that describe the caller or its route. They differ so often that no two callers would share a variant. */
const OF_THE_CALLER = new RegExp(
  `^(?:${[
    "user-agent|referer|sec-.*|dnt|priority|purpose|upgrade-insecure-requests",
    "forwarded|x-forwarded-.*|x-real-ip|true-client-ip|cdn-loop|cf-(?!access-).*",
    "traceparent|tracestate|baggage|sentry-trace|x-request-id|x-amzn-trace-id",
  ].join("|")})$`,
);

/** Returns the fields that the origin gets if its response may be stored. */
export function sharedFields(fields: Fields, policy: ResponsePolicy): Fields {
  const shared = new Map<string, string>();
  for (const [name, value] of fields) {
    if (OF_THE_CACHE.test(name) || HOP_BY_HOP.includes(name) || isIn(policy.ignoreHeaders, name)) continue;
    if (!OF_THE_CALLER.test(name) || isNamed(policy, name)) shared.set(name, value);
  }
  return shared;
}

/** Returns why the cache must leave a GET or HEAD to the origin, or undefined. */
export function bypassReason(fields: Fields, policy: ResponsePolicy): string | undefined {
  if (fields.has("cookie") && !isNamed(policy, "cookie") && !isIn(policy.ignoreHeaders, "cookie")) return "cookie";
  // Only the origin evaluates these conditions (RFC 9111 section 4.3.2).
  if (fields.has("if-match") || fields.has("if-unmodified-since")) return "condition";
  if (isWebSocket(fields)) return "upgrade";
  // The origin must not get a field that Connection names. Yet a middleware may have used it, so no key may lack it.
  const isHiding = namesIn(fields.get("connection")).some((name) => fields.has(name) && !HOP_BY_HOP.includes(name));
  return isHiding ? "connection" : undefined;
}

export function isWebSocket(fields: Fields): boolean {
  return fields.get("upgrade")?.toLowerCase() === "websocket";
}

/** Whether a response needs the origin's explicit leave to be stored (RFC 9111 section 3.5). */
export function hasCredentials(shared: Fields, policy: ResponsePolicy): boolean {
  return shared.has("authorization") || (shared.has("cookie") && isIn(policy.trustHeaders, "cookie"));
}

/**
 * Returns a text that two requests share only if they may share a response (RFC 9111 section 4.1). `fields`: sorted by
 * name. `policy`: undefined if `vary` alone decides.
 */
export function variantText(fields: Fields, vary: readonly string[], policy: ResponsePolicy | undefined): string {
  let text = "";
  for (const [name, value] of fields) {
    if (vary.includes(name) || (policy !== undefined && !isIn(policy.trustHeaders, name))) text += `${name}:${value}\n`;
  }
  return text;
}

function isNamed({ keyHeaders, trustHeaders }: ResponsePolicy, name: string): boolean {
  return isIn(keyHeaders, name) || isIn(trustHeaders, name);
}

function isIn(names: readonly string[] | undefined, name: string): boolean {
  return names?.some((listed) => listed.toLowerCase() === name) === true;
}
