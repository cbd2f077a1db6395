// What the read paths of voters and of read replicas share. Platform-free.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";

/**
 * Reads the store. `atMs`: the time by which it judges expiry. The read's level held at that time, which may be in the
 * past. Race: a leader may be deposed while a read waits, and its successor may extend a lifetime. So a wait never
 * advances `atMs`.
 */
export type Answer<T> = (level: ConsistencyLevel, atMs: number) => T | Promise<T>;
