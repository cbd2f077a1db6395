// Lists rows in pages, ordered by slot and then by the key's bytes. This order does not depend on which shard owns a
// slot, so a position in it stays valid through every change of the topology. Platform-free.

import type { ConsistencyLevel } from "../../../common/keys/consistency-level.ts";
import { ALL_NAMESPACES } from "../../../common/keys/keyspace.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import { aliveAt } from "../../store/commands/target.ts";
import type { EntryHead, RowPosition } from "../../store/entry.ts";
import { scopeProblem } from "../../store/mutations.ts";
import { BEFORE_ALL, scanRows } from "../../store/rows.ts";
import { mayConcern } from "../../store/shard-metadata.ts";
import { shownBytes } from "../../store/sizes.ts";
import { hasSlot, isSlotBitmap } from "../../store/slots/slots.ts";
import type { Refusal, ScanItem, ScanOk, ScanReply, ScanRequest } from "../../wire/protocol.ts";
import type { Ports } from "../replica-options.ts";
import type { Services } from "../services.ts";
import type { Answer } from "./answer.ts";
import type { ReadPath } from "./read-path.ts";

/** Maximum number of items in one page. */
export const SCAN_LIMIT_MAX = 1_000;
/** Maximum number of bytes of values in one page. A single larger value still makes a page. */
export const SCAN_VALUE_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum number of rows read for one page, dead ones included. This limits how long a page keeps the object busy. */
export const SCAN_ROWS_MAX = 10_000;

interface ScanPathDeps extends Ports<"ownership" | "storage">, Services<"store" | "guard" | "clock" | "expiry"> {
  readonly reads: Pick<ReadPath, "afterOpenEntries" | "serve" | "unlocked">;
}

export class ScanPath {
  readonly #deps: ScanPathDeps;

  constructor(deps: ScanPathDeps) {
    this.#deps = deps;
  }

  scan(request: ScanRequest): ScanReply | Promise<ScanReply> {
    const refusal = this.#deps.guard.shardRefusal(request);
    if (refusal !== undefined) return refusal;
    const problem = problemOf(request);
    if (problem !== undefined) return { status: "invalid", reason: problem };
    const { namespace, prefix } = request;
    const isListed = (key: string) =>
      namespace === ALL_NAMESPACES || mayConcern({ kind: "prefix", namespace, prefix }, key);
    const answer: Answer<ScanReply> = this.#deps.reads.unlocked<ScanReply>(
      { keys: isListed, mode: "stored" },
      (level, nowMs) => {
        // Compares the shard's slots with those that the caller expects, in the turn of the answer. If they differed,
        // pages would miss or repeat rows.
        const slots = this.#slotsOf(request);
        if ("status" in slots) return slots;
        return this.#page(request, slots, level, nowMs) ?? this.#deps.reads.afterOpenEntries(level, nowMs, answer);
      },
    );
    return this.#deps.reads.serve(request, answer);
  }

  /** The slots to list, in order. A refusal if this shard does not own what the caller expects. */
  #slotsOf(request: ScanRequest): readonly number[] | Refusal {
    const { ownership } = this.#deps.ports;
    const { start = BEFORE_ALL, slots: requested } = request;
    if (requested === undefined && request.epoch !== ownership.epoch) return ownership.wrongOwner();
    const slots: number[] = [];
    for (let slot = Math.max(0, start.slot); slot < SLOT_COUNT; slot++) {
      const refusal = this.#deps.guard.ownerRefusal(slot);
      const isRequested = requested === undefined ? refusal === undefined : hasSlot(requested, slot);
      if (!isRequested) continue;
      if (refusal !== undefined) return refusal;
      slots.push(slot);
    }
    return slots;
  }

  /** Undefined: an entry that is not applied yet may bring back a row of the page (expiry-guard.ts). */
  #page(request: ScanRequest, slots: readonly number[], level: ConsistencyLevel, nowMs: number): ScanOk | undefined {
    const { expiry, ports, store } = this.#deps;
    const { epoch, namespace, prefix, start = BEFORE_ALL, limit, what } = request;
    const clockMs = this.#deps.clock.at(nowMs);
    const items: ScanItem[] = [];
    let seen: RowPosition = start;
    let count = 0;
    let rows = 0;
    let valueBytes = 0;
    const valueBytesMax = Math.min(request.valueBytesMax ?? SCAN_VALUE_BYTES_MAX, SCAN_VALUE_BYTES_MAX);
    const finish = (next?: RowPosition): ScanOk => {
      return { status: "ok", items, count, next, level, clockMs, from: this.#deps.guard.provenance(epoch) };
    };
    for (const head of scanRows({ store, reader: ports.storage, slots, namespace, prefix, start })) {
      if (items.length >= limit || rows >= SCAN_ROWS_MAX) return finish(seen);
      if (expiry.isRowUndecided(head, { level, clockMs })) return undefined;
      const alive = aliveAt(store, head, clockMs);
      if (alive !== undefined && what !== "count") {
        const value =
          what === "values" && head.extras?.parts === undefined ? store.find(head.slot, head.key)?.value : undefined;
        valueBytes += head.key.length + shownBytes({ value, extras: alive.extras });
        if (valueBytes > valueBytesMax && items.length > 0) return finish(seen);
        items.push(itemOf(alive, value));
      }
      if (alive !== undefined) count++;
      rows++;
      seen = { slot: head.slot, key: head.key };
    }
    return finish();
  }
}

function itemOf(head: EntryHead, value: Uint8Array | undefined): ScanItem {
  const { slot, key, version, contentType, modifiedMs, expiresMs, extras } = head;
  const size = extras?.parts?.bytes ?? head.size;
  return { slot, key, version, contentType, size, modifiedMs, expiresMs, extras, value };
}

function problemOf({ namespace, prefix, limit, start, slots }: ScanRequest): string | undefined {
  if (slots !== undefined && !isSlotBitmap(slots)) return `slots: expected ${SLOT_COUNT} bits`;
  if (!Number.isSafeInteger(limit) || limit < 1 || limit > SCAN_LIMIT_MAX) {
    return `limit: expected a whole number from 1 to ${SCAN_LIMIT_MAX}`;
  }
  const isPosition = start === undefined || (Number.isSafeInteger(start.slot) && typeof start.key === "string");
  if (!isPosition) return "start: expected a slot and a key";
  if (namespace === ALL_NAMESPACES)
    return prefix === "" ? undefined : "prefix: must be empty for a scan of all namespaces";
  return scopeProblem({ kind: "prefix", namespace, prefix });
}
