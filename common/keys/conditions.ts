// Pure. The preconditions of a write.

export interface Conditions {
  /** The mutation applies only if the entry exists and has one of these versions. */
  readonly ifMatch?: VersionMatch | undefined;
  /** The mutation applies only if the entry does not exist (`any`) or has none of these versions. */
  readonly ifNoneMatch?: VersionMatch | undefined;
  /**
   * The mutation applies only if the entry does not exist, or was last modified in this second or earlier. Milliseconds
   * since the Unix epoch.
   */
  readonly ifUnmodifiedSinceMs?: number | undefined;
  /** The mutation applies only if the entry exists and has exactly this value. */
  readonly ifValue?: Uint8Array | undefined;
  /**
   * The caller's own version of the value, stored with the value. The mutation applies only if the entry has no such
   * version, or a lower one.
   */
  readonly sourceVersion?: number | undefined;
}

/**
 * The versions that a condition accepts. `any` is `*` in an HTTP header (RFC 9110 section 13.1). Weak validators never
 * match, so versions are plain numbers.
 */
export type VersionMatch = "any" | readonly number[];

export function isModifiedSince({ modifiedMs }: { readonly modifiedMs: number }, dateMs: number): boolean {
  return wholeSeconds(modifiedMs) > dateMs;
}

/** Rounds down to seconds, like `Last-Modified`: HTTP dates have no fractions. */
export function wholeSeconds(ms: number): number {
  return Math.floor(ms / 1_000) * 1_000;
}
