// What mutations need from the lock queue. Platform-free.

import { slotOf } from "../../../routing/slots.ts";
import type { Mutation, TransactionMutation } from "../../store/command.ts";
import { keysOf } from "../../store/commands/transaction.ts";
import { conditionsHold } from "../../store/conditions.ts";
import type { Entry, RowPosition } from "../../store/entry.ts";
import { mayConcern } from "../../store/marks.ts";
import { mutationBytes } from "../../store/mutations.ts";
import { changesOf } from "../../store/transactions/apply.ts";
import type { ReplicaContext } from "../replica-context.ts";
import type { Waiter } from "./lock-queue.ts";

/** The keys that must be free before the mutation is queued. Undefined: it never waits for a lock. */
export function claimOf(mutation: Mutation): Pick<Waiter, "keys" | "mode" | "owner" | "aborts"> | undefined {
  if ("key" in mutation) return { keys: keysOf(mutation), mode: "write", owner: mutation.owner };
  if (mutation.kind === "purge") {
    return { keys: (key) => mayConcern(mutation.scope, key), mode: "write", owner: mutation.owner, aborts: true };
  }
  if (mutation.kind !== "move" || mutation.step !== "freeze") return undefined;
  return { keys: (key) => slotOf(key) === mutation.slot, mode: "write", aborts: true };
}

export interface Latch {
  /**
   * Whether a comparison will probably fail, and the transaction has nothing to do then. It gets no latch: on a hot key,
   * most transactions are like this, and each would delay all others by a commit.
   */
  readonly isFutile: boolean;
  /** Must be called once, outside a turn. */
  release(): void;
}

/** Latches the keys of a part. Undefined: they were not free by `untilMs`, or the leadership has ended. */
export function latchPart(
  context: ReplicaContext,
  part: TransactionMutation,
  hasElse: boolean,
  untilMs: number,
): Promise<Latch | undefined> {
  const { driver, locks, ports } = context;
  const claim = { keys: keysOf(part), mode: "latch" } as const;
  const take = (): Latch => {
    const isFutile = !hasElse && !part.compare.every((one) => conditionsHold(one, expectedEntry(context, one)));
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

/** The entry as it will be when its intent has ended. */
function expectedEntry({ locks, ports, store }: ReplicaContext, { slot, key }: RowPosition): Entry | undefined {
  const intent = store.marks.transactions.locks.get(key);
  const changes = intent && changesOf(intent, locks.ending.get(intent)?.commit);
  if (changes?.removed.includes(key) === true) return undefined;
  return changes?.rows.find((row) => row.key === key) ?? store.read(slot, key, ports.timers.now());
}
