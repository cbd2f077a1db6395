// Pure. The `evict` rules of the exporting cluster, as a segment's header carries them. An import needs them because the
// importing cluster may not have them yet, and would then take the only copy of a value for a cached one.

import * as z from "zod/mini";
import { ALL_NAMESPACES } from "../../../common/keys/keyspace.ts";
import { validate } from "../../../common/validate.ts";
import { type Namespaces, prefixOfPattern, ruleOf } from "../../../settings/namespace-settings.ts";
import type { ExportHeader } from "./format.ts";

export type EvictRules = NonNullable<ExportHeader["evict"]>;

/** Ignores the other fields of a namespace, because the exporting release may have had some that this one refuses. */
const rulesSchema = z.lazy(() => z.record(z.string(), z.object({ evict: z.optional(z.boolean()) })));

/** Returns the rules for an export of `scope`. The reader of one namespace must not learn of the others. */
export function evictRulesOf(namespaces: Namespaces, scope: string = ALL_NAMESPACES): EvictRules {
  if (scope !== ALL_NAMESPACES) {
    const evict = ruleOf(namespaces, scope)?.evict;
    return evict === undefined ? {} : { [scope]: evict };
  }
  const rules = [...namespaces].map(([name, { evict }]) => [name, evict ?? null] as const);
  const prefixes = rules.flatMap(([name, evict]) => (evict === null ? [] : (prefixOfPattern(name) ?? [])));
  // A rule without `evict` matters if it wins over a pattern that has one.
  return Object.fromEntries(
    rules.filter(([name, evict]) => evict !== null || prefixes.some((prefix) => name.startsWith(prefix))),
  );
}

/**
 * Returns the rules in the settings of a file's first segment. Files before version 3 have them nowhere else.
 * Undefined: there are no settings, or they are unreadable.
 */
export function evictRulesIn(settings: ExportHeader["settings"]): EvictRules | undefined {
  if (settings === undefined) return undefined;
  try {
    const found = validate(rulesSchema, JSON.parse(settings.HALO_NAMESPACES ?? "{}"));
    return found.success ? evictRulesOf(new Map(Object.entries(found.data))) : undefined;
  } catch {
    return undefined;
  }
}

export function namespacesWith(rules: EvictRules): Namespaces {
  return new Map(Object.entries(rules).map(([name, evict]) => [name, { evict: evict ?? undefined }]));
}
