// What the read paths of voters and of read replicas share. Platform-free.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";

/**
 * Reads the store, and judges expiry by the time `atMs`. The read's level held at that time, which may be in the past.
 * A wait never advances `atMs`, because the leader may be deposed meanwhile, and its successor may extend a lifetime.
 */
export type Answer<T> = (level: ConsistencyLevel, atMs: number) => T | Promise<T>;
