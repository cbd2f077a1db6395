// Pure. Advises on replicas that are unhealthy, and on shards that cannot commit.
//
// The rule: a failed call alone is no evidence against a replica, because the platform or the network may be at fault.
// So the advice names a replacement only for a fault that a replica reports, or that the health check has confirmed.
// It leaves restarts and recoveries to the runbook, which first has the operator read the error.

import { FORMAT_ADVICE } from "../../common/format.ts";
import { ACCOUNT_CURE } from "../../common/plan-limits.ts";
import type { ReplicaView, ShardView } from "../../worker/admin/admin-schemas.ts";
import { isOverloaded, platformLimitAt } from "../../worker/admin/faults.ts";
import { isOnlyLimited, replicasOf } from "../../worker/admin/limit-advice.ts";
import { SILENT_SUCCESSOR } from "../../worker/admin/silent-successor.ts";
import { ENLARGE_VOLUME, FREE_DATABASE, isAccountFull } from "../../worker/admin/storage-problems.ts";
import { refusesFormat } from "../shared/formats.ts";
import { shardNames } from "../view.ts";
import { adviceFor } from "./limits.ts";

/** A fault that the last health check has recorded. */
export interface RecordedFault {
  readonly name: string;
  readonly fault: string;
}

const FAILED_CALLS =
  "failed calls can be temporary: check cloudflarestatus.com, retry, and see docs/operate/runbooks/shards.md#shard-down";
const OWN_ERROR =
  "if a replica stays `failed`, read the log, and see docs/operate/runbooks/damage.md#a-replicas-storage-is-unreadable-or-lost";
const CATCHING_UP = "wait while it copies its shard; if this lasts, see docs/operate/runbooks/shards.md#a-replica-lags";
const ANOTHER_SUCCESSOR =
  "move back with `npx halo-cache home move <former region>`, or try another object with `npx halo-cache replica replace <shard> <replica> --region <former region>`";

/** The faults that an examination infers from failed calls. A replica reports the others, or its data shows them. */
const INFERRED: ReadonlySet<ReplicaView["fault"]> = new Set(["write_failed", "outbound", "inbound"] as const);

/** Returns the advice for shards that cannot commit. */
export function adviceForBlocked(blocked: readonly ShardView[]): string {
  const general = adviceFor(blocked, storageAdvice(blocked) ?? FAILED_CALLS);
  const waiting = blocked.filter(needsAnotherSuccessor);
  if (waiting.length === 0) return general;
  if (waiting.length === blocked.length) return ANOTHER_SUCCESSOR;
  return `for ${shardNames(waiting)}, ${ANOTHER_SUCCESSOR}; for the others, ${general}`;
}

/**
 * Whether the successor of the shard's only replica is silent, and another object would meet neither the same limit nor
 * the same format. Although only calls have failed, a replacement is then safe, because the successor does not vote.
 */
function needsAnotherSuccessor(shard: ShardView): boolean {
  return shard.cannotCommit === SILENT_SUCCESSOR && !isOnlyLimited(shard) && !shard.replicas.some(refusesFormat);
}

/** Returns the advice for the unhealthy or missing replicas of `affected`, which are some of `shards`. */
export function adviceForReplicas(
  affected: readonly ShardView[],
  shards: readonly ShardView[],
  recorded: readonly RecordedFault[],
): string {
  const replicas = replicasOf(affected.filter((shard) => !isOnlyLimited(shard)));
  return adviceFor(affected, adviceBeforeReplacing(shards) ?? adviceByEvidence(replicas, recorded));
}

function adviceByEvidence(replicas: readonly ReplicaView[], recorded: readonly RecordedFault[]): string {
  if (replicas.some(lacksVolume)) return ENLARGE_VOLUME;
  const failed = replicas.find((replica) => hasFailed(replica, recorded));
  if (failed === undefined) {
    if (replicas.every(({ health }) => health === "alive")) return CATCHING_UP;
    return replicas.some(({ error }) => error === "failed") ? `${FAILED_CALLS}; ${OWN_ERROR}` : FAILED_CALLS;
  }
  // The command names the replica, because the finding may also list others against which there is no evidence.
  const command = `npx halo-cache replica replace ${failed.shard} ${failed.replica}`;
  return `the health check replaces a replica that fails for 15 minutes; to do so now, run \`${command}\``;
}

function lacksVolume({ fault, volumeLow }: ReplicaView): boolean {
  return fault === "full" && volumeLow === true;
}

/** Whether the replica reports a fault of its own, or fails now as it did in the last health check. */
function hasFailed(replica: ReplicaView, recorded: readonly RecordedFault[]): boolean {
  const { name, health, fault } = replica;
  if (platformLimitAt(replica) !== undefined) return false;
  // The successor of an overloaded replica would only add a copy to the shard's load.
  if (fault === undefined) return health === "dead" && !isOverloaded(replica);
  return !INFERRED.has(fault) || recorded.some((found) => found.name === name && found.fault === fault);
}

/**
 * Returns advice if full storage, a format or damage stops a shard, because a new replica would not fix these. Returns
 * undefined for other causes.
 */
function storageAdvice(shards: readonly ShardView[]): string | undefined {
  if (shards.some(({ replicas }) => replicas.some(refusesFormat))) return FORMAT_ADVICE;
  const isDamaged = ({ fault }: ShardView["replicas"][number]) => fault === "damaged" || fault === "lost_entries";
  const damaged = shards.find(({ replicas }) => replicas.filter(isDamaged).length > replicas.length / 2);
  if (damaged !== undefined)
    return `if this persists, run \`npx halo-cache repair ${damaged.shard}\`: see docs/operate/runbooks/damage.md#repair-a-shard`;
  if (isAccountFull(shards)) return ACCOUNT_CURE;
  const isFull = ({ replicas }: ShardView) =>
    replicas.filter(({ fault }) => fault === "full").length > replicas.length / 2;
  if (!shards.some(isFull)) return undefined;
  return replicasOf(shards).some(lacksVolume) ? ENLARGE_VOLUME : FREE_DATABASE;
}

/**
 * Returns advice if replacing a replica would not help, could lose data, or is impossible. Returns undefined if a
 * replica can be replaced.
 */
function adviceBeforeReplacing(shards: readonly ShardView[]): string | undefined {
  const isBlocked = shards.some((shard) => shard.cannotCommit !== undefined && !isOnlyLimited(shard));
  if (isBlocked) return storageAdvice(shards) ?? "first follow the advice of the check `commits`";
  return shards.some(({ replicas }) => replicas.some(({ fault }) => fault === "diverged"))
    ? "run `npx halo-cache verify`, and read docs/operate/runbooks/damage.md#replicas-differ before you replace a replica"
    : storageAdvice(shards);
}
