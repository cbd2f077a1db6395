// Checks what replicas tell near caches against the committed log. The checker acts as one more edge, which merges the
// lists of all replies, and holds an entry from just before the last change of every key, and from just before the last
// departure of its slot.

import type { SlotState } from "../../../durable/store/model/mutation.ts";
import type { Store } from "../../../durable/store/store.ts";
import type { ReadReply, ReadRequest } from "../../../durable/wire/protocol.ts";
import {
  type KnownChanges,
  mergeChanges,
  type RecentChanges,
  vouchesFor,
} from "../../../durable/wire/recent-changes.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { Instance } from "../instance.ts";
import type { GroundTruth } from "./ground-truth.ts";
import type { Report } from "./report.ts";

/** Two clocks each show whole milliseconds. */
const ROUNDING_MS = 2;

/** What the shard has for a key from `fromIndex` on. */
export interface RowState {
  readonly fromIndex: number;
  /** Equal for equal rows. */
  readonly row: string;
  readonly tags: readonly string[] | undefined;
  readonly isLocked: boolean;
  /** Whether the shard may serve the key. Otherwise no edge has an entry from this state. */
  readonly isOwned: boolean;
  /** Set while the slot is frozen, and after it has left. */
  readonly departure: Extract<SlotState, "frozen" | "moved"> | undefined;
}

export function rowStateOf(store: Store, key: string, fromIndex: number): RowState {
  const { shardMetadata } = store;
  const slot = slotOf(key);
  const [isOwned, state] = [shardMetadata.slots.owns(slot), shardMetadata.slots.stateOf(slot)];
  const stored = isOwned ? store.peek(slot, key) : undefined;
  const { version, expiresMs, extras } = (stored && shardMetadata.survivor(stored)) ?? {};
  const row = `${version} ${expiresMs} ${extras?.staleMs}`;
  const departure = state === "frozen" || state === "moved" ? state : undefined;
  return {
    fromIndex,
    row,
    tags: extras?.tags,
    isLocked: shardMetadata.transactions.locks.has(key),
    isOwned,
    departure,
  };
}

export class RecentChangesChecker {
  readonly #report: Report;
  /** By shard. */
  readonly #known = new Map<number, KnownChanges>();
  #reads = 0;

  constructor(report: Report) {
    this.#report = report;
  }

  /** Runs the read as one of a near cache. A sender without a near cache gets the reply that it has asked for. */
  read(instance: Instance, request: ReadRequest): ReadReply | Promise<ReadReply> {
    const { options, world } = instance.host;
    const arrivedMs = world.loop.nowMs;
    // A whole list shows what a replica has missed long ago, and a partial one tests the merge.
    const since = this.#reads++ % 2 === 0 ? 0 : (this.#known.get(options.shard)?.index ?? 0);
    const nearCache = request.nearCache ?? { since };
    const checked = (reply: ReadReply): ReadReply => {
      if (reply.status !== "ok") return reply;
      const { changeList, staleMs = 0, ...plain } = reply;
      if (changeList === undefined) return reply;
      if (changeList.index !== reply.from.index)
        this.#report(`a reply at ${reply.from.index} lists ${changeList.index}`);
      const list = { ...changeList, asOfMs: arrivedMs - staleMs - ROUNDING_MS };
      instance.whenGateOpens(() => this.#check(list, world.checks.truthOf(options.shard)));
      return request.nearCache === undefined ? plain : reply;
    };
    const reply = instance.replica.read({ ...request, nearCache });
    return reply instanceof Promise ? reply.then(checked) : checked(reply);
  }

  #check(list: KnownChanges, truth: GroundTruth): void {
    // The log of the checkers grows only at the end of the event in which an entry is applied.
    if (list.index > truth.lastIndex) return;
    for (let index = list.index + 1; index <= truth.lastIndex; index++) {
      if ((truth.acknowledgedMs.get(index) ?? list.asOfMs) >= list.asOfMs) continue;
      this.#report(`a reply of shard ${truth.shard} as of ${list.asOfMs} ms lacks the acknowledged entry ${index}`);
    }
    const known = this.#known.get(truth.shard);
    const merged = mergeChanges(known, list);
    this.#known.set(truth.shard, merged);
    if (list.floor < list.index || list.index !== known?.index) this.#checkKeys(list, truth);
    if (merged.index !== known?.index || merged.floor !== known.floor) this.#checkKeys(merged, truth);
  }

  #checkKeys(list: RecentChanges, truth: GroundTruth): void {
    for (const [key, states] of truth.rows) {
      const last = states.findLastIndex(({ fromIndex }) => fromIndex <= list.index);
      const before = states.findLastIndex(({ row }, at) => at < last && row !== states[last]?.row);
      const departed = states.findLast(
        ({ departure }, at) => at <= last && departure !== undefined && departure !== states[at - 1]?.departure,
      );
      const refuse = (index: number, why: string): void => {
        if (!vouchesFor(list, { log: list.log, index, key, tags: states[before]?.tags })) return;
        this.#report(`shard ${truth.shard} at ${list.index} vouches for ${key} as of ${index}, which ${why}`);
      };
      if (states[last]?.isLocked === true) refuse(list.index, "has an intent");
      if (states[before]?.isOwned === true) refuse((states[before + 1]?.fromIndex ?? 0) - 1, "has changed");
      if (departed !== undefined) refuse(departed.fromIndex - 1, `was ${departed.departure} with its slot`);
    }
  }
}
