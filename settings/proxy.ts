// Pure. Settings of the caching proxy (docs/use/responses/proxy.md).

import * as z from "zod/mini";
import type { ResponsePolicy } from "../common/http/response-policy.ts";
import { TTL_MS_MAX } from "../common/keys/limits.ts";
import { areTagsValid } from "../common/keys/tags.ts";
import { type AddressRange, parseAddressRange } from "./address-range.ts";
import { json, type Kind, list, matching, normalizedUrl } from "./kinds.ts";

/** The most rules. Each request is compared with them in turn. */
const RULES_MAX = 64;

export interface ProxyRule extends ResponsePolicy {
  /** The path, or its beginning followed by `*`. */
  readonly path: string;
  /** Sends requests for these paths straight to the origin, without caching. */
  readonly bypass?: boolean | undefined;
  readonly tags?: readonly string[] | undefined;
}

/**
 * The URL of the origin. It must have no path, because a request could escape from that path in ways that only the
 * origin understands.
 */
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

const duration = z.lazy(() => z.optional(z.int().check(z.minimum(0), z.maximum(TTL_MS_MAX))));
const names = z.lazy(() => z.optional(z.array(z.string().check(z.regex(/^[\w-]+$/, "expected a header name")))));
const rule = z.lazy(() =>
  z.strictObject({
    path: z
      .string()
      .check(z.regex(/^\/[!-)+->@-~]*\*?$/, 'expected a percent-encoded path like "/about" or "/assets/*"')),
    bypass: z.optional(z.boolean()),
    ttlMs: duration,
    staleWhileRevalidateMs: duration,
    staleIfErrorMs: duration,
    tags: z.optional(z.array(z.string()).check(z.refine(areTagsValid, "expected tags as in Halo-Tags"))),
    keyHeaders: names,
    ignoreHeaders: names,
    trustHeaders: names,
    ignoreParams: z.optional(
      z.array(z.string().check(z.regex(/^(?=.)[^\s&=#*]*\*?$/, 'expected a name like "ref" or "utm_*"'))),
    ),
    ignoreTrackingParams: z.optional(z.boolean()),
    sortParams: z.optional(z.boolean()),
  }),
);

export const proxyRules: Kind<readonly ProxyRule[]> = json(
  () => z.array(rule).check(z.maxLength(RULES_MAX)),
  'a JSON array like [{"path": "/assets/*", "ttlMs": 3600000}]',
);
