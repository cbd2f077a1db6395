// Pure. What a replica answers when a limit of the platform has stopped its storage.

import { ACCOUNT_REASON, quotaResetsInMs } from "../../common/plan-limits.ts";
import type { ReplicaStorage } from "../persistence/port/replica-storage.ts";
import type { StorageLimit } from "../persistence/port/storage-limit.ts";
import type { Refusal } from "./protocol.ts";

export const LIMIT_REASONS: Readonly<Record<StorageLimit, string>> = {
  full: "the shard's Durable Object is full: delete values, or add a shard",
  quota: "the free plan's daily quota of rows written is used up, and resets at 00:00 UTC",
};

/** Why it takes time, and no purge, to free a limit that kept idempotency records fill. */
export const RECORDS_STAY = "the records of chosen idempotency keys stay for 24 hours";

const VOLUME_REASON = "the container's volume is nearly full: enlarge it, or delete values";

/** Says whether all shards share the space that is used up. Another shard would then add none. */
interface Host {
  /** Defined if the host keeps all shards on one volume. */
  readonly isDiskFull?: (() => boolean) | undefined;
  readonly storage?: Pick<ReplicaStorage, "reserve"> | undefined;
}

/** Returns what a caller is told about a limit that the storage of this host has reached. */
export function limitReason(limit: StorageLimit, host: Host): string {
  if (limit === "full" && host.storage?.reserve?.isAccountFull === true) return ACCOUNT_REASON;
  return limit === "full" && host.isDiskFull !== undefined ? VOLUME_REASON : LIMIT_REASONS[limit];
}

export function limitRefusal(limit: StorageLimit, host: Host, nowMs: number): Extract<Refusal, { status: "full" }> {
  const refusal = { status: "full", reason: limitReason(limit, host) } as const;
  return limit === "quota" ? { ...refusal, resetsInMs: quotaResetsInMs(nowMs) } : refusal;
}
