// Pure. The setting HALO_KV: the KV bindings of this Worker whose calls go to Halo (docs/use/kv.md).

import { NAMESPACE_PATTERN } from "../common/keys/keyspace.ts";
import { kvNamespaceOf } from "../common/keys/kv-namespace.ts";
import { REGIONS } from "../routing/regions/region.ts";
import type { Kind } from "./kinds.ts";

export interface KVReplacement {
  readonly namespace: string;
  /** Absent: the main home. */
  readonly home?: string;
  /** During a migration: the store that answers reads. Absent: the binding's own KV namespace is not used. */
  readonly read?: "kv" | "halo";
}

export const kvReplacements: Kind<ReadonlyMap<string, KVReplacement>> = {
  expected:
    'JSON such as {"SESSIONS": {"namespace": "kv.sessions", "read": "kv"}}, where "read" is "kv", "halo" or absent, and an optional "home" is a region',
  summary: "JSON",
  read(text) {
    const entries = entriesOf(text);
    const isValid = entries?.every(([, each]) => isReplacement(each)) === true;
    return isValid ? { ok: true, value: new Map(entries as [string, KVReplacement][]) } : { ok: false };
  },
};

function entriesOf(text: string): [string, unknown][] | undefined {
  try {
    return text.startsWith("{") ? Object.entries(JSON.parse(text)) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Validates one entry of HALO_KV. Unknown fields are refused, because a typo would otherwise silently end the
 * migration, or select another namespace.
 */
function isReplacement(value: unknown): boolean {
  const { namespace, home, read, ...others } = Object(value);
  return (
    typeof namespace === "string" &&
    NAMESPACE_PATTERN.test(kvNamespaceOf(namespace)) &&
    [undefined, ...REGIONS].includes(home) &&
    [undefined, "kv", "halo"].includes(read) &&
    Object.keys(others).length === 0
  );
}
