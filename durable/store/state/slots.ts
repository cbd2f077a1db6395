// Pure. Which slots this shard owns, and how far moves of slots have come. The shards' logs decide this. The topology
// only requests a move, and records it afterwards. As in two-phase commit, a single entry in the source's log (`out`)
// decides a move. Late and repeated entries are checked when they are applied, and change nothing.
//
//   source   owned ──begin──▶ copying ──freeze──▶ frozen ──out──▶ moved          begin again: another attempt
//              ▲                 │                  │
//              └──── thaw, cancel ───────────────┘
//
//   target   (anything not owned) ──import──▶ importing ──seal──▶ sealed ──own──▶ owned
//                     ▲                          │                  │
//                  dropped ◀──────── drop ───────┴──────────────────┘
//
// The source's log numbers the attempts in ascending order. So when the target sees a new attempt, the source can no
// longer decide an older one. The target may then discard an older import, even a sealed one, and refuse late steps of
// an earlier leader.

import { invariant } from "../../../common/invariant.ts";
import { SLOT_COUNT } from "../../../routing/slots.ts";
import type { Entry, MetadataRecord } from "../model/entry.ts";
import type { SlotState } from "../model/mutation.ts";

/** State of a slot that has taken part in a move. */
export type SlotRecord = Extract<MetadataRecord, { kind: "slot" }>;
export type BootstrapRecord = Extract<MetadataRecord, { kind: "bootstrap" }>;

const BITMAP_BYTES = SLOT_COUNT / 8;

/** States in which this shard owns the slot. */
const OWNED: ReadonlySet<SlotState | undefined> = new Set<SlotState>(["owned", "copying", "frozen"]);

/** The transitions of the diagram above. `none`: the slot has always belonged to other shards. */
const NEXT_STATES: Readonly<Record<SlotState | "none", readonly SlotState[]>> = {
  none: ["importing", "dropped"],
  owned: ["owned", "copying"],
  copying: ["copying", "frozen", "owned"],
  frozen: ["moved", "owned"],
  moved: ["importing", "dropped"],
  importing: ["importing", "sealed", "dropped"],
  sealed: ["importing", "owned", "dropped"],
  dropped: ["importing", "dropped"],
};

export class SlotTable {
  /**
   * The slots that the shard owned before its first move, as a bitmap. It is undefined until that move, and ownership
   * is not checked until then.
   */
  #bootstrap: Uint8Array | undefined;
  readonly #records = new Map<number, SlotRecord>();
  readonly #dirty = new Map<string, BootstrapRecord | SlotRecord>();
  /** Number of changed records since this table was created. */
  changes = 0;

  constructor(shardMetadata: readonly MetadataRecord[]) {
    for (const record of shardMetadata) {
      if (record.kind === "bootstrap") this.#bootstrap = record.slots;
      if (record.kind === "slot") this.#records.set(record.slot, record);
    }
  }

  /**
   * Whether the log records which slots this shard owns. It does so from the first move of a slot on. Before that, the
   * store does not check who owns a slot.
   */
  get isBootstrapped(): boolean {
    return this.#bootstrap !== undefined;
  }

  get dirty(): number {
    return this.#dirty.size;
  }

  /**
   * Whether a slot is frozen: no more writes of it are applied here, and its move is not decided yet. Purges must wait,
   * because the moved rows would not reflect them.
   */
  get hasFrozen(): boolean {
    return [...this.#records.values()].some(({ state }) => state === "frozen");
  }

  /** Records the slots that the shard owned before its first move. Only the first call has an effect. */
  recordBootstrap(slots: Uint8Array): void {
    if (this.#bootstrap !== undefined) return;
    this.#bootstrap = slots;
    this.#dirty.set("bootstrap", { kind: "bootstrap", name: "", slots });
  }

  record(slot: number): SlotRecord | undefined {
    return this.#records.get(slot);
  }

  records(): Iterable<SlotRecord> {
    return this.#records.values();
  }

  /**
   * Returns the slot's state, or undefined if the slot has always belonged to other shards or the log does not record
   * slots.
   */
  stateOf(slot: number): SlotState | undefined {
    return this.#records.get(slot)?.state ?? (this.#isBootstrap(slot) ? "owned" : undefined);
  }

  /**
   * Whether this shard owns the slot. Always true if the log does not record slots, because then only the topology
   * decides.
   */
  owns(slot: number): boolean {
    return this.#bootstrap === undefined || OWNED.has(this.stateOf(slot));
  }

  /** Returns the reason why mutations of the slot are refused, or undefined if they are allowed. */
  refusal(slot: number): "moving" | "moved" | undefined {
    if (this.#bootstrap === undefined) return undefined;
    const state = this.stateOf(slot);
    if (state === "frozen") return "moving";
    return OWNED.has(state) ? undefined : "moved";
  }

  /** Whether the shard is receiving the slot, or waits for the decision of its move. */
  isArriving(slot: number): boolean {
    const state = this.#records.get(slot)?.state;
    return state === "importing" || state === "sealed";
  }

  get hasArriving(): boolean {
    return [...this.#records.keys()].some((slot) => this.isArriving(slot));
  }

  /** Whether all rows of the slot have arrived, so that the source may give it away. */
  isSealed(slot: number): boolean {
    return this.#records.get(slot)?.state === "sealed";
  }

  /** Epoch of the move with which the slot came. 0: the shard owned it from the start. */
  ownedSince(slot: number): number {
    return this.#records.get(slot)?.since ?? 0;
  }

  /** Revision with which the slot came from another shard. 0: it was here from the start. */
  arrivedAt(slot: number): number {
    return this.#records.get(slot)?.revision ?? 0;
  }

  /** Whether rows from another shard may have arrived after `revision`. */
  hasArrivalsSince(revision: number): boolean {
    return [...this.#records.keys()].some((slot) => this.hasArrivedSince(slot, revision));
  }

  /** Whether rows of this slot may have arrived from another shard after `revision`. */
  hasArrivedSince(slot: number, revision: number): boolean {
    return this.isArriving(slot) || (this.owns(slot) && this.arrivedAt(slot) > revision);
  }

  /**
   * Whether the row is current. An obsolete row remains from an earlier time in which this shard owned the slot, or
   * from an abandoned import.
   */
  isCurrentRow(row: Pick<Entry, "slot" | "version" | "extras">): boolean {
    const base = this.#records.get(row.slot)?.base;
    return base === undefined || revisionOf(row) >= base;
  }

  /**
   * Revision at which the oldest unfinished import began. Garbage collection skips the rows of such an import, so the
   * shard must keep all purges after this revision.
   */
  get importsSince(): number {
    let since = Number.POSITIVE_INFINITY;
    for (const { slot, base } of this.#records.values()) if (this.isArriving(slot)) since = Math.min(since, base);
    return since;
  }

  /** Revision at which the latest import began, even if it was abandoned or its slot has left again. 0: none has. */
  get importRevision(): number {
    let revision = 0;
    for (const { base } of this.#records.values()) revision = Math.max(revision, base);
    return revision;
  }

  set(record: SlotRecord): void {
    const { slot, state, since, move, base, rows } = record;
    invariant(this.isBootstrapped, "the log lists the shard's slots before one of them moves");
    invariant(NEXT_STATES[this.stateOf(slot) ?? "none"].includes(state), "a slot follows the state diagram of a move");
    invariant(since <= move, "a slot's latest move is not older than the move that brought it");
    invariant(base >= (this.record(slot)?.base ?? 0), "obsolete rows of a slot never become visible again");
    invariant(rows >= 0, "the number of imported rows is never negative");
    this.changes += 1;
    this.#records.set(record.slot, record);
    this.#dirty.set(record.name, record);
  }

  /** Epoch of the latest move in which this shard took part. A topology with a lower epoch is outdated. */
  get newestMove(): number {
    let newest = 0;
    for (const { move } of this.#records.values()) newest = Math.max(newest, move);
    return newest;
  }

  all(): readonly MetadataRecord[] {
    const bootstrap: readonly MetadataRecord[] =
      this.#bootstrap === undefined ? [] : [{ kind: "bootstrap", name: "", slots: this.#bootstrap }];
    return [...bootstrap, ...this.#records.values()];
  }

  delta(): readonly MetadataRecord[] {
    return [...this.#dirty.values()];
  }

  markClean(written: ReadonlySet<MetadataRecord>): void {
    for (const [id, record] of this.#dirty) if (written.has(record)) this.#dirty.delete(id);
  }

  #isBootstrap(slot: number): boolean {
    return this.#bootstrap !== undefined && hasSlot(this.#bootstrap, slot);
  }
}

/** Whether the slot table holds this record. */
export function isSlotMetadata(record: MetadataRecord): record is BootstrapRecord | SlotRecord {
  return record.kind === "bootstrap" || record.kind === "slot";
}

/**
 * Returns the revision of a row that is compared with purges. This is usually its version. For a row from another
 * shard, it is the revision at its arrival, because the other shard assigned the version.
 */
export function revisionOf({ version, extras }: Pick<Entry, "version" | "extras">): number {
  return extras?.purgeRevision ?? version;
}

export function slotBitmap(slots: Iterable<number>): Uint8Array {
  const bitmap = new Uint8Array(BITMAP_BYTES);
  for (const slot of slots) bitmap[slot >> 3] = (bitmap[slot >> 3] ?? 0) | (1 << (slot & 7));
  return bitmap;
}

export function isSlotBitmap(value: unknown): value is Uint8Array {
  return value instanceof Uint8Array && value.byteLength === BITMAP_BYTES;
}

export function hasSlot(bitmap: Uint8Array, slot: number): boolean {
  return ((bitmap[slot >> 3] ?? 0) & (1 << (slot & 7))) !== 0;
}
