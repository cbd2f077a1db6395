// Serves a relay's reads. A lane is a shard and a level, and its call is one batch with the keys of its callers. Platform-free.
//
// A replica sets apart each key that would hold up the others. Its callers move to a lane whose calls await that key.

import { countsAsHit } from "../../../common/keys/count-label.ts";
import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import type { BatchOk } from "../../../durable/wire/protocol.ts";
import { movingShardsOf } from "../../../routing/topology/edge-topology.ts";
import type { TopologyView } from "../../../routing/topology/topology-view.ts";
import type { RelayedRead } from "../relay-protocol.ts";
import { type Caller, DECLINED, optionsFor, passOn, type ShardAccess } from "./caller.ts";
import { Lanes, type LanesDeps } from "./lanes.ts";
import { bytesOf, isSetApart, itemsOf, laneOf, mergedBatch, nearCacheFieldsOf, sharedKeysOf } from "./merging.ts";
import type { RelayLimits } from "./relay-limits.ts";
import { Backlog, planTurn } from "./turn.ts";
import { keysPerTurnOf, turnMsOf } from "./width.ts";

/** The most bytes of values in the reply to one call. Many lanes share the relay's memory. */
export const MERGED_BYTES_MAX = 4 * VALUE_BYTES_MAX;
/**
 * The most large values that the lanes for keys set apart may have in flight. Beyond it, a lane's only reader goes to the shard.
 * Lanes with several readers may use as many again, and are then refused.
 */
export const APART_VALUES_MAX = 32;
/** Further values for lanes with several readers, which one tenant cannot take from the others. */
const APART_VALUES_SPARE = 8;
/** A shard and level lengthen the turn for this long after their last call. */
const ACTIVE_MS = 1_000;

export interface Reader extends Caller {
  readonly read: RelayedRead;
  /** Called when it moves to a lane for keys that are set apart, in which it may wait long. */
  onSetApart(): void;
}

interface ReadLanesDeps extends ShardAccess, Pick<LanesDeps, "onError"> {
  readonly limits: RelayLimits;
  width(): number;
}

interface Lane {
  readonly name: string;
  /** The keys that all its callers need, and that were set apart. */
  readonly awaited: readonly string[];
  readonly backlog: Backlog;
  /** The readers of the last call that still wait, because of the limits on bytes. */
  unanswered: number;
  readonly shed: Shed;
}

/** The readers that were refused, and not reported to the shard yet. */
interface Shed {
  count: number;
}

export class ReadLanes {
  readonly #deps: ReadLanesDeps;
  readonly #main: Lanes<Reader>;
  readonly #apart: Lanes<Reader>;
  /** By name: how many large values a call of such a lane may bring, and for whom. */
  readonly #apartValues = new Map<string, { readonly tenant: string; readonly count: number }>();
  /** By shard. Only a call that awaits keys may report the readers of keys set apart, or the autopilot would grow for them. */
  readonly #apartShed = new Map<number, Shed>();
  /** By shard and level: the time of the last call. Their other lanes do not count, because one tenant can open any number. */
  readonly #calledMs = new Map<string, number>();

  constructor(deps: ReadLanesDeps) {
    const { timers, now } = deps.context;
    const lanesDeps = { timers, now, onError: deps.onError, turnMs: () => turnMsOf(deps.width(), this.#activeLanes) };
    this.#deps = deps;
    this.#main = new Lanes(lanesDeps);
    this.#apart = new Lanes(lanesDeps);
  }

  add(reader: Reader): void {
    this.#enter(reader, []);
  }

  get #activeLanes(): number {
    const nowMs = this.#deps.context.now();
    for (const [name, ms] of this.#calledMs) if (Math.abs(nowMs - ms) >= ACTIVE_MS) this.#calledMs.delete(name);
    return this.#calledMs.size;
  }

  #enter(reader: Reader, awaited: readonly string[]): void {
    const name = nameOf(reader.read, awaited);
    this.#lanesOf(awaited).add(name, reader, () => {
      const shed = awaited.length === 0 ? { count: 0 } : this.#apartShedOf(reader.read);
      const lane = { name, awaited, backlog: new Backlog(), unanswered: 0, shed };
      return (callers, leftMs) => this.#call(lane, callers, leftMs);
    });
  }

  /** Moves readers on to the lane that awaits these keys. */
  #setApart(from: Lane, awaited: readonly string[], readers: readonly [Reader, ...Reader[]]): void {
    const [{ read, tenant }] = readers;
    const [name, isShared] = [nameOf(read, awaited), readers.length > 1];
    for (const reader of readers) {
      this.#lanesOf(from.awaited).remove(from.name, reader);
      reader.onSetApart();
    }
    let [all, own] = [0, 0];
    for (const [other, values] of this.#apartValues) {
      if (!this.#apart.has(other)) this.#apartValues.delete(other);
      else [all, own] = [all + values.count, own + (values.tenant === tenant ? values.count : 0)];
    }
    const fits = isShared ? Math.max(own, all - APART_VALUES_SPARE) < 2 * APART_VALUES_MAX : all < APART_VALUES_MAX;
    if (this.#apart.has(name) || fits) {
      this.#apartValues.set(name, { tenant, count: Math.min(awaited.length, MERGED_BYTES_MAX / VALUE_BYTES_MAX) });
      for (const reader of readers) this.#enter(reader, awaited);
    } else if (isShared) this.#shed(this.#apartShedOf(read), readers);
    else readers[0].answer(DECLINED);
  }

  #apartShedOf({ shard }: RelayedRead): Shed {
    const shed = this.#apartShed.get(shard) ?? { count: 0 };
    this.#apartShed.set(shard, shed);
    return shed;
  }

  #lanesOf(awaited: readonly string[]): Lanes<Reader> {
    return awaited.length === 0 ? this.#main : this.#apart;
  }

  async #call(lane: Lane, all: readonly Reader[], leftMs: number): Promise<void> {
    const { requests, topology, width } = this.#deps;
    const { view } = topology;
    for (const reader of all) if (!isRoutedBy(view, reader)) reader.answer(DECLINED);
    const { served, behind } = planTurn(
      all.filter(({ isWaiting }) => isWaiting),
      keysPerTurnOf(width()),
    );
    const isOverloaded = lane.backlog.note(behind.length + lane.unanswered, leftMs);
    if (isOverloaded) this.#shed(lane.shed, behind);
    lane.unanswered = 0;
    const [sender, ...others] = served;
    if (sender === undefined) return;
    const batch = mergedBatch([sender, ...others], lane.awaited);
    const { shard, level } = sender.read;
    this.#calledMs.set(`${shard} ${level}`, leftMs);
    const sent = { ...batch.options, ...optionsFor(this.#deps, served), shedReads: lane.shed.count || undefined };
    lane.shed.count = 0;
    // The call does not end with its readers. It would stay in the shard's queue, and the lane would add one after another.
    const result = await requests.batch(shard, view, batch.operations, sent, MERGED_BYTES_MAX);
    // After a change of the owners, the next turn finds out who still belongs to this lane.
    if (result.status === "unknown" || (result.status === "unavailable" && topology.view !== view)) return;
    if (result.status !== "ok") {
      for (const reader of served) passOn(result, reader, reader === sender);
      return;
    }
    const unanswered = this.#answer(lane, served, batch, result);
    lane.unanswered = unanswered.length;
    if (isOverloaded) this.#shed(lane.shed, unanswered);
  }

  #shed(shed: Shed, readers: readonly Reader[]): void {
    const retryAfterMs = this.#deps.context.times.overloadedRetryAfterMs;
    for (const reader of readers) reader.answer({ status: "overloaded", retryAfterMs });
    shed.count += readers.length;
  }

  /** Returns the readers that need a further call, because of the limits on bytes. */
  #answer(
    lane: Lane,
    readers: readonly Reader[],
    { operations }: ReturnType<typeof mergedBatch>,
    result: BatchOk,
  ): readonly Reader[] {
    const { context, limits, topology } = this.#deps;
    topology.maybeMove(
      result.items.flatMap((item) => (item.kind === "not_done" && typeof item.moved === "object" ? item.moved : [])),
    );
    const found = new Map(operations.map(({ key }, at) => [key, result.items[at]]));
    const popular = sharedKeysOf(readers);
    const mayReply = limits.beginReplies(context.now());
    const unanswered: Reader[] = [];
    const moving = new Map<string, { awaited: readonly string[]; readers: [Reader, ...Reader[]] }>();
    for (const reader of readers.filter(({ isWaiting }) => isWaiting)) {
      const { read } = reader;
      const apart = read.keys.flatMap(({ key }) => (isSetApart(found.get(key)) ? key : []));
      if (apart.length > 0) {
        const awaited = [...new Set([...lane.awaited, ...apart])].sort();
        const name = nameOf(read, awaited);
        if (moving.has(name)) moving.get(name)?.readers.push(reader);
        else moving.set(name, { awaited, readers: [reader] });
        continue;
      }
      const own = itemsOf(read, found);
      if (own === undefined || !mayReply(own.bytes)) {
        // Such a read would take the place of all others, or fit into no reply at all.
        if (own === undefined && bytesOf(read, found) > MERGED_BYTES_MAX / 2) reader.answer(DECLINED);
        else unanswered.push(reader);
        continue;
      }
      for (const [at, { key }] of read.keys.entries()) {
        const [item, shared] = [own.items[at], found.get(key)];
        if (item?.kind !== "entry" || shared?.kind !== "entry") continue;
        // The edge counts its weaker reads itself.
        if (read.level === "strong") context.counts.unreported.note(key, countsAsHit(item.entry, read.countLabel));
        // Only one reader extends a sliding lifetime. Otherwise each would send a write.
        if (shared.entry?.isAccessDue)
          found.set(key, { ...shared, entry: { ...shared.entry, isAccessDue: undefined } });
      }
      const isPopular = read.level !== "strong" && read.keys.every(({ key }) => popular.has(key));
      reader.answer({
        ...result,
        ...nearCacheFieldsOf(read, result),
        items: own.items,
        ...(isPopular && { isPopular }),
      });
    }
    for (const group of moving.values()) this.#setApart(lane, group.awaited, group.readers);
    return unanswered;
  }
}

function nameOf(read: RelayedRead, awaited: readonly string[]): string {
  return `${laneOf(read)} ${JSON.stringify(awaited)}`;
}

/** Whether the reader's edge has chosen the right shard. Only the shard's log decides that for slots that are moving. */
function isRoutedBy(view: TopologyView, { read: { shard, keys }, epoch }: Reader): boolean {
  if (keys.every(({ slot }) => view.ownerOf(slot).shard === shard)) return true;
  const { sources, targets } = movingShardsOf(view.topology);
  return epoch === view.epoch && (sources.includes(shard) || targets.includes(shard));
}
