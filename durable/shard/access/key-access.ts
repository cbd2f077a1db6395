// What all request paths share: whether this replica may serve a key, and when it may read it.
// Behind it are ownership, leadership, locks and undecided expiries. Platform-free.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import { INTENT_TIMEOUT_MS } from "../../../common/keys/limits.ts";
import type { Entry, RowPosition } from "../../store/model/entry.ts";
import type { Freshness, Refusal, ServedBy, ShardHeader, WriteReply } from "../../wire/protocol.ts";
import { replicaOf } from "../host/ownership.ts";
import type { Ports } from "../host/replica-options.ts";
import type { ReadTime } from "../mechanisms/expiry-guard.ts";
import { type Claim, readClaim } from "../mechanisms/lock-queue.ts";
import type { Known, WriteResult } from "../mechanisms/pending-write.ts";
import type { Services } from "../mechanisms/services.ts";
import type { Answer } from "./answer.ts";
import type { ReadBarrier } from "./read-barrier.ts";

export const STRONG: Freshness = { level: "strong" };

/** What a read needs before it may look at the store. */
export interface KeyRead {
  readonly freshness: Freshness;
  /** Keys whose slots this shard must still own after all waits. Empty: the caller checks each slot as it reads. */
  readonly keys: readonly RowPosition[];
  /** All keys that the read looks at, if `keys` has only some of them. */
  readonly checkedKeys?: readonly RowPosition[] | undefined;
  /**
   * The locks to wait for. If the claim lists keys, the read also waits until their expiry is decided. Without a claim,
   * the read waits for neither.
   */
  readonly claim?: Claim | undefined;
  /** As in `ReadRequest`. */
  readonly maxStaleMs?: number | undefined;
  /** The key of an `eventual` read, which ignores an intent that is recent or cannot be resolved. */
  readonly mayPassIntentOf?: string | undefined;
}

/** The store as one read may see it. Valid only until the function that receives it returns. */
export interface KeyView {
  /** The level that was met, which may be stronger than the requested one. */
  readonly level: ConsistencyLevel;
  /** The shard's time at which that level held. It decides what has expired. */
  readonly clockMs: number;
  /** Whether the read has ignored an intent, whose transaction may be committed. */
  readonly hasPassedIntent: boolean;
  /** The living entry, with the changes of transactions that are known to be committed. */
  entry(slot: number, key: string): Entry | undefined;
  /** Whether a log entry that is not applied yet may change when the row expires. */
  isUndecided(row: Omit<Entry, "value">): boolean;
}

interface KeyAccessDeps
  extends Ports<"timers">,
    Services<"core" | "store" | "guard" | "leadership" | "clock" | "locks" | "expiry"> {
  readonly barrier: Pick<ReadBarrier, "afterOpenEntries" | "serve" | "unlocked">;
}

export class KeyAccess {
  readonly #deps: KeyAccessDeps;

  constructor(deps: KeyAccessDeps) {
    this.#deps = deps;
  }

  /** Returns why this replica refuses these keys, by the topology and its log, or undefined if it may serve them. */
  refusal(header: ShardHeader, keys: readonly RowPosition[]): Refusal | undefined {
    const { guard } = this.#deps;
    return guard.shardRefusal(header) ?? keys.map(({ slot, key }) => guard.slotRefusal(slot, key)).find(Boolean);
  }

  /**
   * Calls `answer` in the first turn in which the store is fresh enough, the claim is free, and the shard still owns the
   * keys. Returns no promise if that is now. If `answer` has found a row that `isUndecided`, it returns undefined, and
   * is called again when the open entries are applied.
   */
  read<T extends object>(read: KeyRead, answer: (view: KeyView) => T | undefined): T | Refusal | Promise<T | Refusal> {
    const { barrier, guard } = this.#deps;
    const { claim, keys } = read;
    const look = (level: ConsistencyLevel, atMs: number, hasPassedIntent = false): T | Refusal | Promise<T | Refusal> =>
      // Checks ownership again, because a slot may have moved while the read waited.
      keys.map(({ slot }) => guard.ownerRefusal(slot)).find(Boolean) ??
      answer(this.#view(level, atMs, hasPassedIntent)) ??
      barrier.afterOpenEntries(atMs, whenFree);
    const whenFree: Answer<T | Refusal> = claim === undefined ? look : barrier.unlocked(claim, look, read.maxStaleMs);
    const pass: Answer<T | Refusal> = (level, atMs) => look(level, atMs, true);
    return barrier.serve(
      read.freshness,
      read.checkedKeys ?? keys,
      read.mayPassIntentOf === undefined ? whenFree : this.#orPast(read.mayPassIntentOf, whenFree, pass),
    );
  }

  /** Whether a read of the keys at the `asked` level would have to wait, for a lock or for the decision of an expiry. */
  wouldWait(keys: readonly string[], time: ReadTime, asked: ConsistencyLevel): boolean {
    const { expiry, locks } = this.#deps;
    return keys.some((key) => expiry.isUndecided(key, time)) || !locks.isFree(readClaim(keys, asked));
  }

  /** Turns the result of a write into its reply. One that was not applied sends the caller to the leader or the new owner. */
  writeReply(result: WriteResult | Known): WriteReply {
    const { core, guard, leadership, store } = this.#deps;
    switch (result.status) {
      case "known":
        return { status: "ok", outcome: result.outcome, clockMs: result.clockMs, from: guard.servedBy() };
      case "applied": {
        const { outcome, term, index } = result;
        const from = { ...guard.servedBy(), term, index };
        return { status: "ok", outcome, from, clockMs: store.clockMs };
      }
      case "unknown":
        return { ...result, term: core.status.term, leader: replicaOf(core.status.leader) };
      case "not_applied":
        return leadership.notApplied(result.reason);
      case "moved":
        return guard.movedRefusal(result.slot);
    }
  }

  /** The refusal that sends the caller to the leader. */
  redirect(): Refusal {
    return this.#deps.leadership.notLeader();
  }

  /** Describes which replica answers. */
  servedBy(): ServedBy {
    return this.#deps.guard.servedBy();
  }

  /** The shard's time (shard-clock.ts). */
  clockAt(nowMs: number): number {
    return this.#deps.clock.at(nowMs);
  }

  #view(level: ConsistencyLevel, atMs: number, hasPassedIntent: boolean): KeyView {
    const { clock, expiry, locks } = this.#deps;
    const clockMs = clock.at(atMs);
    return {
      level,
      clockMs,
      hasPassedIntent,
      entry: (slot, key) => locks.read(slot, key, clockMs),
      isUndecided: (row) => expiry.isRowUndecided(row, { level, clockMs }),
    };
  }

  /** Uses `pass` instead of `wait` if the key has an intent that is recent, or that does not end in time. */
  #orPast<T extends object>(key: string, wait: Answer<T | Refusal>, pass: Answer<T | Refusal>): Answer<T | Refusal> {
    const { ports, store } = this.#deps;
    const passNow = () => pass("eventual", ports.timers.now());
    return (level, nowMs) => {
      const intent = store.shardMetadata.transactions.locks.get(key);
      if (intent === undefined) return wait(level, nowMs);
      if (nowMs - intent.preparedMs < INTENT_TIMEOUT_MS) return passNow();
      return Promise.resolve(wait(level, nowMs)).then((reply) =>
        "status" in reply && reply.status === "unavailable" ? passNow() : reply,
      );
    };
  }
}
