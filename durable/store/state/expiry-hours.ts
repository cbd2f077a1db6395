// Pure. The hours in which a namespace's kept records expire, so that a refusal can say when space returns. They are
// packed into one number, because every checkpoint and every chunk of a snapshot contains those of all namespaces.
//
//   hours = latest hour × 2^BITS + bits        bit n is set if a record expires n hours before the latest
//
// Invariant: a set bit means that a stored record expires in that hour. A removal clears the bit even if other records
// share the hour, so the result may be too late, but never too early.

import { IDEMPOTENCY_RETENTION_MS } from "../../../common/keys/limits.ts";

const HOUR_MS = 3_600_000;
/** Live records expire within this many different hours. */
const BITS = IDEMPOTENCY_RETENTION_MS / HOUR_MS + 1;

/** The hours of a namespace without records. */
export const NO_HOURS = 0;

/** Returns the hours after a record with this expiry was added (1) or removed (-1). */
export function withExpiry(hours: number, expiresMs: number, sign: 1 | -1): number {
  const [before, bits] = unpacked(hours);
  const hour = Math.ceil(expiresMs / HOUR_MS);
  const latest = Math.max(before, hour);
  const aged = latest - before < BITS ? (bits << (latest - before)) & (2 ** BITS - 1) : 0;
  const bit = latest - hour < BITS ? 1 << (latest - hour) : 0;
  return latest * 2 ** BITS + (sign === 1 ? aged | bit : aged & ~bit);
}

/** A time after `nowMs` by which one of the records has expired. */
export function nextExpiryMs(hours: number, nowMs: number): number {
  const [latest, bits] = unpacked(hours);
  let foundMs = nowMs + IDEMPOTENCY_RETENTION_MS;
  for (let age = 0; age < BITS; age++) {
    const endMs = (latest - age) * HOUR_MS;
    if ((bits >> age) & 1 && endMs > nowMs) foundMs = Math.min(foundMs, endMs);
  }
  return foundMs;
}

function unpacked(hours: number): readonly [latest: number, bits: number] {
  return [Math.floor(hours / 2 ** BITS), hours % 2 ** BITS];
}
