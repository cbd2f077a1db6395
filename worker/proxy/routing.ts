// Pure. Decides which requests are the origin's, and which rule applies to them.

import { matches } from "../../client/responses/rules/query.ts";
import type { ProxyRule } from "../../settings/proxy.ts";

const HALOS_OWN = /^\/(?:(?:v1|admin\/v1)(?:\/|$)|(?:healthz|metrics|openapi\.json)$)/;
const CONSOLE = /^\/console(?:\/|$)/;
/** Matches two dots that a URL parser leaves alone, but that an origin may resolve, as in `/assets/..%2Faccount`. */
const HIDDEN_DOT_SEGMENT = /(?:\.|%(?:25)*2e){2}(?![\w.-])/i;

const NO_RULE: ProxyRule = { path: "/*" };
const BYPASS: ProxyRule = { path: "/*", bypass: true };

/**
 * Returns who serves a request. `hosts` is HALO_ORIGIN_HOSTS. The console is `closed` on a host that also serves the
 * origin's pages, because their scripts could read the operator's token.
 */
export function ownerOf(host: string, path: string, hosts: readonly string[]): "origin" | "halo" | "closed" {
  if (hosts.length > 0) return hosts.includes(host) ? "origin" : "halo";
  if (CONSOLE.test(path)) return "closed";
  return HALOS_OWN.test(path) ? "halo" : "origin";
}

/**
 * Returns the first rule that matches. Bypasses the cache if the origin may interpret the path differently than the
 * rules do.
 */
export function ruleFor(path: string, rules: readonly ProxyRule[] = []): ProxyRule {
  if (HIDDEN_DOT_SEGMENT.test(path)) return BYPASS;
  if (rules.length === 0) return NO_RULE;
  const rule = rules.find((each) => matches(each.path, path));
  const loose = loosely(path);
  return rule === rules.find((each) => matchesLoosely(loosely(each.path), loose)) ? (rule ?? NO_RULE) : BYPASS;
}

/** Like `matches`, but also accepts a final slash, which many origins ignore. */
function matchesLoosely(pattern: string, path: string): boolean {
  return matches(pattern, path) || path === `${pattern}/`;
}

/** Returns a path as a tolerant origin reads it: decoded, in lower case, without parameters, `.` and empty segments. */
function loosely(path: string): string {
  if (!/[%;A-Z]|\/\//.test(path)) return path;
  return path
    .replace(/%([0-7][0-9a-f])/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    .replace(/;[^/]*/g, "")
    .replace(/[/\\]+/g, "/")
    .replace(/(?<=\/)\.(?:\/|$)/g, "")
    .toLowerCase();
}
