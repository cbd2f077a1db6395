// Pure. HALO_NAMESPACES: settings of namespaces, by name. The empty name is the default namespace.
//
//   {"sessions": {"ttlSeconds": 1800, "maxValueBytes": 65536}, "ledger": {"quotaBytes": 1000000000, "evict": false}}

import * as z from "zod";
import { DEFAULT_NAMESPACE, NAMESPACE_PATTERN } from "../common/keys/keyspace.ts";
import { LARGE_VALUE_BYTES_MAX, TTL_MS_MAX } from "../common/keys/limits.ts";
import { BALANCE_POLICIES, EXPECTED_BALANCE_POLICY } from "../routing/balancing/balance-policy.ts";
import { json, type Kind } from "./kinds.ts";
import type { Namespaces } from "./namespace-settings.ts";

const MS_PER_SECOND = 1_000;
/** The most namespaces in the variable, which the platform limits to 5 kB. */
export const NAMED_NAMESPACES_MAX = 64;

const namespaceSchema = () =>
  z.strictObject({
    ttlSeconds: z
      .int()
      .min(1)
      .max(TTL_MS_MAX / MS_PER_SECOND)
      .optional(),
    maxValueBytes: z.int().min(1).max(LARGE_VALUE_BYTES_MAX).optional(),
    quotaBytes: z.int().min(1).optional(),
    evict: z.boolean().optional(),
    balance: z.enum(BALANCE_POLICIES, EXPECTED_BALANCE_POLICY).optional(),
    reads: z.literal("everywhere", 'reads: expected "everywhere", or no such field').optional(),
  });

const isNamespace = (name: string) => name === DEFAULT_NAMESPACE || NAMESPACE_PATTERN.test(name);
const EXPECTED_NAMES = 'expected names of 1 to 64 of a-z, 0-9, ".", "_", "-", or "" for the default namespace';

export const namespaceSettings: Kind<Namespaces> = json(
  () =>
    z
      .record(z.string(), namespaceSchema())
      .refine((document) => Object.keys(document).every(isNamespace), EXPECTED_NAMES)
      .refine(
        (document) => Object.keys(document).length <= NAMED_NAMESPACES_MAX,
        `expected at most ${NAMED_NAMESPACES_MAX} namespaces`,
      )
      .transform((document) => new Map(Object.entries(document))),
  'a JSON object like {"sessions": {"ttlSeconds": 1800}}',
);
