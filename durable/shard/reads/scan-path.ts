// Lists the keys of one shard in pages, from its index (common/keys/listing.ts). A long page takes several turns, and
// each turn is a read of its own: other requests, checkpoints and moves of slots may come in between. Platform-free.

import { ALL_NAMESPACES, isSystemKey } from "../../../common/keys/keyspace.ts";
import { SCAN_LIMIT_MAX } from "../../../common/keys/limits.ts";
import { indexKeyOf, isInRange, positionBefore, rangeOf } from "../../../common/keys/listing.ts";
import { pause } from "../../../common/time/in-time.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { aliveAt } from "../../store/commands/target.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import { visibleAt } from "../../store/model/lifetime.ts";
import { listedBytes } from "../../store/model/sizes.ts";
import { scopeProblem } from "../../store/mutations.ts";
import { hasSlot, isSlotBitmap, slotBitmap } from "../../store/state/slots.ts";
import type { MovedSlot, ScanItem, ScanOk, ScanReply, ScanRequest } from "../../wire/protocol.ts";
import type { KeyAccess, KeyRead, KeyView } from "../access/key-access.ts";
import type { Options, Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";

/** Maximum size of one page, by `listedBytes`. The largest entry fits. */
const PAGE_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Maximum work of one turn, in small rows of the index. Deleted, expired and purged rows count too. The platform's clock
 * stands still within a turn, so work is counted instead of time. A turn takes about 3 ms.
 */
export const TURN_ROWS_MAX = 384;
/** Reading this many bytes is as much work as a row. */
const BYTES_PER_ROW = 1_024;
/** Finding a value in the table is as much work as this many rows. */
const ROWS_PER_LOOKUP = 16;
/** Maximum number of turns for one page. */
export const TURNS_MAX = 32;
/**
 * How long a page may begin new turns, each of which may wait for a lock or a majority. The edge waits only a second
 * longer for a page than for a read. Then it discards the page, and its next attempt would be as slow.
 */
const PAGE_MS_MAX = 500;

interface ScanPathDeps extends Options<"scanTurnRows">, Ports<"timers">, Services<"store" | "guard"> {
  readonly access: KeyAccess;
}

export class ScanPath {
  readonly #deps: ScanPathDeps;

  constructor(deps: ScanPathDeps) {
    this.#deps = deps;
  }

  async scan(request: ScanRequest): Promise<ScanReply> {
    const problem = problemOf(request);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    const bytesMax = Math.min(request.bytesMax ?? PAGE_BYTES_MAX, PAGE_BYTES_MAX);
    const { timers } = this.#deps.ports;
    const endMs = timers.now() + PAGE_MS_MAX;
    const first = await this.#turn(request, bytesMax);
    if (first.status !== "ok") return first;
    let page = first;
    for (let turns = 1; turns < TURNS_MAX && isInterrupted(page, request) && timers.now() < endMs; turns++) {
      await pause(0, timers);
      const { items, count, next, level, moved } = page;
      const bytes = items.reduce((sum, item) => sum + listedBytes(item), 0);
      const more = await this.#turn(
        { ...request, position: next, limit: request.limit - items.length },
        bytesMax - bytes,
      );
      // Ends the page if a slot or the leadership has moved since the last turn. The page so far is still correct.
      if (more.status !== "ok" || !isSameSlots(moved, more.moved)) break;
      const met = more.level === level ? level : request.level;
      page = { ...more, items: [...items, ...more.items], count: count + more.count, level: met };
    }
    return page;
  }

  #turn(request: ScanRequest, bytesMax: number): ScanReply | Promise<ScanReply> {
    const { access } = this.#deps;
    const refusal = access.refusal(request, []);
    if (refusal !== undefined) return refusal;
    const range = rangeOf(request);
    const isListed = (key: string) => !isSystemKey(key) && isInRange(indexKeyOf(key), range);
    const read: KeyRead = { freshness: request, keys: [], claim: { keys: isListed, mode: "stored" } };
    return access.read(read, (view) => this.#readOwned(request, bytesMax, view));
  }

  /** Checks ownership in the same turn as it reads. If a slot had left unnoticed, the page would miss its keys. */
  #readOwned(request: ScanRequest, bytesMax: number, view: KeyView): ScanReply | undefined {
    const { guard } = this.#deps;
    const owned: number[] = [];
    const moved: MovedSlot[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (!hasSlot(request.slots, slot)) continue;
      const move = guard.followableMove(slot, request.epoch);
      const refusal = move === undefined ? guard.ownerRefusal(slot) : undefined;
      if (refusal !== undefined) return refusal;
      if (move === undefined) owned.push(slot);
      else moved.push(move);
    }
    if (moved.length === 0) return this.#read(request, bytesMax, view);
    const page = this.#read({ ...request, slots: slotBitmap(owned) }, bytesMax, view);
    return page && { ...page, moved };
  }

  /** Reads one turn's rows. Returns undefined if an unapplied entry may bring back an expired row (expiry-guard.ts). */
  #read(request: ScanRequest, bytesMax: number, view: KeyView): ScanOk | undefined {
    const { access, options, store } = this.#deps;
    const { slots, reverse = false, limit, what } = request;
    const time = { level: view.level, clockMs: view.clockMs };
    const items: ScanItem[] = [];
    let [count, work, bytesLeft] = [0, 0, bytesMax];
    const page = (nextKey?: string, nextBytes?: number): ScanOk => {
      const next = nextKey && positionBefore(nextKey, reverse);
      return {
        status: "ok",
        items,
        count,
        next,
        nextBytes,
        revision: store.revision,
        ...time,
        from: access.servedBy(),
      };
    };
    for (const { indexKey, head } of store.index(rangeOf(request), reverse)) {
      if (work >= (options.scanTurnRows ?? TURN_ROWS_MAX)) return page(indexKey);
      const headBytes = head === undefined ? indexKey.length : listedBytes(head);
      work += 1 + headBytes / BYTES_PER_ROW;
      // Skips rows of slots that have left or are arriving. Their owner lists them.
      if (head === undefined || !hasSlot(slots, head.slot)) continue;
      if (view.isUndecided(head)) return undefined;
      const alive = aliveAt(store, head, time.clockMs);
      if (alive === undefined || !(request.includesStale === true || visibleAt(alive, time.clockMs))) continue;
      if (what !== "count") {
        if (items.length === limit) return page(indexKey);
        const hasValue = what === "values" && head.extras?.parts === undefined;
        const bytes = headBytes + (hasValue ? head.size : 0);
        if (bytes > bytesLeft) return page(indexKey, bytes);
        bytesLeft -= bytes;
        if (hasValue) work += ROWS_PER_LOOKUP + head.size / BYTES_PER_ROW;
        items.push(itemOf(alive, hasValue ? store.find(head.slot, head.key)?.value : undefined));
      }
      count++;
    }
    return page();
  }
}

/** Whether the page has ended only because its turn reached the limit of work. */
function isInterrupted({ items, next, nextBytes }: ScanOk, { limit }: ScanRequest): boolean {
  return next !== undefined && nextBytes === undefined && items.length < limit;
}

function isSameSlots(one: readonly MovedSlot[] = [], other: readonly MovedSlot[] = []): boolean {
  return one.length === other.length && one.every(({ slot }, at) => slot === other[at]?.slot);
}

function itemOf(head: EntryHead, value: Uint8Array | undefined): ScanItem {
  const { slot, key, version, contentType, modifiedMs, expiresMs, extras } = head;
  const size = extras?.parts?.bytes ?? head.size;
  return { slot, key, version, contentType, size, modifiedMs, expiresMs, extras, value };
}

function problemOf({ namespace, prefix, start, end, position, limit, slots }: ScanRequest): string | undefined {
  if (!isSlotBitmap(slots)) return `slots: expected ${SLOT_COUNT} bits`;
  if (!Number.isSafeInteger(limit) || limit < 1 || limit > SCAN_LIMIT_MAX) {
    return `limit: expected a whole number from 1 to ${SCAN_LIMIT_MAX}`;
  }
  if ([start, end, position].some((key = "") => typeof key !== "string")) return "start, end, position: expected text";
  if (namespace === ALL_NAMESPACES)
    return prefix === "" ? undefined : "prefix: must be empty for a scan of all namespaces";
  return scopeProblem({ kind: "prefix", namespace, prefix });
}
