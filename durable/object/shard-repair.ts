// Rebuilds the state of a shard that no intact replica can restore, on an operator's request. No replica may run on the
// storage meanwhile.
//
//   the standby's checkpoint, or the readable part of the own one ──▶ the own log after it ──▶ a new checkpoint
//
// Invariants: nothing changes before the last step, which is one transaction. It loses no more than the operator has
// accepted. Terms, log indexes and versions continue above all earlier ones, so every other replica takes a snapshot.

import { ExpectedError } from "../../common/expected-error.ts";
import { compareListed, indexKeyOf } from "../../common/keys/listing.ts";
import { homeOfCluster } from "../../routing/regions/homes.ts";
import { formatSlots } from "../../routing/slots.ts";
import { firstRevisionOf } from "../../routing/topology/first-revision.ts";
import { continuedIn, incarnationNumberOf } from "../../routing/topology/incarnation.ts";
import { slotsOfShard } from "../../routing/topology/topology.ts";
import { Checkpoint, DEFAULT_CHECKPOINT_STORAGE_LIMITS } from "../persistence/checkpoint.ts";
import { DEFAULT_LOG_LIMITS, LogTable } from "../persistence/log-table.ts";
import { MetaTable } from "../persistence/meta-table.ts";
import { MeteredSql } from "../persistence/metered-sql.ts";
import { intactOrUndefined } from "../persistence/port/damage.ts";
import type { SnapshotCursor } from "../persistence/port/replica-storage.ts";
import { Quarantine } from "../persistence/quarantine.ts";
import { Salvage } from "../persistence/salvage.ts";
import type { SqlPort } from "../persistence/sql-port.ts";
import { SqlReplicaStorage } from "../persistence/sql-storage.ts";
import type { LogEntry } from "../raft/log/entry.ts";
import { readRecord } from "../raft/log/log-row.ts";
import { emptyStandbyPart, type Successor } from "../shard/standby/takeover.ts";
import { decodeBatch } from "../store/batch-codec.ts";
import { encodeSnapshotChunk } from "../store/codec/snapshot-codec.ts";
import { type EntryHead, REVISION_JUMP, type StoreState } from "../store/model/entry.ts";
import { withAdoptedSlots } from "../store/recovered-slots.ts";
import { EMPTY_STORE_STATE, Store } from "../store/store.ts";
import type { StandbyPart } from "../wire/peer-message.ts";
import type { AcceptedLoss, ShardRepairReply, ShardRepairRequest, ShardRepairResult } from "../wire/shard-repair.ts";

/**
 * How far a repair raises the term. The margin is needed because a voter may start an election, which it cannot win,
 * after it has reported its term.
 */
const TERM_JUMP = 16;

/** Reads the standby, which must not change meanwhile. */
export type ReadStandby = (after: SnapshotCursor | undefined) => Promise<StandbyPart>;
export type ShardRepairEnd = Exclude<ShardRepairReply, { status: "working" }>;

/** A checkpoint that has been imported, and the log entries to apply to it. */
interface Imported extends Pick<ShardRepairResult, "source" | "lostSlots"> {
  readonly index: number;
  readonly entries: readonly LogEntry[];
  readonly unlisted?: readonly EntryHead[];
}

export class ShardRepair {
  readonly #port: SqlPort;
  readonly #storage: SqlReplicaStorage;
  readonly #self: Successor;
  readonly #request: ShardRepairRequest;
  readonly #quarantine: Quarantine;
  readonly #log: LogTable;
  readonly #own: Checkpoint;
  /** Index of the last entry that the replica ever stored. */
  readonly #endIndex: number;

  constructor(port: SqlPort, self: Successor, request: ShardRepairRequest) {
    const { member } = self;
    this.#port = port;
    this.#self = self;
    this.#request = request;
    this.#storage = new SqlReplicaStorage(port, { voters: [], learners: [] }, undefined, undefined, {
      member,
      isRepair: true,
    });
    const sql = new MeteredSql(port.sql);
    const meta = new MetaTable(sql);
    this.#quarantine = new Quarantine(sql, meta);
    this.#log = new LogTable(port, sql, this.#storage.snapshot.index, DEFAULT_LOG_LIMITS);
    const name = this.#quarantine.keys === undefined ? "checkpoint" : "quarantined_checkpoint";
    this.#own = new Checkpoint(port, sql, meta, DEFAULT_CHECKPOINT_STORAGE_LIMITS, () => true, name);
    this.#endIndex = Math.max(this.#storage.hardState.lost?.index ?? 0, this.#storage.lastIndex);
  }

  /**
   * Runs the repair, and yields after each part of the checkpoint. A missing standby counts as an empty one, because a
   * young log still has every write.
   */
  async *run(readStandby: ReadStandby = async () => emptyStandbyPart()): AsyncGenerator<void, ShardRepairEnd> {
    // Leaves an intact replica alone. Another repair may have finished since the caller asked for the status, and the
    // group may have moved on.
    if (this.#storage.hardState.lost === undefined && this.#storage.damagedSlots === undefined)
      return { status: "intact" };
    const first = await readStandby(undefined);
    const own = this.#own.isDamaged ? undefined : this.#ownReplay();
    const ownEnd = own === undefined ? 0 : this.#own.saved.index + own.length;
    const afterStandby = this.#entriesAfter(first.index);
    const standbyEnd = first.index + afterStandby.length;
    this.#storage.beginImport();
    let imported: Imported;
    // An empty standby is used only if the log is complete. The start of a log alone would leave an almost empty shard,
    // which needs more consent from the operator than a lost block.
    if (standbyEnd >= (first.index === 0 ? this.#endIndex : ownEnd)) {
      yield* this.#importStandby(first, readStandby);
      const source = first.index === 0 ? "replica" : "standby";
      imported = { source, lostSlots: [], index: first.index, entries: afterStandby };
    } else if (own !== undefined) imported = yield* this.#importOwn(own);
    else imported = this.#importNothing();
    const lostEntries = Math.max(0, this.#endIndex - imported.index - imported.entries.length);
    const { source, lostSlots } = imported;
    const reason = refusalOf({ source, lostSlots, lostEntries }, this.#request.accept);
    if (reason !== undefined) return { status: "refused", reason };
    const { keys } = this.#port.transactionSync(() => this.#install(imported));
    return { status: "repaired", source, keys, lostSlots, lostEntries };
  }

  get #storeOptions() {
    return { firstRevision: firstRevisionOf(homeOfCluster(this.#self.topology.cluster)) };
  }

  /** The log after `index`, up to the first entry that is damaged or missing. */
  #entriesAfter(index: number): readonly LogEntry[] {
    const live = [...this.#log.records(index + 1)].flatMap((record) => readRecord(record) ?? []);
    const byIndex = new Map([...this.#quarantine.entriesAfter(index), ...live].map((entry) => [entry.index, entry]));
    const entries: LogEntry[] = [];
    for (;;) {
      const next = byIndex.get(index + entries.length + 1);
      // Stops where the term falls, because a leader has replaced that quarantined entry.
      if (next === undefined || next.term < (entries.at(-1)?.term ?? 0)) return entries;
      entries.push(next);
    }
  }

  /**
   * Returns the log after this replica's own checkpoint, up to the first entry that needs a lost row. That entry would
   * now have another outcome. All later entries would then assign other versions, so their conditions could go either
   * way.
   */
  #ownReplay(): readonly LogEntry[] {
    const own = this.#own;
    const entry = own.entry.bind(own);
    const reader = {
      entry,
      peek: entry,
      idempotency: own.idempotency.bind(own),
      index: own.index.bind(own),
      shardMetadata: () => own.shardMetadata(),
    };
    const store = new Store(reader, own.saved.state, this.#storeOptions);
    const entries = this.#entriesAfter(own.saved.index);
    const end = entries.findIndex(
      ({ kind, data }) => kind === "batch" && intactOrUndefined(() => store.apply(decodeBatch(data))) === undefined,
    );
    return end === -1 ? entries : entries.slice(0, end);
  }

  async *#importStandby(first: StandbyPart, readStandby: ReadStandby): AsyncGenerator<void, void> {
    for (let part = first; ; part = await readStandby(part.next)) {
      if (part.index !== first.index) throw new ExpectedError("the standby has changed during the shard repair");
      this.#storage.importChunk(part.bytes);
      if (part.next === undefined) return;
      yield;
    }
  }

  *#importOwn(entries: readonly LogEntry[]): Generator<void, Imported> {
    const salvage = new Salvage(this.#own);
    for (const chunk of salvage.chunks()) {
      this.#storage.importChunk(encodeSnapshotChunk(chunk));
      yield;
    }
    const lostSlots = [...salvage.lostSlots].sort((one, other) => one - other);
    return { source: "replica", lostSlots, index: this.#own.saved.index, entries, unlisted: salvage.unlisted };
  }

  /**
   * Imports an empty state if the manifest or the shard metadata is damaged. Without the manifest, no row can be found.
   * Without the shard metadata, purged values would return.
   */
  #importNothing(): Imported {
    const { shard, topology } = this.#self;
    const incarnation = incarnationNumberOf(topology.epoch);
    const { clockMs, revision: known } = this.#own.saved.state;
    const revision = Math.max(known, incarnation === 1 ? 0 : continuedIn(incarnation, 0));
    const slots = slotsOfShard(topology, shard);
    const shardMetadata = topology.epoch === 0 ? [] : withAdoptedSlots([], { slots, epoch: topology.epoch, revision });
    const state = { ...EMPTY_STORE_STATE, clockMs, revision };
    this.#storage.importChunk(encodeSnapshotChunk({ state, shardMetadata, entries: [], idempotency: [], index: [] }));
    return { source: "none", lostSlots: slots, index: 0, entries: [] };
  }

  /**
   * Installs the imported state, with this replica as the only voter, as after a recovery (takeover.ts). The replica
   * later adds the other voters.
   */
  #install({ index: importedIndex, entries, unlisted = [] }: Imported): StoreState {
    const storage = this.#storage;
    const term = Math.max(storage.hardState.term, this.#request.term) + TERM_JUMP;
    const index = Math.max(this.#endIndex, importedIndex, this.#request.index) + 1;
    storage.finishImport({ index, term, membership: { voters: [this.#self.member], learners: [] } });
    const rows = unlisted.map((head) => ({ indexKey: indexKeyOf(head.key), head }));
    rows.sort((one, other) => compareListed(one.indexKey, other.indexKey));
    storage.stageRows({
      index: rows,
      upserts: [],
      removals: [],
      idempotencyUpserts: [],
      metadataUpserts: [],
      metadataRemovals: [],
    });
    storage.saveCheckpoint(storage.checkpointState, index);
    const store = new Store(storage, storage.checkpointState, this.#storeOptions);
    for (const { kind, data } of entries) if (kind === "batch") store.apply(decodeBatch(data));
    // Purges may be lost too, so values that were loaded under earlier fill tokens are refused.
    const revision = store.revision + REVISION_JUMP;
    const state = { ...store.state, revision, forgottenPurge: revision };
    storage.stageRows(store.checkpointDelta());
    storage.saveCheckpoint(state, index);
    // This hard state has no `lost`, so saving it also deletes the quarantine.
    storage.saveHardState({ term, quiesced: true });
    return state;
  }
}

/** Returns the reason to refuse the repair if it would lose more than the operator has accepted. */
function refusalOf(
  { source, lostSlots, lostEntries }: Omit<ShardRepairResult, "keys">,
  accept: AcceptedLoss,
): string | undefined {
  if (source === "none" && accept !== "everything")
    return "neither the replica nor a standby has a usable checkpoint; --discard-all starts the shard empty";
  const losses = [
    ...(lostSlots.length === 0 ? [] : [`the keys in damaged blocks of slots ${formatSlots(lostSlots)}`]),
    ...(lostEntries === 0
      ? []
      : [`the writes of the last ${lostEntries} log entries, whose keys return to earlier values`]),
  ];
  if (losses.length === 0 || accept !== "nothing") return undefined;
  return `no standby has all data, so the repair would lose ${losses.join(", and ")}; --accept-loss allows that`;
}
