// Random logs for the store. They have few keys and small numbers, so that conditions match, entries expire, purges
// concern rows, and retries repeat earlier mutations. `mutationProblem` accepts every mutation.

import fc from "fast-check";
import { purgedTagsOf, tagsOf } from "../../../common/http/tags.ts";
import { DEFAULT_NAMESPACE, partKey, storedKey, systemKey } from "../../../common/keys/keyspace.ts";
import type { Lifetime } from "../../../common/keys/lifetime.ts";
import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";
import type {
  Batch,
  Comparison,
  KeyMutation,
  Mutation,
  Parts,
  PurgeScope,
  TransactionOperation,
} from "../../../durable/store/command.ts";
import { encodeTakes } from "../../../durable/store/commands/limit.ts";
import { fillRevision, fillToken } from "../../../durable/store/model/fill-token.ts";
import { StoreModel } from "./model.ts";

const NAMESPACES = [DEFAULT_NAMESPACE, "ns"] as const;
const USER_KEYS = ["a", "ab", "user:{7}/session", "ключ", "\u0001mark"] as const;
const TAGS = ["red", "Red", "RED", "blue"] as const;
const PREFIXES = ["", "a", "user:", "\u0001"] as const;
const UPLOADS = ["u1", "u2"] as const;
/** Parts are numbered from 0; uploads here have at most so many. */
const TEST_PARTS = 2;

const VALUE_KEYS: readonly string[] = NAMESPACES.flatMap((namespace) =>
  USER_KEYS.slice(0, namespace === DEFAULT_NAMESPACE ? USER_KEYS.length : 2).map((key) => storedKey(namespace, key)),
);
const LIMIT_KEYS = [systemKey("limit", "", "l"), systemKey("limit", "ns", "l")];
const LOCK_KEY = systemKey("lock", "", "l");
const PART_KEYS = VALUE_KEYS.slice(0, 2).flatMap((key) =>
  UPLOADS.flatMap((upload) => Array.from({ length: TEST_PARTS }, (_, part) => partKey(key, upload, part))),
);

/** All keys that rows of these logs can have. */
export const KEYS: readonly string[] = [...VALUE_KEYS, ...LIMIT_KEYS, LOCK_KEY, ...PART_KEYS];

/** All keys are in one slot, so that a transaction can use any of them. */
export function slotOfTestKey(_key: string): number {
  return 7;
}

/** Present in one of `times` + 1 cases. */
function seldom<T>(times: number, of: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> {
  return fc.oneof({ arbitrary: fc.constant(undefined), weight: times }, { arbitrary: of, weight: 1 });
}

/** A flag is true or absent, as in the log. */
function flag(times: number): fc.Arbitrary<true | undefined> {
  return seldom(times, fc.constant(true as const));
}

const versions = fc.array(fc.integer({ min: 1, max: 12 }), { maxLength: 3 });
const versionMatch = seldom(5, fc.oneof(fc.constant("any" as const), versions));
const sourceVersion = seldom(5, fc.nat({ max: 4 }));

const numbers = fc.constantFrom("0", "1", "-1", "7", "9223372036854775807", "-9223372036854775808");
const floats = fc.constantFrom("0", "-0", "0.1", "-2.5e-7", "1e300", "-1.7e308", "12");

/** Longer than the store's smallest caches in these tests, empty, or the text of a number. */
const value = fc.oneof(
  { arbitrary: fc.uint8Array({ maxLength: 300 }), weight: 2 },
  { arbitrary: fc.constantFrom("1", "x", "-5", "0.5").map(bytesOf), weight: 1 },
);

const contentType = fc.constantFrom("", "text/plain", "application/json; charset=utf-8");

const idempotency = seldom(
  3,
  fc.record({ id: fc.constantFrom("i", "j"), fingerprint: fc.constantFrom("x", "x", "y") }),
);

const ttlMs = fc.constantFrom(0, 1, 2, 5, 10, IDEMPOTENCY_RETENTION_MS);
const windowMs = seldom(1, fc.constantFrom(0, 1, 4, 9));

const lifetime: fc.Arbitrary<Lifetime> = fc.oneof(
  { arbitrary: fc.constant({}), weight: 3 },
  { arbitrary: fc.record({ ttlMs }), weight: 2 },
  { arbitrary: fc.record({ ttlMs, staleWhileRevalidateMs: windowMs, staleIfErrorMs: windowMs }), weight: 2 },
  { arbitrary: fc.record({ expiresAtMs: fc.integer({ min: 990, max: 1_060 }), staleIfErrorMs: windowMs }), weight: 1 },
  { arbitrary: fc.record({ slidingMs: fc.constantFrom(1, 3, 20) }), weight: 1 },
);

const conditions = fc.record({
  ifMatch: versionMatch,
  ifNoneMatch: versionMatch,
  // The clock of these tests begins at the first second.
  ifUnmodifiedSinceMs: seldom(7, fc.constantFrom(0, 1_000)),
  ifValue: seldom(7, value),
  sourceVersion,
});

type Keys = fc.Arbitrary<string>;
type Fields<T> = { readonly [K in keyof T]: fc.Arbitrary<T[K]> };

/** A mutation of one kind from its own fields and those that all kinds have. */
function mutationOf<Kind extends string, T>(
  kind: Kind,
  keys: Keys,
  fields: Fields<T>,
  ...more: fc.Arbitrary<object>[]
) {
  return fc.tuple(keys, fc.record(fields), ...more).map(([key, own, ...others]) => {
    return Object.assign({ kind, slot: slotOfTestKey(key), key }, ...others, own) as {
      kind: Kind;
      key: string;
      slot: number;
    } & T;
  });
}

const parts = fc.record({
  upload: fc.constantFrom(...UPLOADS),
  count: fc.integer({ min: 1, max: TEST_PARTS }),
  bytes: fc.integer({ min: 1, max: 4 }),
});

function putOf(keys: Keys): fc.Arbitrary<KeyMutation & { kind: "put" }> {
  const fields = {
    value,
    contentType,
    metadata: seldom(4, fc.constantFrom("", "meta", "mét")),
    tags: seldom(1, fc.uniqueArray(fc.constantFrom(...TAGS))),
    returnPrevious: flag(3),
    isEvictable: flag(1),
    hasExactTags: flag(1),
  };
  return mutationOf("put", keys, fields, conditions, lifetime)
    .filter((put) => !put.isEvictable || put.key !== LOCK_KEY)
    .map((put) => (put.hasExactTags || put.tags === undefined ? put : { ...put, tags: tagsOf(put.tags) ?? [] }));
}

function operationOf(keys: Keys): fc.Arbitrary<TransactionOperation> {
  return fc.oneof(
    { arbitrary: mutationOf("get", keys, {}), weight: 1 },
    { arbitrary: putOf(keys), weight: 2 },
    { arbitrary: mutationOf("delete", keys, { returnPrevious: flag(2) }, conditions), weight: 1 },
    { arbitrary: mutationOf("touch", keys, {}, conditions, lifetime), weight: 1 },
    { arbitrary: incrementOf(keys), weight: 1 },
    { arbitrary: mutationOf("append", keys, { value, contentType }, conditions, lifetime), weight: 1 },
  ) as fc.Arbitrary<TransactionOperation>;
}

function incrementOf(keys: Keys): fc.Arbitrary<KeyMutation & { kind: "increment" }> {
  const of = (texts: fc.Arbitrary<string>) =>
    fc
      .record({
        by: texts,
        initial: seldom(2, texts),
        bounds: fc.tuple(seldom(2, texts), seldom(2, texts)),
        clamps: flag(2),
      })
      .map(({ bounds: [one, other], ...rest }) => {
        if (one === undefined || other === undefined) return { ...rest, min: one, max: other };
        return Number(one) <= Number(other) ? { ...rest, min: one, max: other } : { ...rest, min: other, max: one };
      });
  const fields = fc.oneof(
    of(numbers),
    of(floats).map((rest) => ({ ...rest, isFloat: true })),
  );
  return mutationOf<"increment", object>("increment", keys, {}, conditions, lifetime, fields) as fc.Arbitrary<
    KeyMutation & { kind: "increment" }
  >;
}

/** `aimed` grants the right as many changes before the mutation as the token's revision says. */
const fillTokens = fc
  .tuple(fc.nat({ max: 6 }), fc.nat({ max: 3 }))
  .map(([revision, serial]) => fillToken({ revision, term: 1 }, serial));

/** Mutations of keys out of `keys`, of every kind that a client's request becomes. */
function keyMutationsOf(keys: Keys): fc.Arbitrary<KeyMutation> {
  const isAccess = fc.constant({ isAccess: true });
  const softens = fc.constant({ softens: true });
  const comparison: fc.Arbitrary<Comparison> = fc
    .tuple(keys, conditions)
    .map(([key, some]) => ({ slot: slotOfTestKey(key), key, ...some }));
  const operations = fc.array(operationOf(keys), { maxLength: 3 });
  const limits = mutationOf("limit", fc.constantFrom(...LIMIT_KEYS), {
    limit: fc.integer({ min: 1, max: 5 }),
    windowMs: fc.constantFrom(1, 4, 10),
    cost: fc.nat({ max: 3 }),
    algorithm: fc.constantFrom("fixed_window" as const, "sliding_window" as const, "token_bucket" as const),
    refund: seldom(1, fc.constantFrom(1, 2, 99)),
    ahead: seldom(1, fc.constantFrom(1, 3)),
    spent: seldom(
      1,
      fc.record({
        version: fc.integer({ min: 1, max: 6 }),
        takes: fc.constantFrom(encodeTakes([]), encodeTakes([{ atMs: 1_001, cost: 1 }])),
      }),
    ),
  });
  const uploaded = fc.constantFrom(...VALUE_KEYS.slice(0, 2));
  const kinds = fc.oneof(
    { arbitrary: putOf(keys), weight: 6 },
    { arbitrary: putOf(fc.constant(LOCK_KEY)), weight: 1 },
    {
      arbitrary: fc
        .tuple(putOf(keys), fillTokens, seldom(1, fc.constant([])), seldom(1, fc.constantFrom([TAGS[0]], [TAGS[1]])))
        .map(([put, fillToken, none, some]) => ({ ...put, fillToken, replacedTags: some ?? none })),
      weight: 5,
    },
    {
      arbitrary: fc
        .tuple(putOf(uploaded), parts)
        .map(
          ([
            {
              ifMatch: _,
              ifNoneMatch: _none,
              ifUnmodifiedSinceMs: _since,
              ifValue: _value,
              sourceVersion: _source,
              ...put
            },
            named,
          ]) => ({
            ...put,
            value: new Uint8Array(0),
            parts: named,
          }),
        ),
      weight: 4,
    },
    { arbitrary: mutationOf("delete", keys, { returnPrevious: flag(2) }, conditions), weight: 2 },
    { arbitrary: mutationOf("touch", keys, {}, conditions, fc.oneof(lifetime, isAccess, softens)), weight: 3 },
    { arbitrary: incrementOf(keys), weight: 2 },
    { arbitrary: mutationOf("append", keys, { value, contentType }, conditions, lifetime), weight: 1 },
    {
      arbitrary: mutationOf("stage", uploaded, {
        upload: fc.constantFrom(...UPLOADS),
        part: fc.nat({ max: TEST_PARTS - 1 }),
        value: fc.uint8Array({ minLength: 1, maxLength: 2 }),
        isEvictable: flag(1),
      }),
      weight: 3,
    },
    { arbitrary: mutationOf("release_fill", keys, { token: fillTokens }), weight: 1 },
    { arbitrary: limits, weight: 1 },
    {
      arbitrary: mutationOf("transaction", keys, {
        compare: fc.array(comparison, { maxLength: 2 }),
        onSuccess: operations,
        onFailure: operations,
      }),
      weight: 2,
    },
  );
  return fc.tuple(kinds, idempotency).map(([mutation, once]) => ({ ...mutation, idempotency: once }) as KeyMutation);
}

/** The first two are met most, so that what takes several steps with one key comes about. */
export const mutations = keyMutationsOf(
  fc.oneof(
    { arbitrary: fc.constantFrom(...VALUE_KEYS.slice(0, 2)), weight: 3 },
    { arbitrary: fc.constantFrom(...VALUE_KEYS), weight: 2 },
  ),
);

/** Keys as strange as the limits allow, byte order marks and NULs in front included. */
const strangeKeys = fc
  .tuple(
    fc.constantFrom(...NAMESPACES),
    fc.constantFrom("", "\u0000", "\ufeff", "\ufeff\ufeff", "\u0001", "\u0002"),
    fc.string({ unit: "binary", minLength: 1, maxLength: 250 }),
  )
  .map(([namespace, start, rest]) => storedKey(namespace, start + rest));

export const strangeMutations = keyMutationsOf(strangeKeys);

/** The last one has no spelling, like a purge in a log of format 5. */
const purgedTags = fc.constantFrom<{ tag: string; spelling?: string }>(...purgedTagsOf(TAGS), { tag: "red" });

const scopes: fc.Arbitrary<PurgeScope> = fc.oneof(
  fc
    .tuple(fc.constantFrom(...NAMESPACES), purgedTags)
    .map(([namespace, forms]) => ({ kind: "tag" as const, namespace, ...forms })),
  fc.record({
    kind: fc.constant("prefix" as const),
    namespace: fc.constantFrom(...NAMESPACES),
    prefix: fc.constantFrom(...PREFIXES),
  }),
);

export const purges: fc.Arbitrary<Mutation> = fc.record({
  kind: fc.constant("purge" as const),
  scope: scopes,
  isSoft: fc.boolean(),
});

const reclaims: fc.Arbitrary<Mutation> = fc.record({
  kind: fc.constant("reclaim" as const),
  rows: fc.array(
    fc.record({ slot: fc.constant(7), key: fc.constantFrom(...KEYS), version: fc.integer({ min: 1, max: 12 }) }),
    { maxLength: 4 },
  ),
  evicts: flag(1),
  softens: flag(1),
});

/** The revision is random, and may be too high. Replicas must agree even then. */
export const forgettings: fc.Arbitrary<Mutation> = fc.record({
  kind: fc.constant("forget_purges" as const),
  revision: fc.nat({ max: 14 }),
});

const lockPurges: fc.Arbitrary<Mutation> = fc
  .constantFrom(...NAMESPACES)
  .map((namespace) => ({ kind: "purge", scope: { kind: "locks", namespace }, isSoft: false }));

const outcomeTrims: fc.Arbitrary<Mutation> = fc.record({
  kind: fc.constant("forget_outcomes" as const),
  bytesMax: fc.nat({ max: 600 }),
  namespace: fc.constantFrom(undefined, ...NAMESPACES),
});

/** All kinds of mutations that a log can have. */
export const anyMutations: fc.Arbitrary<Mutation> = fc.oneof(
  { arbitrary: mutations, weight: 12 },
  { arbitrary: purges, weight: 2 },
  { arbitrary: reclaims, weight: 1 },
  { arbitrary: forgettings, weight: 1 },
  { arbitrary: fc.oneof(lockPurges, outcomeTrims), weight: 1 },
);

/** Mostly small steps, some backwards, some past the retention of idempotency records. */
const stampSteps = fc.oneof(
  { arbitrary: fc.integer({ min: -3, max: 6 }), weight: 15 },
  { arbitrary: fc.constantFrom(IDEMPOTENCY_RETENTION_MS - 1, IDEMPOTENCY_RETENTION_MS), weight: 1 },
);

export function logOf<T extends Mutation>(mutation: fc.Arbitrary<T>): fc.Arbitrary<(Batch & { mutations: T[] })[]> {
  const batch = fc.array(mutation, { maxLength: 6, size: "max" });
  const steps = fc.array(fc.tuple(stampSteps, batch), { minLength: 1, maxLength: 25, size: "max" });
  return steps.map((batches) => {
    let stampMs = 1_000;
    return batches.map(([stepMs, batch]) => {
      stampMs += stepMs;
      return { stampMs, mutations: batch };
    });
  });
}

/**
 * Replaces odd tokens and versions in the log by current ones. With random numbers alone, after the first dozen changes
 * no fill would be accepted, no version would match and no row would be reclaimed.
 */
export function aimed(log: readonly Batch[]): Batch[] {
  const model = new StoreModel();
  return log.map(({ stampMs, mutations: drawn }) => ({
    stampMs,
    mutations: drawn.map((mutation) => {
      const better = aimedAt(mutation, model);
      model.apply({ stampMs, mutations: [better] });
      return better;
    }),
  }));
}

function aimedAt(mutation: Mutation, model: StoreModel): Mutation {
  const version = (key: string, drawn: number) => (drawn % 2 === 1 ? (model.rows.get(key)?.version ?? drawn) : drawn);
  if (mutation.kind === "reclaim") {
    return { ...mutation, rows: mutation.rows.map((row) => ({ ...row, version: version(row.key, row.version) })) };
  }
  if (!("key" in mutation)) return mutation;
  const { key, ifMatch } = mutation;
  const match = Array.isArray(ifMatch) ? { ifMatch: ifMatch.map((one: number) => version(key, one)) } : {};
  if (mutation.kind === "put" && mutation.parts !== undefined) {
    return { ...mutation, ...match, parts: stagedParts(mutation.parts, key, model) };
  }
  // Only a value in parts is too large to be returned, and few logs have one.
  if (mutation.kind === "put" && model.rows.get(key)?.extras?.parts !== undefined && mutation.value.length % 2 === 0)
    return { ...mutation, ...match, returnPrevious: true };
  // Tokens of rights that were granted a few changes ago.
  const token = (drawn: number) =>
    fillToken({ revision: Math.max(0, model.revision - fillRevision(drawn, 2 ** 32)), term: 1 }, drawn);
  if (mutation.kind === "release_fill") return { ...mutation, token: token(mutation.token) };
  if (mutation.kind !== "put" || mutation.fillToken === undefined) return { ...mutation, ...match };
  return { ...mutation, ...match, fillToken: token(mutation.fillToken) };
}

/** What is staged of that upload from its first part on; as drawn where the drawn size is 4, or nothing is there. */
function stagedParts(drawn: Parts, key: string, model: StoreModel): Parts {
  let [count, bytes] = [0, 0];
  for (let row = rowOf(0); row !== undefined; row = rowOf(count)) {
    count += 1;
    bytes += row.value.byteLength;
  }
  return count === 0 || drawn.bytes === 4 ? drawn : { upload: drawn.upload, count, bytes };

  function rowOf(part: number) {
    return model.rows.get(partKey(key, drawn.upload, part));
  }
}

export function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}
