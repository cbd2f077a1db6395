// Pure. Finds the limit that refuses writes, for a replica's status. A leader knows which write it has last refused, but
// forgets that when it hibernates. So the counters also tell whether a limit has space for a small write.
//
// Anonymous namespaces are left out. Any visitor can fill them, and could otherwise make the cluster seem degraded.

import { isAnonymousNamespace } from "../../../common/keys/anonymous-namespace.ts";
import { KEPT_WARN_SHARE, OUTCOMES_SHARE } from "../../../common/keys/budget.ts";
import type { Store } from "../../store/store.ts";
import type { Refusing } from "../../wire/status.ts";
import type { StorageOptions } from "../host/replica-options.ts";
import { keptBytesOf } from "./kept-data.ts";
import { isQuotaOfRecords, quotaOf } from "./storage-limits.ts";

/** The size of an ordinary small write, such as a session with its key. */
const SMALL_WRITE_BYTES = 1024;
/** How long a refusal is reported if no space is freed. The refused value may have been unusually large. */
export const REFUSAL_MS = 60_000;

export type Counters = Pick<Store, "outcomeQueues" | "usage">;
type Limit = Omit<Refusing, "isCertain">;

export interface LastRefusal extends Limit {
  readonly atMs: number;
  /** The result of `keptBytesBelow` at that time. */
  readonly keptBytes: number;
}

interface Situation {
  readonly counters: Counters;
  readonly mayHaveDeadRows: boolean;
  readonly last: LastRefusal | undefined;
  readonly nowMs: number;
}

export function refusingOf(options: StorageOptions, situation: Situation): Refusing | undefined {
  const found = refusingLimitOf(options, situation);
  if (found?.limit !== "quota") return found;
  const isOfRecords = isQuotaOfRecords(options, situation.counters.usage.of(found.namespace ?? ""));
  return isOfRecords ? { ...found, isOfRecords } : found;
}

function refusingLimitOf(
  options: StorageOptions,
  { counters, last, mayHaveDeadRows, nowMs }: Situation,
): Refusing | undefined {
  const full = fullLimitOf(options, counters);
  const counted = full && { ...full, isCertain: !mayHaveDeadRows };
  if (last === undefined || nowMs - last.atMs >= REFUSAL_MS) return counted;
  const { limit, namespace, isEndUsers, keptBytes } = last;
  const hasFreed = keptBytesBelow(options, counters, namespace) <= keptBytes - SMALL_WRITE_BYTES;
  // A limit that is full for all callers matters more than the share of end users.
  if (hasFreed || (isEndUsers === true && counted !== undefined)) return counted;
  return { limit, namespace, isEndUsers, isCertain: true };
}

/** Returns what to remember of a write that `limit` has refused, or undefined if the status leaves that limit out. */
export function refusalToReport(
  options: StorageOptions,
  counters: Counters,
  limit: Limit,
  atMs: number,
): LastRefusal | undefined {
  if (isAnonymousNamespace(limit.namespace ?? "")) return undefined;
  return { ...limit, atMs, keptBytes: keptBytesBelow(options, counters, limit.namespace) };
}

/** The bytes that the namespace's quota cannot evict, or without a namespace the budget. */
function keptBytesBelow({ namespaces }: StorageOptions, { usage }: Counters, namespace?: string): number {
  if (namespace !== undefined) return keptBytesOf(namespaces, namespace, usage.of(namespace), "quota");
  return usage.sumOf((name, counts) => keptBytesOf(namespaces, name, counts, "budget"));
}

/** Returns a limit in which kept data and idempotency records leave no space for a small write. */
function fullLimitOf(options: StorageOptions, counters: Counters): Limit | undefined {
  const { outcomeQueues } = counters;
  const isFull = (limitBytes: number, outcomeBytes: number, namespace?: string): boolean => {
    const heldBytes = keptBytesBelow(options, counters, namespace) + outcomeBytes;
    // A limit of a few kilobytes would otherwise seem full while it is empty.
    return heldBytes > Math.max(limitBytes - SMALL_WRITE_BYTES, limitBytes * KEPT_WARN_SHARE);
  };
  const isQuotaFull = (namespace: string): boolean => {
    const quota = quotaOf(options, namespace);
    if (quota === Number.POSITIVE_INFINITY || isAnonymousNamespace(namespace)) return false;
    return isFull(quota, Math.min(outcomeQueues.bytesIn(namespace), quota * OUTCOMES_SHARE), namespace);
  };
  if (isFull(options.storageBytesMax, outcomeQueues.bytes)) return { limit: "budget" };
  // Each replica has its own order of namespaces, and all should name the same one.
  const [namespace] = [...counters.usage.names()].filter(isQuotaFull).sort();
  return namespace === undefined ? undefined : { limit: "quota", namespace };
}
