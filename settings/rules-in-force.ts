// Pure. The rules of namespaces that a deployment applies: those of HALO_NAMESPACES, and the proxy's default.

import { PROXY_NAMESPACE } from "../common/keys/keyspace.ts";
import { type Namespaces, NO_NAMESPACES, ruleOf } from "./namespace-settings.ts";

interface RuleSettings {
  readonly HALO_NAMESPACES?: Namespaces | undefined;
  readonly HALO_ORIGIN?: unknown;
}

/** Without an origin there is no proxy, and its namespace is like any other. */
export function rulesInForce({ HALO_NAMESPACES: given = NO_NAMESPACES, HALO_ORIGIN }: RuleSettings): Namespaces {
  if (HALO_ORIGIN === undefined) return given;
  const rule = ruleOf(given, PROXY_NAMESPACE);
  return new Map(given).set(PROXY_NAMESPACE, { ...rule, evict: rule?.evict ?? true });
}
