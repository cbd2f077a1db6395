// The garbage collection of a periodic compaction (durable/COMPACTION.md). The leader scans all rows in the slices of
// the ordinary collector, and removes every dead row and every purge that no live row needs. Platform-free.
//
//   propose `begin` ──▶ slices, each after the last removal is applied ──▶ propose `forget_purges` and `end`
//
// Unlike an ordinary pass, it asks for its own turns, and it evicts nothing. It ends without `end` if the leadership
// ends, background work is paused, or its rows are used up. A later health check then begins another one.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import { DEFAULT_TREE_LIMITS } from "../../persistence/lsm/tree.ts";
import type { Mutation } from "../../store/command.ts";
import { EvictionScan } from "../../store/eviction/eviction-scan.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import { exists } from "../../store/model/lifetime.ts";
import { revisionOf } from "../../store/state/slots.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { StandbySync } from "../standby/standby-sync.ts";
import { CHANGE_BYTES, WRITES_PER_CHANGE } from "./checkpoints.ts";
import { SLICE_INTERVAL_MS, SLICE_ROWS } from "./garbage-collector.ts";
import { Orphans } from "./orphans.ts";
import { nameOf, type Removals, type RowName } from "./removals.ts";

export type FullCollectionDeps = Ports<"storage"> &
  Services<"core" | "store" | "telemetry" | "admission" | "fills"> & {
    readonly standby: Pick<StandbySync, "noteWrite" | "syncSoon">;
  };

export class FullCollection {
  readonly #deps: FullCollectionDeps;
  readonly #removals: Removals;
  readonly #orphans: Orphans;
  readonly #scan: EvictionScan;
  readonly #startRevision: number;
  /** Purges up to this revision can be forgotten, except for `#neededPurges`. */
  #forgetUpTo: number;
  /** The soft purges that make a live row stale, by their revisions. */
  readonly #neededPurges = new Set<number>();
  /** Dead rows whose removal waits for more, so that scattered ones share a log entry. */
  readonly #dead: RowName[] = [];
  #expiryMs = Number.POSITIVE_INFINITY;
  #hasLeftovers = false;
  #rowsLeft: number;
  #isEnded = false;
  /** When the next slice is due. */
  nextMs = Number.NEGATIVE_INFINITY;

  /** Create it once `begin` is applied, and only if no slot is arriving or frozen. */
  constructor(deps: FullCollectionDeps, removals: Removals, rowsMax: number) {
    this.#deps = deps;
    this.#removals = removals;
    this.#orphans = new Orphans(deps);
    this.#scan = new EvictionScan(deps.store, deps.ports.storage);
    this.#startRevision = deps.store.revision;
    this.#forgetUpTo = deps.store.revision;
    this.#rowsLeft = rowsMax;
  }

  /** Whether the collection has proposed `end`, or has used up its rows. */
  get isOver(): boolean {
    return this.#isEnded || this.#rowsLeft <= 0;
  }

  /** Checks the next rows, and proposes at most one entry. The core must accept a proposal. */
  slice(nowMs: number): void {
    this.nextMs = nowMs + SLICE_INTERVAL_MS;
    const clockMs = this.#removals.clockMs(nowMs);
    const rows = this.#dead.length < SLICE_ROWS ? this.#scan.next(SLICE_ROWS) : [];
    if (rows === undefined) {
      this.#end(nowMs, clockMs);
      return;
    }
    this.#dead.push(...rows.flatMap((row) => this.#garbageOf(row, clockMs)).map(nameOf));
    const markers = this.#orphans.takeMarkers();
    if (markers.length > 0 || this.#dead.length >= SLICE_ROWS) this.#propose(markers, nowMs);
  }

  /** Returns the rows to remove because of this row, and notes what it needs if it stays. */
  #garbageOf(row: EntryHead, clockMs: number): readonly EntryHead[] {
    const { shardMetadata } = this.#deps.store;
    const { slots } = shardMetadata;
    // An import that has begun meanwhile is newer than all purges that this collection forgets.
    if (slots.isArriving(row.slot) && slots.isCurrentRow(row)) return [];
    if (!slots.owns(row.slot)) return [row];
    const survivor = shardMetadata.survivor(row);
    if (survivor === undefined || !exists(row, clockMs)) {
      if (!this.#orphans.needsOwner(row, clockMs)) return [row];
      if (survivor !== row) this.#forgetUpTo = Math.min(this.#forgetUpTo, revisionOf(row));
      this.#hasLeftovers = true;
      return [];
    }
    const part = parsePartKey(row.key);
    if (part !== undefined) return this.#garbageOfPart(row, part.upload, clockMs);
    if (survivor !== row) for (const revision of shardMetadata.softPurgesOf(row)) this.#neededPurges.add(revision);
    this.#expiryMs = Math.min(this.#expiryMs, row.expiresMs ?? this.#expiryMs);
    return [];
  }

  #garbageOfPart(row: EntryHead, upload: string, clockMs: number): readonly EntryHead[] {
    // Leaves the parts to the ordinary collector while writes find no space. It knows better when their values ended,
    // and it is removing them now.
    if (this.#deps.admission.hasRefusedForSpace) {
      this.#hasLeftovers = true;
      return [];
    }
    // An open upload may still break off, and `begin` has reset the count of its parts.
    if (this.#deps.admission.uploads.has(upload)) this.#expiryMs = Math.min(this.#expiryMs, clockMs);
    return this.#orphans.expiredWithTwin(row, clockMs);
  }

  #end(nowMs: number, clockMs: number): void {
    const { core, fills, store } = this.#deps;
    const { shardMetadata } = store;
    // A value is refused if it was loaded before the newest forgotten purge. So purges are kept while an older fill
    // lease is valid.
    const revision = Math.min(this.#forgetUpTo, fills.oldestRevision(clockMs));
    const keepsPurges = shardMetadata.purges > 0 && revision < this.#startRevision;
    const end = {
      kind: "compact",
      step: "end",
      index: core.status.lastIndex + 1,
      expiryMs: Number.isFinite(this.#expiryMs) ? this.#expiryMs : undefined,
      hasLeftovers: this.#hasLeftovers || keepsPurges || this.#orphans.bytes > 0 || undefined,
    } as const;
    const forget = { kind: "forget_purges", revision, except: [...this.#neededPurges] } as const;
    this.#propose(shardMetadata.purges > 0 ? [forget, end] : [end], nowMs);
    this.#isEnded = true;
    // Wakes the group, because a quiescent leader sends an entry only to a majority.
    core.wake(nowMs);
  }

  /** Proposes the waiting removals that fit into one entry, and then `mutations`. */
  #propose(mutations: readonly Mutation[], nowMs: number): void {
    const { core, telemetry } = this.#deps;
    const rows = this.#dead.splice(0, SLICE_ROWS);
    telemetry.count("rows_reclaimed", rows.length);
    this.#removals.propose(rows.length > 0 ? [{ kind: "reclaim", rows }, ...mutations] : mutations, nowMs);
    // Keeps the standby close. Otherwise a checkpoint would drop the entries of a long collection before it has them.
    this.#deps.standby.noteWrite(this.#removals.proposedIndex);
    // Each voter and the standby store the entry, and later a tombstone in the table and one in the index.
    const tombstoneBytes = rows.reduce((sum, { key }) => sum + 2 * (CHANGE_BYTES + key.length), 0);
    const copies = core.status.membership.voters.length + 1;
    this.#rowsLeft -= copies * (1 + (WRITES_PER_CHANGE * tombstoneBytes) / DEFAULT_TREE_LIMITS.pageBytes);
  }
}
