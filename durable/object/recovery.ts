// An object's part in the recovery of a cluster that has lost its home (routing/topology/incarnation.ts). A read
// replica hands over its data. The first replica of each shard in the new home takes it over, before it answers
// anything.

import { ExpectedError } from "../../common/expected-error.ts";
import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { firstSlotsOf } from "../../routing/topology/bootstrap-topology.ts";
import { firstEpochOf } from "../../routing/topology/incarnation.ts";
import { memberId, parseReplicaName } from "../../routing/topology/replica-name.ts";
import { generationIn } from "../../routing/topology/topology.ts";
import type { ObjectSettings } from "../../settings/read.ts";
import type { SnapshotCursor } from "../persistence/port/replica-storage.ts";
import { SqlReplicaStorage } from "../persistence/sql-storage.ts";
import { tablesWithFormat } from "../persistence/stored-format.ts";
import type { Ownership } from "../shard/host/ownership.ts";
import { completeStandby, emptyStandbyPart, standbyPart, takeOver } from "../shard/standby/takeover.ts";
import { slotClaims } from "../store/recovered-slots.ts";
import { disposed } from "../wire/disposed.ts";
import type { StandbyPart } from "../wire/peer-message.ts";
import type { StoredStandby } from "../wire/status.ts";
import type { HaloEnv } from "../wire/stubs/namespaces.ts";
import { standbyIn } from "../wire/stubs/standbys.ts";
import type { OpenReplica } from "./open-replica.ts";

/** Key in the object's key-value storage: present once this object has taken over a standby. */
const TAKEN_OVER_KEY = "taken_over";

/**
 * Maximum number of attempts to fetch one part of a standby. The object that hands it over restarts once, and then
 * answers.
 */
const PART_TRIES_MAX = 5;
/** How long one attempt may take. A lost call may never end, and no replica runs here in the meantime. */
export const STANDBY_PART_MS_MAX = 20_000;

interface HolderParts {
  readonly env: HaloEnv;
  readonly storage: DurableObjectStorage;
  readonly settings: Pick<ObjectSettings, "HALO_INCARNATION">;
  readonly ownership: Ownership;
  readonly timers: Pick<ReplicaTimers, "after">;
}

export class StandbyHolder {
  readonly #parts: HolderParts;
  /** The standby data that this object hands over. It never changes again. */
  #handedOver: SqlReplicaStorage | undefined;
  #takingOver: Promise<void> | undefined;

  constructor(parts: HolderParts) {
    this.#parts = parts;
  }

  /**
   * Describes the standby data in this object. `open` is the running replica, if there is one. `topology` is the stored
   * topology, which may belong to a lost home.
   */
  status(name: string, open: OpenReplica | undefined, topology: StoredStandby["topology"]): StoredStandby {
    // Without a topology, the object has never run a replica and may not be part of the cluster, so it stores nothing.
    if (topology === null) return { index: 0, writtenMs: 0, keys: 0, claims: [], topology };
    if (open?.isReadReplica === true) open.replica.storeAll();
    const standby = open?.storage ?? completeStandby(this.#stored(name));
    const { checkpointIndex: index, checkpointState } = standby;
    const firstSlots = firstSlotsOf(topology, parseReplicaName(name)?.shard ?? 0);
    const claims = index === 0 ? [] : slotClaims(standby.shardMetadata(), firstSlots);
    return { index, writtenMs: checkpointState.clockMs, keys: checkpointState.keys, claims, topology };
  }

  /** Returns the part of the standby data that follows `after`. Must not be called while a replica runs here. */
  part(name: string, after: SnapshotCursor | undefined): StandbyPart {
    this.#handedOver ??= completeStandby(this.#stored(name));
    return standbyPart(this.#handedOver, after);
  }

  /**
   * Starts or joins the takeover of a standby, which must finish before this object's replica first runs. Returns
   * undefined if no takeover is needed.
   */
  takingOver(name: string): Promise<void> | undefined {
    const { settings, storage } = this.#parts;
    const { number } = settings.HALO_INCARNATION;
    if (number === 1 || this.#takingOver !== undefined) return this.#takingOver;
    const identity = parseReplicaName(name);
    const isFirst = identity?.replica === 0 && identity.generation === generationIn(firstEpochOf(number));
    if (!isFirst || storage.kv.get(TAKEN_OVER_KEY) !== undefined) return undefined;
    this.#takingOver = this.#takeOver(name).finally(() => {
      this.#takingOver = undefined;
    });
    return this.#takingOver;
  }

  async #takeOver(name: string): Promise<void> {
    const { env, ownership, settings, storage, timers } = this.#parts;
    const { number, from, abandoned } = settings.HALO_INCARNATION;
    const identity = parseReplicaName(name);
    if (identity === undefined || from === undefined) throw new ExpectedError(`${name} has no standby to take over`);
    const { cluster, shard } = identity;
    const source = { cluster, shard, epoch: firstEpochOf(number - 1) };
    // The Directory has seen the standbys of all shards, so its topology says which slots this one keeps.
    const successor = { member: memberId(identity), shard, topology: ownership.view.topology };
    const isAbandoned = abandoned.includes(shard);
    await takeOver(this.#stored(name), successor, async (after) => {
      // Does not ask an abandoned standby, even if it answers again by now: the slots' owners were chosen without it.
      if (isAbandoned) return emptyStandbyPart();
      for (let tries = 1; ; tries++) {
        const standby = standbyIn(env, from, source);
        const part = standby.stub.handOver(standby.name, after).then(disposed);
        const reply = await inTime(part, STANDBY_PART_MS_MAX, timers, async (error) => {
          if (tries >= PART_TRIES_MAX) throw error ?? new ExpectedError(`the standby in ${from} does not answer`);
        });
        if (reply?.status === "ok") return reply;
      }
    });
    storage.kv.put(TAKEN_OVER_KEY, true);
    log.info(isAbandoned ? "standby_abandoned" : "standby_taken_over", { replica: name, from });
  }

  #stored(name: string): SqlReplicaStorage {
    const { ownership, storage } = this.#parts;
    const membership = ownership.bootstrapMembership(parseReplicaName(name)?.shard ?? 0);
    return new SqlReplicaStorage(tablesWithFormat(storage), membership);
  }
}
