// Sends one slot to the target: its rows while writes continue, and the last changes once the slot is frozen.
// slot-transfer.ts says what to send. Platform-free.

import { invariant } from "../../../common/invariant.ts";
import type { ImportMutation, MoveId, MoveMutation } from "../../store/commands/slot-mutation.ts";
import { mutationBytes } from "../../store/mutations.ts";
import type { CommitPipeline } from "../commit/commit-pipeline.ts";
import type { Services } from "../mechanisms/services.ts";
import { ArrivalCounter } from "./arrival-counter.ts";
import { itemsOf } from "./call-size.ts";
import type { Reservation } from "./chunk-budget.ts";
import { MoveInterrupted, NoCapacity, type Steps } from "./move-steps.ts";
import type { ReadPace } from "./read-pace.ts";
import type { SlotTransfer, Total } from "./slot-transfer.ts";

/**
 * Maximum number of times that all changes are sent before the slot is frozen. A slot that is written faster than it
 * can be sent reaches this number.
 */
const ROUNDS_MAX = 8;

interface MoveSenderDeps extends Services<"admission"> {
  readonly commits: Pick<CommitPipeline, "mayChange">;
}

export class MoveSender {
  readonly #deps: MoveSenderDeps;
  readonly #steps: Steps;
  readonly #id: MoveId;
  readonly #transfer: SlotTransfer;
  readonly #pace: ReadPace;

  constructor(deps: MoveSenderDeps, steps: Steps, id: MoveId, transfer: SlotTransfer, pace: ReadPace) {
    this.#deps = deps;
    this.#steps = steps;
    this.#id = id;
    this.#transfer = transfer;
    this.#pace = pace;
  }

  /**
   * Starts the import at the target and sends the first chunk. If the target has no capacity, the source thaws the slot
   * in its own log.
   */
  async begin(from: number, reservation: Reservation): Promise<void> {
    const walk = this.#transfer.size(new ArrivalCounter(this.#deps.admission));
    let at = await this.#paced(() => walk.next());
    while (at.done !== true) at = await this.#paced(() => walk.next());
    const chunk = await this.#paced(() => this.#transfer.next());
    const first = chunk && ({ kind: "import", ...this.#id, ...chunk } as const);
    // A slot with further pages keeps its whole reservation. The size of the rows leaves out the idempotency records,
    // which the chunk includes.
    if (first !== undefined && this.#transfer.hasReadAll) {
      reservation.lowerTo(Math.max(at.value.bytes, mutationBytes(first)), itemsOf(first));
    }
    try {
      await this.#steps.targetDone({
        mutation: { kind: "move", step: "import", ...this.#id, from },
        ...(first === undefined ? {} : { followedBy: first }),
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
  async catchUp(): Promise<void> {
    let round = 0;
    /** Number of changes that were made before this round and are still to be sent. */
    let due = 0;
    while (round < ROUNDS_MAX && !this.#transfer.fitsOneChunk) {
      if (this.#transfer.isOverrun) throw new MoveInterrupted();
      if (this.#transfer.hasReadAll && due <= 0) {
        round++;
        while (await this.#paced(() => this.#transfer.recheckPage()));
        due = this.#transfer.changed;
      }
      const chunk = await this.#paced(() => this.#transfer.next());
      if (chunk === undefined) return;
      // Caps `due` at the changes that are left, because a record that has expired meanwhile is never sent.
      due = Math.min(due - itemsOf(chunk), this.#transfer.changed);
      await this.#steps.targetDone({ mutation: { kind: "import", ...this.#id, ...chunk } });
    }
  }

  /**
   * Runs `read` at the pace of read-pace.ts. Reads of a frozen slot are not paced, because writers wait for them. Only
   * the chunk budget limits those reads.
   */
  #paced<T>(read: () => T): Promise<T> {
    return this.#pace.run(this.#transfer, () => {
      // The leadership may have ended during the pause, and a snapshot may have replaced the store.
      this.#steps.check();
      // Keeps the group awake. Without clients, it would become quiescent while the rows of large slots are counted.
      this.#steps.noteProgress();
      return read();
    });
  }

  /**
   * Freezes the slot, sends its last changes, and has the target seal the import. If a write of the slot may come
   * before the freeze in the log, this first waits until the freeze is applied, because that write must be moved too.
   * Otherwise the rows are final, and the rest is sent at once.
   */
  async freeze(isInTime: () => boolean): Promise<void> {
    invariant(this.#steps.frozenUntilMs !== undefined, "every freeze has a deadline");
    const isLast = !this.#deps.commits.mayChange(this.#id.slot);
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
      await this.#recheck(isInTime);
      for (let chunk = this.#transfer.next(); chunk !== undefined; chunk = this.#transfer.next()) {
        if (last !== undefined) await this.#steps.targetDone({ mutation: last });
        if (!isInTime()) throw new MoveInterrupted();
        last = { kind: "import", ...this.#id, ...chunk };
      }
      total = await this.#total(isInTime);
    }
    const seal: MoveMutation = { kind: "move", step: "seal", ...this.#id, ...total };
    await this.#steps.targetDone(last === undefined ? { mutation: seal } : { mutation: last, followedBy: seal });
  }

  /** Finds the rows that purges have changed. That needs no call to the target. */
  async #recheck(isInTime: () => boolean): Promise<void> {
    while (this.#transfer.recheckPage()) {
      await this.#steps.pause(0);
      if (!isInTime()) throw new MoveInterrupted();
    }
  }

  /**
   * Counts the totals that the target must reach. Returns undefined if purged rows were deleted during the count,
   * because there is then more to send.
   */
  async #total(isInTime: () => boolean): Promise<Total | undefined> {
    invariant(this.#transfer.hasWalked && this.#transfer.changed === 0, "all rows are sent before the slot is sealed");
    const walk = this.#transfer.total();
    for (let at = walk.next(); ; at = walk.next()) {
      if (at.done === true) return this.#transfer.changed === 0 ? at.value : undefined;
      await this.#steps.pause(0);
      if (!isInTime()) throw new MoveInterrupted();
    }
  }
}
