// The garbage collection of a periodic compaction (durable/COMPACTION.md). The leader makes a pass over all rows
// (pass.ts), and removes every dead row and every purge that no live row needs. Platform-free.
//
//   propose `begin` ──▶ slices, each after the last removal is applied ──▶ propose `forget_purges` and `end`
//
// Unlike an ordinary pass, it asks for its own turns, and it evicts nothing. It ends without `end` if the leadership
// ends, background work is paused, or its rows are used up. A later health check then begins another one.

import { parsePartKey } from "../../../common/keys/keyspace.ts";
import { DEFAULT_TREE_LIMITS } from "../../persistence/lsm/tree.ts";
import type { Mutation } from "../../store/command.ts";
import type { EntryHead } from "../../store/model/entry.ts";
import { OrphanList } from "../admission/orphan-list.ts";
import { SLICE_INTERVAL_MS } from "../admission/pass-schedule.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";
import type { StandbySync } from "../standby/standby-sync.ts";
import { CHANGE_BYTES, WRITES_PER_CHANGE } from "./checkpoints.ts";
import { Orphans, type PartVerdict } from "./orphans.ts";
import { Pass, SLICE_ROWS } from "./pass.ts";
import { nameOf, type Removals, type RowName } from "./removals.ts";

export type FullCollectionDeps = Ports<"storage" | "timers"> &
  Services<"core" | "store" | "telemetry" | "admission" | "fills" | "passes"> & {
    readonly standby: Pick<StandbySync, "noteWrite" | "syncSoon">;
  };

export class FullCollection {
  readonly #deps: FullCollectionDeps;
  readonly #removals: Removals;
  readonly #orphans: Orphans;
  readonly #pass: Pass;
  /** The soft purges that make a live row stale, by their revisions. They are not forgotten. */
  readonly #neededPurges = new Set<number>();
  /** Dead rows whose removal waits for more, so that scattered ones share a log entry. */
  readonly #dead: RowName[] = [];
  /** The earliest expiry of a row that stays. */
  #expiryMs = Number.POSITIVE_INFINITY;
  #rowsLeft: number;
  #isEnded = false;
  /** When the next slice is due. */
  nextMs = Number.NEGATIVE_INFINITY;

  /** Create it once `begin` is applied, and only if no slot is arriving or frozen. */
  constructor(deps: FullCollectionDeps, removals: Removals, rowsMax: number) {
    this.#deps = deps;
    this.#removals = removals;
    this.#orphans = new Orphans(deps, new OrphanList());
    const judgePart = (row: EntryHead, clockMs: number): PartVerdict => this.#judgePart(row, clockMs);
    this.#pass = new Pass(deps, { name: "compaction", judgePart, isHurried: () => false });
    this.#rowsLeft = rowsMax;
  }

  /** Whether the collection has proposed `end`, or has used up its rows. */
  get isOver(): boolean {
    return this.#isEnded || this.#rowsLeft <= 0;
  }

  /** Checks the next rows, and proposes at most one entry. The core must accept a proposal. */
  slice(nowMs: number): void {
    this.nextMs = nowMs + SLICE_INTERVAL_MS;
    const { shardMetadata } = this.#deps.store;
    const clockMs = this.#removals.clockMs(nowMs);
    const slice = this.#dead.length < SLICE_ROWS ? this.#pass.next(clockMs) : { dead: [], staying: [] };
    if (slice === undefined) {
      this.#end(nowMs, clockMs);
      return;
    }
    for (const row of slice.staying) {
      if (shardMetadata.survivor(row) !== row)
        for (const one of shardMetadata.softPurgesOf(row)) this.#neededPurges.add(one);
      this.#expiryMs = Math.min(this.#expiryMs, row.expiresMs ?? this.#expiryMs);
    }
    this.#dead.push(...slice.dead.map(nameOf));
    const markers = this.#orphans.takeMarkers();
    if (markers.length > 0 || this.#dead.length >= SLICE_ROWS) this.#propose(markers, nowMs);
  }

  #judgePart(row: EntryHead, clockMs: number): PartVerdict {
    const { admission, passes, ports } = this.#deps;
    // Leaves the parts to the ordinary collector while writes find no space. It knows better when their values ended,
    // and it is removing them now.
    if (passes.isRefusing(ports.timers.now())) return "waiting";
    // An open upload may still break off, and `begin` has reset the count of its parts.
    if (admission.uploads.has(parsePartKey(row.key)?.upload ?? "")) this.#expiryMs = Math.min(this.#expiryMs, clockMs);
    return this.#orphans.judgeWithTwin(row, clockMs);
  }

  #end(nowMs: number, clockMs: number): void {
    const { core, passes, store } = this.#deps;
    const { shardMetadata } = store;
    const pass = this.#pass;
    const revision = pass.forgettable(clockMs);
    const keepsPurges = shardMetadata.purges > 0 && revision < pass.revision;
    const end = {
      kind: "compact",
      step: "end",
      index: core.status.lastIndex + 1,
      expiryMs: Number.isFinite(this.#expiryMs) ? this.#expiryMs : undefined,
      hasLeftovers: pass.hasLeftovers || keepsPurges || undefined,
    } as const;
    const forget = { kind: "forget_purges", revision, except: [...this.#neededPurges] } as const;
    const record = { kind: "record_pass", deadRows: pass.deadRows.state, pace: passes.pace } as const;
    // A write in flight could outdate the record. After a move, the collector has to count the slots itself.
    const last = this.#removals.isAllApplied && !store.deadRows.hasMoved ? [record, end] : [end];
    this.#propose(shardMetadata.purges > 0 ? [forget, ...last] : last, nowMs);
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
