// Sends the copy of one slot to the target: the rows while writes go on, and what is left once the slot is frozen.
// slot-copy.ts says what to send. Platform-free.

import { invariant } from "../../raft/invariant.ts";
import type { ImportMutation, MoveId, MoveMutation } from "../../store/slots/slot-mutation.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { WritePath } from "../writes/write-path.ts";
import { BrokenOff, NoCapacity, type Steps } from "./move-steps.ts";
import type { SlotMigration, Total } from "./slot-copy.ts";

/**
 * Maximum number of times that all changes are sent before the slot is frozen. A slot that is written faster than it
 * can be sent reaches this number.
 */
const ROUNDS_MAX = 8;

export class MigrationSender {
  readonly #context: ReplicaContext;
  readonly #writes: WritePath;
  readonly #steps: Steps;
  readonly #id: MoveId;
  readonly #copy: SlotMigration;

  constructor(context: ReplicaContext, writes: WritePath, steps: Steps, id: MoveId, copy: SlotMigration) {
    this.#context = context;
    this.#writes = writes;
    this.#steps = steps;
    this.#id = id;
    this.#copy = copy;
  }

  /**
   * Announces the copy and sends its first chunk. If the target has no room, the source cancels the beginning of the
   * move in its own log.
   */
  async begin(from: number): Promise<void> {
    const walk = this.#copy.size((key) => this.#context.admission.isKept(key));
    let at = walk.next();
    while (at.done !== true) {
      await this.#steps.pause(0);
      at = walk.next();
    }
    const first = this.#copy.next();
    try {
      await this.#steps.targetDone({
        mutation: { kind: "move", step: "import", ...this.#id, from },
        ...(first === undefined ? {} : { followedBy: { kind: "import", ...this.#id, ...first } }),
        size: at.value,
      });
    } catch (error) {
      if (error instanceof NoCapacity) await this.#steps.own({ step: "thaw", ...this.#id });
      throw error;
    }
  }

  /**
   * Sends chunks until one more chunk can hold the rest, or until ROUNDS_MAX. That rest is sent while the slot is
   * frozen: several chunks to a distant target would take longer than the freeze may last.
   */
  async sendWhileWritten(): Promise<void> {
    let round = 0;
    /** Number of changes that were made before this round and are still to be sent. */
    let due = 0;
    while (round < ROUNDS_MAX && !this.#copy.fitsOneChunk) {
      if (this.#copy.isOverrun) throw new BrokenOff();
      if (this.#copy.hasWalked && due <= 0) {
        round++;
        due = this.#copy.changed;
      }
      const chunk = this.#copy.next();
      if (chunk === undefined) return;
      due -= chunk.rows.length + chunk.removals.length + chunk.records.length;
      await this.#steps.targetDone({ mutation: { kind: "import", ...this.#id, ...chunk } });
    }
  }

  /**
   * Freezes the slot, sends the rest of its copy, and has the target seal the copy. Race: a write that is in the log
   * before the freeze belongs to the copy, so the freeze must be applied first. If there is no such write, the rows are
   * final, and the rest is sent at once.
   */
  async freeze(isInTime: () => boolean): Promise<void> {
    invariant(this.#steps.frozenUntilMs !== undefined, "every freeze has a deadline");
    const isLast = !this.#writes.mayChange(this.#id.slot);
    const frozen = this.#steps.ownDone({ step: "freeze", ...this.#id });
    if (!isLast) await frozen;
    // Waits until the freeze and the sending have both ended, even if one has failed. The caller then thaws the slot,
    // so no step may still be running.
    for (const ended of await Promise.allSettled([frozen, this.#sendRest(isInTime)])) {
      if (ended.status === "rejected") throw ended.reason;
    }
  }

  /**
   * Sends the rest of a frozen slot, and the totals that the target must reach. One call carries everything if it fits.
   */
  async #sendRest(isInTime: () => boolean): Promise<void> {
    let last: ImportMutation | undefined;
    let total: Total | undefined;
    while (total === undefined) {
      for (let chunk = this.#copy.next(); chunk !== undefined; chunk = this.#copy.next()) {
        if (last !== undefined) await this.#steps.targetDone({ mutation: last });
        if (!isInTime()) throw new BrokenOff();
        last = { kind: "import", ...this.#id, ...chunk };
      }
      total = await this.#total(isInTime);
    }
    const seal: MoveMutation = { kind: "move", step: "seal", ...this.#id, ...total };
    await this.#steps.targetDone(last === undefined ? { mutation: seal } : { mutation: last, followedBy: seal });
  }

  /**
   * The totals that the target must reach. Undefined: purged rows were deleted during the count, so there is more to
   * send.
   */
  async #total(isInTime: () => boolean): Promise<Total | undefined> {
    invariant(this.#copy.hasWalked && this.#copy.changed === 0, "all rows are sent before the slot is sealed");
    const walk = this.#copy.total();
    for (let at = walk.next(); ; at = walk.next()) {
      if (at.done === true) return this.#copy.changed === 0 ? at.value : undefined;
      await this.#steps.pause(0);
      if (!isInTime()) throw new BrokenOff();
    }
  }
}
