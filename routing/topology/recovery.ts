// Pure. The first topology after a recovery (incarnation.ts). The standbys of the shards are from different moments, so
// their logs may disagree about a slot that moved shortly before the loss: two may own it, or none. This gives each
// slot one owner. The new Directory stores the result once, and each shard adopts it before its first answer
// (takeover.ts).

import type { Region } from "../regions/region.ts";
import { firstEpochOf } from "./incarnation.ts";
import { withoutEmptyShards } from "./retired-shards.ts";
import { movedEpochs } from "./slot-moves.ts";
import { type StandbyRegion, standbyRegionOf } from "./standby.ts";
import type { SlotMove, Topology } from "./topology.ts";

/** The state of a slot according to one shard's standby. */
export interface SlotClaim {
  readonly slot: number;
  /**
   * `owned`: the shard owns the slot. `sealed`: it has received all rows, and waits for the source's decision. `moved`:
   * it has given the slot away, and may have deleted some or all of its rows.
   */
  readonly state: "owned" | "sealed" | "moved";
  /** Epoch of the move that led to this state. 0: the shard has always owned the slot. */
  readonly move: number;
  /** Number of the attempt at that move. */
  readonly attempt: number;
}

/** The claims of each shard's standby, by shard number. A shard without a standby has no claims. */
export type ClaimsByShard = ReadonlyMap<number, { readonly claims: readonly SlotClaim[] }>;

export interface RecoveredSlot {
  readonly slot: number;
  readonly owner: number;
  /** The shard to which the slot should move after the recovery. Equal to `owner` if it should stay. */
  readonly target: number;
  /**
   * Whether the standbys disagree about the slot, so that it may have lost more than its owner's last writes. False for
   * the slots that an abandoned shard keeps, because the loss of that shard is reported as a whole.
   */
  readonly mayHaveLostData: boolean;
}

type ShardClaim = SlotClaim & { readonly shard: number };

/**
 * The epoch with which the logs of `incarnation` record their slots. Edges with an earlier epoch do not know the
 * owners.
 */
export function ownershipEpochOf(incarnation: number): number {
  return firstEpochOf(incarnation) + 1;
}

/**
 * Chooses the owner of each slot. `lost`: the last known topology of the lost home. `abandoned`: shards that begin empty,
 * and have no claims.
 */
export function recoveredSlots(
  lost: Topology,
  standbys: ClaimsByShard,
  abandoned: readonly number[] = [],
): readonly RecoveredSlot[] {
  const bySlot = claimsBySlot(lost.shards, standbys);
  const ofRemoved = claimsBySlot(lost.retired ?? [], standbys);
  const movedAt = movedEpochs(lost);
  const pending = new Map(lost.moves?.map(({ slot, to }) => [slot, to]));
  return lost.slots.map((listed, slot) => {
    const current = bySlot.get(slot) ?? [];
    // Also uses the claims of removed shards, unless the new owner's standby has the slot. A shard is removed as soon
    // as its last slot has left, so its standby may hold the only copy that survived.
    const hasArrived = current.some(({ state, move }) => state === "owned" && move >= (movedAt.get(slot) ?? 0));
    const claims = hasArrived || abandoned.includes(listed) ? current : [...current, ...(ofRemoved.get(slot) ?? [])];
    const best = bestOf(claims);
    // If an abandoned shard's slot has no claim, or only a former owner's, the slot begins empty. A former owner keeps
    // its claim for ever, so any rows that it still has may be arbitrarily old.
    if (abandoned.includes(listed) && (best === undefined || best.state === "moved")) {
      return { slot, owner: listed, target: pending.get(slot) ?? listed, mayHaveLostData: false };
    }
    const owner = best?.shard ?? listed;
    // The topology has recorded a move that the chosen standby does not have, so that move is made again.
    const isUndone = best !== undefined && owner !== listed && (movedAt.get(slot) ?? -1) >= best.move;
    const owners = claims.filter(({ state }) => state === "owned");
    const isAgreed = owners.length === 1 && owners[0] === best;
    // A slot without any claim is flagged only if it has moved. Otherwise it belongs to a shard without a standby,
    // whose loss is reported as a whole.
    const mayHaveLostData = best === undefined ? movedAt.has(slot) : isUndone || !isAgreed;
    return { slot, owner, target: pending.get(slot) ?? (isUndone ? listed : owner), mayHaveLostData };
  });
}

function claimsBySlot(shards: readonly { readonly shard: number }[], standbys: ClaimsByShard) {
  const all = shards.flatMap(({ shard }) => (standbys.get(shard)?.claims ?? []).map((one) => ({ ...one, shard })));
  return Map.groupBy(all, ({ slot }) => slot);
}

/** The newest complete claim of a slot. Without one, the newest incomplete claim. */
function bestOf(claims: readonly ShardClaim[]): ShardClaim | undefined {
  // A sealed claim counts only if the source decided this very attempt. Otherwise the source may have accepted more
  // writes.
  const isDecided = ({ move, attempt }: ShardClaim) =>
    claims.some((other) => other.state === "moved" && other.move === move && other.attempt === attempt);
  const complete = claims.filter((one) => one.state === "owned" || (one.state === "sealed" && isDecided(one)));
  return (complete.length > 0 ? complete : claims).toSorted((one, other) => other.move - one.move)[0];
}

/**
 * The last topology of a lost home, with all replicas in the new home and one owner for each slot. Unfinished moves
 * begin again. `bootstrap`: the topology that follows from the variables of the new incarnation.
 */
export function recoveredTopology(
  lost: Topology,
  bootstrap: Topology,
  standbys: ClaimsByShard,
  abandoned: readonly number[] = [],
): Topology {
  const placed = bootstrap.shards[0]?.replicas[0];
  if (placed === undefined) throw new Error("a topology has shards with replicas");
  const { cluster, mainHome, nextShard } = lost;
  const slots = recoveredSlots(lost, standbys, abandoned);
  // Brings a removed shard back if only its standby has some slot. It is removed again once that slot has moved.
  const revived = (lost.retired ?? []).filter(({ shard }) => slots.some(({ owner }) => owner === shard));
  const countOf = (shard: number) =>
    (lost.shards.find((one) => one.shard === shard) ?? lost.shards[0])?.replicas.length;
  const shards = [...lost.shards, ...revived].map(({ shard }) => ({
    shard,
    replicas: Array.from({ length: countOf(shard) ?? 1 }, (_, replica) => ({ ...placed, replica })),
    since: bootstrap.epoch,
  }));
  // A move must be newer than what the logs record of its slot: see `ownershipEpochOf`.
  const epoch = bootstrap.epoch + 2;
  const moves = slots.flatMap(({ slot, owner, target }): SlotMove[] =>
    owner === target ? [] : [{ slot, from: owner, to: target, epoch }],
  );
  return withoutEmptyShards({
    cluster,
    epoch,
    ...(mainHome === undefined ? {} : { mainHome }),
    shards,
    slots: slots.map(({ owner }) => owner),
    ...(moves.length === 0 ? {} : { moves }),
    ...(nextShard === undefined ? {} : { nextShard }),
  });
}

/**
 * Whether a recovery may have missed data, because it has looked in a region without the standbys. Such a region can still
 * have the read replicas of some shards. In the right region, a standby without a log is that of a shard without writes.
 */
export function mayBeWrongRegion(
  from: Region,
  setting: StandbyRegion,
  lost: Topology,
  standbys: ReadonlyMap<number, { readonly index: number }>,
): boolean {
  const asked = lost.shards.filter(({ shard }) => standbys.has(shard));
  const empty = asked.filter(({ shard }) => standbys.get(shard)?.index === 0);
  return empty.some(({ replicas }) => empty.length === asked.length || standbyRegionOf(setting, replicas) !== from);
}
