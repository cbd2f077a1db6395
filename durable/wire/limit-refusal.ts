// Pure. What a replica answers when a limit of the platform has stopped its storage.

import { quotaResetsInMs } from "../../common/plan-limits.ts";
import type { StorageLimit } from "../persistence/port/storage-limit.ts";
import type { Refusal } from "./protocol.ts";

export const LIMIT_REASONS: Readonly<Record<StorageLimit, string>> = {
  full: "the shard's Durable Object is full: delete values, or add a shard",
  quota: "the free plan's daily quota of rows written is used up, and resets at 00:00 UTC",
};

const VOLUME_REASON = "the container's volume is nearly full: enlarge it, or delete values";

/** A host that defines `isDiskFull` keeps all shards on one volume, so another shard would add no space. */
interface Host {
  readonly isDiskFull?: (() => boolean) | undefined;
}

/** Returns what a caller is told about a limit that the storage of this host has reached. */
export function limitReason(limit: StorageLimit, host: Host): string {
  return limit === "full" && host.isDiskFull !== undefined ? VOLUME_REASON : LIMIT_REASONS[limit];
}

export function limitRefusal(limit: StorageLimit, host: Host, nowMs: number): Extract<Refusal, { status: "full" }> {
  const refusal = { status: "full", reason: limitReason(limit, host) } as const;
  return limit === "quota" ? { ...refusal, resetsInMs: quotaResetsInMs(nowMs) } : refusal;
}
