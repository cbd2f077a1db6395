// Pure. HALO_NAMESPACES: settings of namespaces, by name or pattern. The empty name is the default namespace.
//
//   {"sessions": {"ttlMs": 1800000}, "tenant-*": {"quotaBytesPerShard": 1000000000, "evict": false}}

import * as z from "zod/mini";
import { DEFAULT_NAMESPACE, NAMESPACE_PATTERN } from "../common/keys/keyspace.ts";
import { LARGE_VALUE_BYTES_MAX, TTL_MS_MAX } from "../common/keys/limits.ts";
import { BALANCE_POLICIES, EXPECTED_BALANCE_POLICY } from "../routing/balancing/balance-policy.ts";
import { json, type Kind, quoted } from "./kinds.ts";
import { type Namespaces, prefixOfPattern } from "./namespace-settings.ts";

/** The most rules in the variable, which the platform limits to 5 kB. */
export const NAMED_NAMESPACES_MAX = 64;

const EXPECTED_QUOTA_NAME = "expected quotaBytesPerShard: a quota applies to each shard, not to the whole cluster";

const namespaceSchema = z.lazy(() =>
  z.strictObject({
    ttlMs: z.optional(z.int().check(z.minimum(1), z.maximum(TTL_MS_MAX))),
    maxValueBytes: z.optional(z.int().check(z.minimum(1), z.maximum(LARGE_VALUE_BYTES_MAX))),
    quotaBytesPerShard: z.optional(z.int().check(z.minimum(1))),
    quotaBytes: z.optional(z.never(EXPECTED_QUOTA_NAME)),
    evict: z.optional(z.boolean()),
    balance: z.optional(z.enum(BALANCE_POLICIES, EXPECTED_BALANCE_POLICY)),
  }),
);

const isNamespace = (name: string) => name === DEFAULT_NAMESPACE || NAMESPACE_PATTERN.test(name);

/** Whether it is the name of a namespace, or the beginning of one followed by a star. */
function isRuleName(name: string): boolean {
  const prefix = prefixOfPattern(name);
  return prefix === undefined ? isNamespace(name) : isNamespace(prefix) || isNamespace(`${prefix}0`);
}

const invalidName = (document: object) => Object.keys(document).find((name) => !isRuleName(name));
const EXPECTED_NAMES =
  'expected names of 1 to 64 of a-z, 0-9, ".", "_", "-", patterns with one final star like "tenant-*", or "" for the default namespace';

export const namespaceSettings: Kind<Namespaces> = json(
  () =>
    z.pipe(
      z.record(z.string(), namespaceSchema).check(
        z.refine((document) => invalidName(document) === undefined, {
          error: ({ input }) => `${quoted(invalidName(Object(input)) ?? "")} is not a valid name: ${EXPECTED_NAMES}`,
        }),
        z.refine(
          (document) => Object.keys(document).length <= NAMED_NAMESPACES_MAX,
          `expected at most ${NAMED_NAMESPACES_MAX} rules: a pattern like "tenant-*" covers many namespaces`,
        ),
      ),
      z.transform((document) => new Map(Object.entries(document))),
    ),
  'a JSON object like {"sessions": {"ttlMs": 1800000}}',
);
