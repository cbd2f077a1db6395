// An object's part in an operator's shard repair (object/shard-repair.ts). The repair takes many calls, so that each
// stays within the platform's limit of processor time. The object runs no replica meanwhile.

import { ExpectedError } from "../../common/expected-error.ts";
import { log } from "../../common/telemetry/log.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { memberId, parseReplicaName } from "../../routing/topology/replica-name.ts";
import type { ObjectSettings } from "../../settings/read.ts";
import { limitOf } from "../persistence/port/storage-limit.ts";
import { tablesWithFormat } from "../persistence/stored-format.ts";
import type { Ownership } from "../shard/host/ownership.ts";
import { disposed } from "../wire/disposed.ts";
import type { ShardRepairReply, ShardRepairRequest } from "../wire/shard-repair.ts";
import { type HaloEnv, stubOf } from "../wire/stubs/namespaces.ts";
import { STANDBY_PART_MS_MAX } from "./recovery.ts";
import { type ReadStandby, ShardRepair, type ShardRepairEnd } from "./shard-repair.ts";

/** Key in the object's key-value storage: until when no replica may start. */
const REPAIR_KEY = "repairing_until";
/** How long after its last step an abandoned repair keeps the replica from starting. */
const REPAIR_HOLD_MS = 30_000;
/** Number of snapshot parts that one call copies. */
const PARTS_PER_CALL = 128;

interface ShardRepairerParts {
  readonly env: HaloEnv;
  readonly storage: DurableObjectStorage;
  readonly settings: Pick<ObjectSettings, "HALO_STANDBY">;
  readonly ownership: Ownership;
  readonly timers: ReplicaTimers;
}

export class ShardRepairer {
  readonly #parts: ShardRepairerParts;
  #job:
    | { readonly accept: ShardRepairRequest["accept"]; readonly steps: AsyncGenerator<void, ShardRepairEnd> }
    | undefined;
  #isStepping = false;

  constructor(parts: ShardRepairerParts) {
    this.#parts = parts;
  }

  /** Keeps a replica from starting here, even after a restart. Otherwise a client would start one between two steps. */
  hold(): void {
    this.#parts.storage.kv.put(REPAIR_KEY, this.#parts.timers.now() + REPAIR_HOLD_MS);
  }

  /** Called before a replica starts. Throws during a repair, and forgets one that was abandoned. */
  assertNoRepair(): void {
    const { storage, timers } = this.#parts;
    const isHeld = this.#isStepping || timers.now() < (storage.kv.get<number>(REPAIR_KEY) ?? 0);
    if (isHeld) throw new ExpectedError("this replica is being repaired");
    this.#job = undefined;
  }

  /** Runs the next step of the repair. Must not be called while a replica runs here. */
  async step(request: ShardRepairRequest): Promise<ShardRepairReply> {
    if (this.#isStepping) return { status: "refused", reason: "another repair of this shard is running" };
    this.#isStepping = true;
    const reply = await this.#advance(request).catch(refusalFor);
    this.#isStepping = false;
    if (reply.status === "working") this.hold();
    else {
      this.#job = undefined;
      this.#parts.storage.kv.delete(REPAIR_KEY);
    }
    if (reply.status === "repaired") {
      const { source, keys, lostSlots, lostEntries } = reply;
      const found = { source, keys, lostSlots: lostSlots.length, lostEntries };
      log.warn("shard_repaired", { replica: request.to, ...found });
    }
    return reply;
  }

  async #advance(request: ShardRepairRequest): Promise<ShardRepairReply> {
    if (this.#job?.accept !== request.accept) this.#job = { accept: request.accept, steps: this.#begin(request) };
    const { steps } = this.#job;
    for (let parts = 0; parts < PARTS_PER_CALL; parts++) {
      const step = await steps.next();
      if (step.done === true) return step.value;
    }
    return { status: "working" };
  }

  #begin(request: ShardRepairRequest): AsyncGenerator<void, ShardRepairEnd> {
    const { env, ownership, settings, storage, timers } = this.#parts;
    const identity = parseReplicaName(request.to);
    if (identity === undefined) throw new ExpectedError(`${request.to} is not the name of a replica`);
    const { shard } = identity;
    const standby = ownership.standby(shard, settings.HALO_STANDBY);
    // A silent standby stops the repair, because it may have the only intact copy, which the repair would replace.
    const readStandby: ReadStandby | undefined =
      standby &&
      (async (after) => {
        const call = stubOf(env, standby).readStandby(standby.name, after).then(disposed);
        const part = await inTime(call, STANDBY_PART_MS_MAX, timers);
        if (part !== undefined) return part;
        throw new ExpectedError(
          `the standby in ${standby.region} does not answer: try again, or set HALO_STANDBY to off`,
        );
      });
    const self = { member: memberId(identity), shard, topology: ownership.view.topology };
    return new ShardRepair(tablesWithFormat(storage), self, request).run(readStandby);
  }
}

function refusalFor(error: unknown): ShardRepairReply {
  const reason = limitOf(error) === "full" ? "the database has no space for a second copy of the data" : undefined;
  return { status: "refused", reason: reason ?? (error instanceof Error ? error.message : String(error)) };
}
