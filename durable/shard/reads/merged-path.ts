// A relay's batch of gets, which have different callers (worker/shards/README.md#the-funnel). Platform-free.
//
// Invariant: only an awaited key delays or fails the batch. Any other key that cannot be answered at once is set apart.

import { tryRead, UnreadableError } from "../../persistence/port/damage.ts";
import type { RowPosition } from "../../store/model/entry.ts";
import { shownBytes } from "../../store/model/sizes.ts";
import {
  BATCH_OPERATIONS_MAX,
  type BatchItem,
  type BatchReply,
  type BatchRequest,
  type MergedGet,
  type MergedGets,
  type Refusal,
} from "../../wire/protocol.ts";
import type { KeyAccess, KeyRead, KeyView } from "../access/key-access.ts";
import type { Ports } from "../host/replica-options.ts";
import { readClaim } from "../mechanisms/lock-queue.ts";
import type { Services } from "../mechanisms/services.ts";
import { BATCH_REPLY_BYTES_MAX, TOGETHER_BYTES_MAX } from "./batched-reads.ts";
import type { NearCacheReplies } from "./near-cache-replies.ts";
import type { ReadMeter } from "./read-meter.ts";
import type { RegionReads } from "./region-reads.ts";
import { isOmitted, shown } from "./shown.ts";

/** A relay may add a whole batch to a call that is almost full. */
export const MERGED_GETS_MAX = 2 * BATCH_OPERATIONS_MAX;

const SET_APART: BatchItem = { kind: "not_done", reason: "the key needs a call of its own" };

type Get = RowPosition & MergedGet;

interface MergedPathDeps extends Ports<"ownership" | "timers">, Services<"guard"> {
  readonly access: KeyAccess;
  readonly meter: ReadMeter;
  readonly nearCache: NearCacheReplies;
  readonly regions: RegionReads;
}

export class MergedPath {
  readonly #deps: MergedPathDeps;

  constructor(deps: MergedPathDeps) {
    this.#deps = deps;
  }

  async read(request: BatchRequest, { gets: own, maxStaleMs }: MergedGets): Promise<BatchReply> {
    const { access, guard } = this.#deps;
    const { epoch, level, operations } = request;
    if (operations.length > MERGED_GETS_MAX || operations.some(({ kind }) => kind !== "get"))
      return { status: "invalid", reason: `a merged batch has at most ${MERGED_GETS_MAX} gets, and no write` };
    const gets = operations.map(({ slot, key }, at): Get => ({ slot, key, ...(own[at] ?? { readers: 0 }) }));
    const staying = gets.filter(({ slot }) => guard.followableMove(slot, epoch) === undefined);
    const awaited = staying.filter(({ isAwaited }) => isAwaited);
    const keys = awaited.map(({ key }) => key);
    const refusal = access.refusal(request, awaited) ?? this.#outdated(request, staying);
    if (refusal !== undefined) return refusal;
    const read: KeyRead = {
      freshness: request,
      keys: awaited,
      checkedKeys: staying,
      claim: readClaim(keys, level),
      maxStaleMs,
      mayPassIntentOf: level === "eventual" && keys.length === 1 ? keys[0] : undefined,
    };
    return await access.read(read, (view) => this.#answer(request, gets, view));
  }

  /** Refuses the whole batch if the relay lacks a topology in which keys have another owner. */
  #outdated({ epoch }: BatchRequest, gets: readonly Get[]): Refusal | undefined {
    const { guard, ports } = this.#deps;
    if (epoch >= ports.ownership.view.epoch) return undefined;
    return gets.map(({ slot, key }) => guard.slotRefusal(slot, key)).find((one) => one?.status === "wrong_owner");
  }

  #answer(request: BatchRequest, gets: readonly Get[], view: KeyView): BatchReply {
    const { access, nearCache, ports, regions } = this.#deps;
    const { region, replyBytesMax = BATCH_REPLY_BYTES_MAX } = request;
    const { level, clockMs } = view;
    let spareBytes = Math.min(replyBytesMax, BATCH_REPLY_BYTES_MAX);
    const items = gets.map((get): BatchItem => {
      const item = get.isAwaited ? this.#itemOf(request, get, view) : tryRead(() => this.#itemOf(request, get, view));
      if (item instanceof UnreadableError) return SET_APART;
      if (item.kind !== "entry" || item.entry === undefined) return item;
      const bytes = shownBytes(item.entry);
      if (bytes > TOGETHER_BYTES_MAX && !get.isAwaited) return SET_APART;
      if (bytes > spareBytes) return { kind: "left_out", size: item.entry.size };
      spareBytes -= bytes;
      return item;
    });
    const reply = { items, level, clockMs, from: access.servedBy(), ...nearCache.answer(request.nearCache, view) };
    const hasReadReplica = region !== undefined && regions.note(region, ports.timers.now());
    return { status: "ok", ...reply, ...(hasReadReplica && { hasReadReplica }) };
  }

  #itemOf({ epoch, level, merged }: BatchRequest, get: Get, view: KeyView): BatchItem {
    const { access, guard, meter, ports } = this.#deps;
    const { slot, key } = get;
    const [maxStaleMs, nowMs] = [merged?.maxStaleMs, ports.timers.now()];
    if (guard.ownerRefusal(slot) !== undefined) {
      const moved = guard.followableMove(slot, epoch);
      return moved === undefined
        ? SET_APART
        : { kind: "not_done", reason: "the key has moved to another shard", moved };
    }
    if (!get.isAwaited && access.wouldWait([key], { ...view, maxStaleMs }, level)) return SET_APART;
    const stored = view.entry(slot, key);
    meter.noteLookup(key, stored !== undefined, nowMs, get.readers);
    return { kind: "entry", entry: stored && shown(stored, isOmitted(stored, get), maxStaleMs, view.clockMs, nowMs) };
  }
}
