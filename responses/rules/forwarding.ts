// Pure. Decides which fields of a request reach the origin if the response may be stored, and which variant that is.
//
// Invariant: every such field is part of the variant's name, unless the policy trusts it. So a caller can only change
// what callers with the same request get, even if the origin forgets a Vary.

import type { ResponsePolicy } from "../../client/response-policy.ts";
import { type Fields, HOP_BY_HOP, namesIn } from "./fields.ts";

/** Fields that the cache answers or sets itself. */
const OF_THE_CACHE =
  /^(?:accept-encoding|cache-control|content-length|expect|host|if-(?:modified-since|none-match|range)|pragma|range)$/;

// The following lists name each field, and no open prefix such as `X-Forwarded-*`, `CF-*` or `Sec-*`. Gateways name the
// user in headers like X-Forwarded-User, CF-Access-Client-Id and Sec-Username, so an unknown field must be in the key.

/** Fields that describe the browser and the page that it comes from. */
const OF_THE_BROWSER = anyOf([
  "user-agent|referer|dnt|priority|purpose|upgrade-insecure-requests",
  "sec-(?:ch-.*|fetch-.*|gpc|purpose|speculation-tags|browsing-topics)",
]);

/** Fields that describe the route of one request: addresses, and the ids of traces and requests. */
const OF_THE_ROUTE = anyOf([
  "x-forwarded-for|x-original-forwarded-for|x-real-ip|(?:true|fly|fastly|x|x-cluster)-client-ip|do-connecting-ip|cdn-loop",
  "traceparent|tracestate|baggage|sentry-trace|uber-trace-id|grpc-trace-bin|newrelic|elastic-apm-traceparent|sw8",
  "b3|x-b3-(?:traceid|spanid|parentspanid|sampled|flags)|x-ot-span-context|ot-tracer-(?:traceid|spanid|sampled)",
  "(?:x-)?(?:request|correlation)-id|request-context|x-(?:request|queue)-start|x-trace-id|x-dynatrace|x-instana-[tsl]",
  "x-datadog-(?:trace-id|parent-id|sampling-priority|origin|tags)|x-cloud-trace-context|x-appengine-request-log-id",
  "x-amzn-trace-id|x-amzn-requestid|x-amz-cf-id|cloudfront-viewer-address|fly-(?:request-id|traceparent|tracestate)",
  "x-azure-(?:ref|clientip|socketip|requestchain)|x-arr-log-id|x-appgw-trace-id|x-ms-(?:client-)?request-id",
  "x-vercel-(?:id|forwarded-for|proxied-for)|x-nf-(?:request-id|client-connection-ip)|rndr-id|x-railway-request-id",
  "x-envoy-(?:external-address|attempt-count|expected-rq-timeout-ms)|x-varnish|x-timer|fastly-ff|x-kong-request-id",
  "cf-(?:ray|request-id|visitor|connecting-(?:ip|ipv6|o2o)|pseudo-ipv4|ew-via|worker|timezone|bot-score|ja3-hash|ja4)",
  "cf-(?:ip(?:country|city|continent|latitude|longitude)|region|region-code|metro-code|postal-code)",
]);

/** The parameters of Forwarded that hold addresses (RFC 7239 section 5). */
const FORWARDED_ADDRESSES = /(?<=^|[;,])\s*(?:for|by)=(?:"[^"]*"|[^;,]*);?/gi;

/** Returns the fields that the origin gets if its response may be stored. */
export function sharedFields(fields: Fields, policy: ResponsePolicy): Fields {
  const shared = new Map<string, string>();
  for (const [name, value] of fields) {
    if (OF_THE_CACHE.test(name) || HOP_BY_HOP.includes(name) || isIn(policy.ignoreHeaders, name)) continue;
    if (isNamed(policy, name)) shared.set(name, value);
    else if (name === "forwarded") shared.set(name, value.replace(FORWARDED_ADDRESSES, ""));
    else if (!OF_THE_BROWSER.test(name) && !OF_THE_ROUTE.test(name)) shared.set(name, value);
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

function anyOf(patterns: readonly string[]): RegExp {
  return new RegExp(`^(?:${patterns.join("|")})$`);
}

function isNamed({ keyHeaders, trustHeaders }: ResponsePolicy, name: string): boolean {
  return isIn(keyHeaders, name) || isIn(trustHeaders, name);
}

function isIn(names: readonly string[] | undefined, name: string): boolean {
  return names?.some((listed) => listed.toLowerCase() === name) === true;
}
