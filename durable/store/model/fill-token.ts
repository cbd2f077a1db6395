// Pure. The token of a fill lease. It contains the revision at which the lease was granted. So every replica can tell
// whether the key has changed since, although only the leader knows the leases. It also contains the term, so that a
// leader recognizes its own leases.
//
//   revision modulo 2^39 │ term modulo 32 │ serial number, from 1 to 511            53 bits: exact in JSON
//
// Revisions exceed 39 bits after a recovery. The shard's current revision restores the missing bits, as in serial number
// arithmetic (RFC 1982).

const SERIALS = 512;
const TERMS = 32;
const REVISIONS = 2 ** 39;

export interface FillOrigin {
  /** Number of changes that the shard had seen when it granted the lease. */
  readonly revision: number;
  readonly term: number;
}

/** Builds a lease's token. `serial` distinguishes the leases that were granted at the same revision. */
export function fillToken({ revision, term }: FillOrigin, serial: number): number {
  return ((revision % REVISIONS) * TERMS + (term % TERMS)) * SERIALS + 1 + (serial % (SERIALS - 1));
}

/**
 * Builds a token that the log refuses, because it counts as very old. Only the leader that has granted it can store its
 * value, by replacing the token.
 */
export function leaderOnlyToken({ revision, term }: FillOrigin, serial: number): number {
  return fillToken({ revision: revision + REVISIONS / 2, term }, serial);
}

/**
 * Returns the revision at which the token was granted: the latest revision up to `current` with the token's low bits.
 * So a token from a revision that the shard has not reached counts as very old, and the result may be negative.
 */
export function fillRevision(token: number, current: number): number {
  const age = (current - Math.floor(token / (TERMS * SERIALS))) % REVISIONS;
  return current - (age < 0 ? age + REVISIONS : age);
}

/** Whether the token may be from this term. If not, the lease was certainly granted in another term. */
export function isOfTerm(token: number, term: number): boolean {
  return Math.floor(token / SERIALS) % TERMS === term % TERMS;
}
