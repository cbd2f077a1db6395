// What mutations need from the lock queue. Platform-free.

import { slotOf } from "../../../routing/slots.ts";
import type { Mutation, TransactionMutation } from "../../store/command.ts";
import { keysOf } from "../../store/commands/transaction.ts";
import { conditionsHold } from "../../store/model/conditions.ts";
import { mutationBytes } from "../../store/mutations.ts";
import { mayConcern } from "../../store/state/shard-metadata.ts";
import type { Ports } from "../host/replica-options.ts";
import { LOCKED_REASON, type LockQueue, type Waiter } from "./lock-queue.ts";
import type { PendingWrite, WriteResult } from "./pending-write.ts";
import type { Services } from "./services.ts";

export const LOCKED: WriteResult = { status: "not_applied", reason: LOCKED_REASON };

/** Queues the writes as soon as all their keys are free, so they keep their order. Returns whether they have to wait. */
export function whenUnlocked(
  locks: LockQueue,
  writes: readonly PendingWrite[],
  enqueue: (write: PendingWrite) => void,
): boolean {
  const claim = locks.isIdle ? undefined : claimOf(writes.map(({ mutation }) => mutation));
  const settle = (isFree: boolean): void => {
    for (const write of writes) {
      if (isFree) enqueue(write);
      else write.settle(LOCKED);
    }
  };
  if (claim === undefined || locks.isFree(claim)) {
    settle(true);
    return false;
  }
  const bytes = writes.reduce((sum, write) => sum + write.bytes, 0);
  locks.wait({ ...claim, bytes, deadlineMs: Math.min(...writes.map(({ deadlineMs }) => deadlineMs)), settle });
  return true;
}

function claimOf(mutations: readonly Mutation[]): Pick<Waiter, "keys" | "mode" | "owner" | "aborts"> {
  const [owner] = mutations.map((one) => ("owner" in one ? one.owner : undefined));
  const keyed = mutations.filter((one) => "key" in one);
  if (keyed.length > 0) return { keys: keyed.flatMap(keysOf), mode: "write", owner };
  const wide = mutations.filter((one) => one.kind === "purge" || (one.kind === "move" && one.step === "freeze"));
  const covers = (key: string) =>
    wide.some((one) => (one.kind === "purge" ? mayConcern(one.scope, key) : one.slot === slotOf(key)));
  return { keys: wide.length === 0 ? [] : covers, mode: "write", owner, aborts: true };
}

export interface Latch {
  /**
   * Whether a comparison will probably fail, in a transaction without an else branch. Such a transaction gets no latch.
   * On a hot key, most transactions are futile, and each would delay all others by a commit.
   */
  readonly isFutile: boolean;
  /** Must be called once, outside a turn. */
  release(): void;
}

type ClaimsDeps = Ports<"timers"> & Services<"driver" | "locks">;

/**
 * Latches the keys of one shard's part of a transaction. Resolves to undefined if the keys were not free by `untilMs`,
 * or if the leadership has ended.
 */
export function latchPart(
  deps: ClaimsDeps,
  part: TransactionMutation,
  hasElse: boolean,
  untilMs: number,
): Promise<Latch | undefined> {
  const { driver, locks, ports } = deps;
  const claim = { keys: keysOf(part), mode: "latch" } as const;
  const take = (): Latch => {
    const isFutile = !hasElse && failsNow(locks, part, ports.timers.now());
    const unlatch = locks.latch(isFutile ? [] : claim.keys);
    return {
      isFutile,
      release() {
        unlatch();
        if (locks.waiting > 0) driver.backgroundTurn();
      },
    };
  };
  if (locks.isFree(claim)) return Promise.resolve(take());
  if (untilMs <= ports.timers.now()) return Promise.resolve(undefined);
  return new Promise((resolve) => {
    const settle = (isFree: boolean) => resolve(isFree ? take() : undefined);
    locks.wait({ ...claim, deadlineMs: untilMs, bytes: mutationBytes(part), owner: part.owner, settle });
    driver.backgroundTurn();
  });
}

/** Whether a comparison of the part fails at `clockMs`, by what this replica knows. */
export function failsNow(locks: LockQueue, { compare }: TransactionMutation, clockMs: number): boolean {
  return compare.some((one) => !conditionsHold(one, locks.read(one.slot, one.key, clockMs), clockMs, (entry) => entry));
}
