// Pure. Decides which requests are the origin's, and which rule applies to them.

import type { ProxyRule } from "../../settings/proxy.ts";

const HALOS_OWN = /^\/(?:(?:v1|admin\/v1)(?:\/|$)|(?:healthz|metrics|openapi\.json)$)/;
const CONSOLE = /^\/console(?:\/|$)/;
/** Matches two dots that a URL parser leaves alone, but that an origin may resolve, as in `/assets/..%2Faccount`. */
const HIDDEN_DOT_SEGMENT = /(?:\.|%(?:25)*2e){2}(?![\w.-])/i;

const NO_RULE: ProxyRule = { path: "/*" };
const BYPASS: ProxyRule = { path: "/*", bypass: true };

/**
 * `hosts`: HALO_ORIGIN_HOSTS. `closed`: the console on a host that also serves the origin's pages, whose scripts could
 * read the operator's token.
 */
export function ownerOf(host: string, path: string, hosts: readonly string[]): "origin" | "halo" | "closed" {
  if (hosts.length > 0) return hosts.includes(host) ? "origin" : "halo";
  if (CONSOLE.test(path)) return "closed";
  return HALOS_OWN.test(path) ? "halo" : "origin";
}

/** Returns the first rule that matches. If the origin may read another path than the rules do, nothing is cached. */
export function ruleFor(path: string, rules: readonly ProxyRule[] = []): ProxyRule {
  if (HIDDEN_DOT_SEGMENT.test(path)) return BYPASS;
  const matches = (rule: ProxyRule) =>
    rule.path.endsWith("*") ? path.startsWith(rule.path.slice(0, -1)) : path === rule.path;
  return rules.find(matches) ?? NO_RULE;
}
