// Pure. Settings of the caching proxy (docs/use/responses.md, "Reverse proxy").

import * as z from "zod";
import { TTL_SECONDS_MAX } from "../common/http/cache-control.ts";
import type { ResponsePolicy } from "../common/http/response-policy.ts";
import { areTagsValid } from "../common/http/tags.ts";
import { type AddressRange, parseAddressRange } from "./address-range.ts";
import { json, type Kind, list, matching, normalizedUrl } from "./kinds.ts";

/** The most rules. Each request is compared with them in turn. */
const RULES_MAX = 64;

export interface ProxyRule extends ResponsePolicy {
  /** The path, or its beginning followed by `*`. */
  readonly path: string;
  /** Leaves these paths to the origin. */
  readonly bypass?: boolean | undefined;
  readonly tags?: readonly string[] | undefined;
}

/** Accepts no path, because a request could leave it in ways that only the origin understands. */
export const originUrl: Kind<string> = {
  expected: "an https or http URL without credentials, path or query",
  read: (text) => {
    const value = /^(https?:\/\/[^/?#@]+)\/$/.exec(normalizedUrl(text) ?? "")?.[1];
    return value === undefined ? { ok: false } : { ok: true, value };
  },
};

export const hostList = list(
  matching(/^[a-z0-9-]+(?:\.[a-z0-9-]+)*$/, "a lowercase hostname"),
  "comma-separated lowercase hostnames without ports",
);

export const addressRanges = list<AddressRange>(
  {
    expected: "an IP address or a range like 10.0.0.0/8",
    read: (text) => {
      const value = parseAddressRange(text);
      return value === undefined ? { ok: false } : { ok: true, value };
    },
  },
  "comma-separated IP addresses or CIDR ranges",
);

export const proxyRules: Kind<readonly ProxyRule[]> = json(() => {
  const seconds = z.int().min(0).max(TTL_SECONDS_MAX).optional();
  const names = z.array(z.string().regex(/^[\w-]+$/, "expected a header name")).optional();
  const rule = z.strictObject({
    path: z.string().regex(/^\/[!-)+->@-~]*\*?$/, 'expected a percent-encoded path like "/about" or "/assets/*"'),
    bypass: z.boolean().optional(),
    ttlSeconds: seconds,
    staleWhileRevalidateSeconds: seconds,
    staleIfErrorSeconds: seconds,
    tags: z.array(z.string()).refine(areTagsValid, "expected tags as in Cache-Tag").optional(),
    keyHeaders: names,
    ignoreHeaders: names,
    trustHeaders: names,
    ignoreParams: z.array(z.string().regex(/^(?=.)[^\s&=#*]*\*?$/, 'expected a name like "ref" or "utm_*"')).optional(),
    ignoreTrackingParams: z.boolean().optional(),
    sortParams: z.boolean().optional(),
  });
  return z.array(rule).max(RULES_MAX);
}, 'a JSON array like [{"path": "/assets/*", "ttlSeconds": 3600}]');
