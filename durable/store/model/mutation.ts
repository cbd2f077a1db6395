// Pure. Types that all mutations share.
//
// All keys are stored keys (keyspace.ts), which contain the namespace.

import type { Conditions } from "../../../common/keys/conditions.ts";

/**
 * Makes retries safe: the outcome of the first application is stored under (key, id), and returned to each
 * retry.
 */
export interface Idempotency {
  readonly id: string;
  /** Hash of the request. The same id with another fingerprint is an `idempotency_conflict`. */
  readonly fingerprint: string;
  /**
   * How firmly the shard holds the record. `kept`: for its whole retention (kept-records.ts). `retries`: the id serves only
   * the retries of one call, so the record is the first to give way. Absent, as in earlier formats: it gives way after those.
   */
  readonly retention?: "kept" | "retries" | undefined;
}

export interface MutationHeader extends Conditions {
  readonly slot: number;
  readonly key: string;
  readonly idempotency?: Idempotency | undefined;
  /**
   * Id of the caller's token, absent for an administrator. The mutation uses that caller's share of the shard's tables
   * (shares.ts).
   */
  readonly owner?: string | undefined;
  /** Whether the caller may fill only END_USER_SHARE of each limit. Only the leader's admission reads this. */
  readonly isEndUser?: boolean | undefined;
}

/** Refers to a large value whose parts were stored before (`stage`). */
export interface Parts {
  readonly upload: string;
  readonly count: number;
  readonly bytes: number;
}

export interface Comparison extends Conditions {
  /**
   * Requires that a plain read returns the entry. A version in `ifMatch` also matches a value that is too stale for
   * that.
   */
  readonly ifExists?: boolean | undefined;
  readonly slot: number;
  readonly key: string;
}

export interface GetOperation {
  readonly kind: "get";
  readonly slot: number;
  readonly key: string;
}

export type PurgeScope =
  /** `tag` is in lower case. `spelling` matches the exact tags, and is `tag` if it is absent, as in earlier formats. */
  | { readonly kind: "tag"; readonly namespace: string; readonly tag: string; readonly spelling?: string | undefined }
  /** All keys that start with `prefix`. If `prefix` is empty, this is the whole namespace. */
  | { readonly kind: "prefix"; readonly namespace: string; readonly prefix: string }
  /** All locks and rate limits of the namespace, which no other scope concerns. Only administrators may purge them. */
  | { readonly kind: "locks"; readonly namespace: string };

/** The stored tags that a purge of a tag may match. */
export function formsOf({ tag, spelling = tag }: Extract<PurgeScope, { kind: "tag" }>): readonly string[] {
  return spelling === tag ? [tag] : [tag, spelling];
}

/** Asks the leader to refuse the fills in a purge's scope, until the edge lifts that. */
export interface PurgeBarrier {
  readonly id: string;
  /** After this time, the barrier ends rather than refuse a fill. */
  readonly forMs: number;
}

/** The fields that all mutations of one purge share, whether they purge a scope or a key. */
export interface PurgeStep {
  /** It changes nothing in the store: see shard/mechanisms/purge-barriers.ts. */
  readonly barrier?: PurgeBarrier | undefined;
  /** Whether only the values that were written as evictable are purged. */
  readonly sparesKept?: boolean | undefined;
}

/** State of a slot in one shard: see slots.ts. */
export type SlotState = "owned" | "copying" | "frozen" | "moved" | "importing" | "sealed" | "dropped";

/**
 * Identifies one purge across its retries. An edge starts a new round when rows that are not purged yet may have moved to
 * the shard. The shard applies the purge again only in a higher `round`, and only to slots that have arrived since.
 */
export interface PurgeAttempt {
  readonly id: string;
  readonly round: number;
}
