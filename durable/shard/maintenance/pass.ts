// One pass over all rows of a shard, in slices. It is the only judge of which rows are dead, and notes what stays behind.
// Its owner decides when a slice runs, and proposes the removals. Platform-free.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import { DEFAULT_TREE_LIMITS } from "../../persistence/lsm/tree.ts";
import { EvictionScan } from "../../store/eviction/eviction-scan.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import { exists } from "../../store/model/lifetime.ts";
import { accountedBytes } from "../../store/model/sizes.ts";
import type { DeadRows, ScanName } from "../../store/state/dead-rows.ts";
import type { ShardMetadata } from "../../store/state/shard-metadata.ts";
import { revisionOf } from "../../store/state/slots.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import { keepsOwner, type PartVerdict } from "./orphans.ts";

/**
 * Number of rows in one slice. At 10 µs per row, a slice takes 3 ms. A single log entry removes all dead rows of a
 * slice, or evicts some of its rows, so the cost per row is low. With the longest possible keys, that entry has
 * 850 kB.
 */
export const SLICE_ROWS = 256;

/**
 * - `moving`: the row belongs to a slot that is arriving or about to leave, so it stays as it is.
 * - `ended`: the row has expired or was purged.
 * - `left`: its slot has left.
 */
type RowState = "moving" | "ended" | "left" | "alive";

/** Pure. A part counts as alive here, because its value decides about it. */
export function stateOfRow(shardMetadata: ShardMetadata, row: EntryHead, clockMs: number): RowState {
  const { slots } = shardMetadata;
  if (slots.isCurrentRow(row)) {
    if (slots.isArriving(row.slot) || slots.stateOf(row.slot) === "frozen") return "moving";
    if (!slots.owns(row.slot)) return "left";
  }
  return exists(row, clockMs) && shardMetadata.survivor(row) !== undefined ? "alive" : "ended";
}

export interface PassOptions {
  readonly name: ScanName;
  readonly judgePart: (row: EntryHead, clockMs: number) => PartVerdict;
  /** Whether the purged row of a large value goes before its time (`keepsOwner`), to free the memory of later purges. */
  readonly isHurried: () => boolean;
}

export interface Slice {
  readonly dead: readonly EntryHead[];
  /** The rows that stay in the slots that the shard serves, with parts that wait for their grace time. */
  readonly staying: readonly EntryHead[];
}

type PassDeps = Ports<"storage"> & Services<"store" | "fills">;

export class Pass {
  readonly #deps: PassDeps;
  readonly #options: PassOptions;
  readonly #scan: EvictionScan;
  /** The store's revision when the pass began. */
  readonly revision: number;
  /** What the pass has left behind, and what has died since it began. */
  readonly deadRows: DeadRows;
  /** Purges up to this revision can be forgotten: none of the rows seen so far needs them. */
  #forgetUpTo: number;
  #hasLeftovers = false;
  #rowsRead = 0;
  #seenBytes = 0;

  constructor(deps: PassDeps, options: PassOptions) {
    const { ports, store } = deps;
    this.#deps = deps;
    this.#options = options;
    this.#scan = new EvictionScan(store, ports.storage);
    this.revision = store.revision;
    this.#forgetUpTo = store.revision;
    this.deadRows = store.deadRowsTracker.scanBegan(options.name);
  }

  /** An estimate of the rows that the pass has read from the database, and the bytes of the rows that it has seen. */
  get work(): { readonly rowsRead: number; readonly seenBytes: number } {
    return { rowsRead: this.#rowsRead, seenBytes: this.#seenBytes };
  }

  /** Whether dead rows have to stay for a grace time. */
  get hasLeftovers(): boolean {
    return this.#hasLeftovers;
  }

  /** Whether rows still need purges from before the pass. */
  get needsPurges(): boolean {
    return this.#forgetUpTo < this.revision;
  }

  /** Judges the next rows. Returns undefined once all rows were seen. */
  next(clockMs: number): Slice | undefined {
    const rows = this.#scan.next(SLICE_ROWS);
    // The scan skips the rows of damaged blocks.
    if (this.#deps.ports.storage.damagedSlots !== undefined) this.deadRows.noteEnd(clockMs);
    if (rows === undefined) return undefined;
    const { blobBytes, pageBytes } = DEFAULT_TREE_LIMITS;
    const slice = { dead: [] as EntryHead[], staying: [] as EntryHead[] };
    this.#rowsRead += 1;
    for (const row of rows) {
      const bytes = accountedBytes(row);
      this.#seenBytes += bytes;
      if (row.size < blobBytes) this.#rowsRead += bytes / pageBytes;
      this.#judge(row, clockMs, slice);
    }
    return slice;
  }

  /** Keeps the purges that concern this row, and all later ones. */
  keepPurgesOf(row: EntryHead): void {
    this.#forgetUpTo = Math.min(this.#forgetUpTo, revisionOf(row));
  }

  /**
   * The revision up to which purges can be forgotten once the pass has ended. A value is refused if it was loaded before the
   * newest forgotten purge, so purges stay while an older fill lease is valid.
   */
  forgettable(clockMs: number): number {
    return Math.min(this.#forgetUpTo, this.#deps.fills.oldestRevision(clockMs));
  }

  #judge(row: EntryHead, clockMs: number, { dead, staying }: Record<keyof Slice, EntryHead[]>): void {
    const { shardMetadata } = this.#deps.store;
    const state = stateOfRow(shardMetadata, row, clockMs);
    if (state === "alive") {
      const part = parsePartKey(row.key);
      const verdict = part === undefined ? "named" : this.#options.judgePart(row, clockMs);
      if (typeof verdict !== "string") dead.push(...verdict);
      else staying.push(row);
      if (verdict === "waiting") this.#leave(clockMs);
      if (verdict === "uploading" && part !== undefined) this.deadRows.noteUpload(part.upload, clockMs);
      if (row.expiresMs !== undefined) this.deadRows.noteEnd(row.expiresMs);
      return;
    }
    const isPurged = state !== "left" && shardMetadata.survivor(row) !== row;
    const isOwed =
      state === "ended" && keepsOwner(shardMetadata, row, clockMs) && !(isPurged && this.#options.isHurried());
    if (state !== "moving" && !isOwed) {
      dead.push(row);
      return;
    }
    if (isPurged) this.keepPurgesOf(row);
    // A moving row needs no note, because the next step of its move calls for another pass.
    if (isOwed) this.#leave(clockMs);
  }

  #leave(clockMs: number): void {
    this.#hasLeftovers = true;
    this.deadRows.noteEnd(clockMs);
  }
}
