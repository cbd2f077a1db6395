// The storage side of a replica: the production adapter on SQLite, and a store that applies the log.

import type { ReplicaStorage } from "../../../durable/persistence/port/replica-storage.ts";
import { SqlReplicaStorage } from "../../../durable/persistence/sql-storage.ts";
import { type LogEntry, withChecksum } from "../../../durable/raft/log/entry.ts";
import { CheckpointWriter } from "../../../durable/shard/maintenance/checkpoint-writer.ts";
import { decodeBatch, encodeBatch } from "../../../durable/store/batch-codec.ts";
import type { Batch, KeyMutation } from "../../../durable/store/command.ts";
import { Store } from "../../../durable/store/store.ts";
import { SMALL_STORAGE } from "../../support/small-storage.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";

export const MEMBERS = { voters: ["0.1", "1.1", "2.1"], learners: [] };
const SLICES = { sliceRows: 3, sliceBytes: 1_000_000 };
export const ALL = Number.MAX_SAFE_INTEGER;

export class StatementFailed extends Error {}

/** Makes every statement fail from this number on (counted from 0), until the instance has ended. */
export function failFrom(disk: SqliteDisk, number: number): void {
  let count = 0;
  disk.onStatement = () => {
    if (count++ >= number) throw new StatementFailed("no statement works any more");
  };
}

/** What the platform may keep of a turn in which a statement has failed. */
export const KEPT = ["the statements before it", "nothing of its turn"] as const;

export function endAfterFailure(disk: SqliteDisk, kept: (typeof KEPT)[number], lastTurn: number): void {
  disk.onStatement = () => {};
  disk.crash(kept === "nothing of its turn" ? lastTurn : disk.endTurn());
}

export function put(key: string, value: string, id?: string): KeyMutation {
  const idempotency = id === undefined ? undefined : { id, fingerprint: "f" };
  return { kind: "put", slot: 3, key, value: new TextEncoder().encode(value), contentType: "text/plain", idempotency };
}

export function entryOf(index: number, term: number, batch: Batch): LogEntry {
  return withChecksum({ index, term, kind: "batch", data: encodeBatch(batch) });
}

/** Applies entries as soon as they are in the log. */
export class SqlReplica {
  readonly disk: SqliteDisk;
  storage: SqlReplicaStorage;
  store: Store;
  writer: CheckpointWriter | undefined;

  constructor(disk = new SqliteDisk(), limits = SMALL_STORAGE) {
    this.disk = disk;
    this.storage = new SqlReplicaStorage(disk.open(), MEMBERS, undefined, limits);
    this.store = this.#replayed();
  }

  append(batch: Batch, term = 1): void {
    this.storage.appendLog([entryOf(this.storage.lastIndex + 1, term, batch)], this.storage.lastIndex);
    this.store.apply(batch);
  }

  /** Logs a collection that finds nothing, whose entry becomes the compaction point if anything was deleted. */
  collect(stampMs: number): void {
    const begin = { kind: "compact", step: "begin", sinceMs: 0 } as const;
    this.append({ stampMs, mutations: [begin, { kind: "compact", step: "end", index: this.storage.lastIndex + 1 }] });
  }

  /** Runs one turn of the current checkpoint, or of a new one. */
  checkpoint(): void {
    const { lastIndex } = this.storage;
    this.writer ??= new CheckpointWriter(this.storage, this.store.checkpointDelta(), lastIndex, SLICES);
    if (!this.writer.step()) return;
    this.store.markCheckpointed(this.writer.delta);
    this.writer = undefined;
  }

  finishCheckpoint(): void {
    do this.checkpoint();
    while (this.writer !== undefined);
  }

  compact(): void {
    const { checkpointIndex: index, snapshot } = this.storage;
    if (index > snapshot.index)
      this.storage.compactLog({ index, term: this.storage.term(index) ?? 0, membership: MEMBERS });
  }

  parts(source: Pick<ReplicaStorage, "exportChunk"> = this.storage): readonly Uint8Array[] {
    const parts: Uint8Array[] = [];
    let cursor: unknown;
    do {
      const { bytes, next } = source.exportChunk(cursor);
      parts.push(bytes);
      cursor = next;
    } while (cursor !== undefined);
    return parts;
  }

  snapshotTaken(): void {
    this.writer = undefined;
    this.store = this.#replayed();
  }

  #replayed(): Store {
    const store = new Store(this.storage, this.storage.checkpointState);
    const { checkpointIndex, lastIndex } = this.storage;
    for (const { kind, data } of this.storage.entries(checkpointIndex + 1, lastIndex, ALL)) {
      if (kind === "batch") store.apply(decodeBatch(data));
    }
    return store;
  }
}

/** Everything that the next instance would find. It is opened on a copy, so that it changes nothing. */
export function found(disk: SqliteDisk) {
  const copy = disk.copy();
  const storage = new SqlReplicaStorage(copy.open(), { voters: ["9.9"], learners: [] }, undefined, SMALL_STORAGE);
  const { hardState, snapshot, lastIndex, checkpointIndex, checkpointState, logBytes } = storage;
  const heads = storage.headsAfter({ slot: -1, key: "" }, ALL);
  const seen = {
    hardState,
    snapshot,
    lastIndex,
    logBytes,
    checkpointIndex,
    checkpointState,
    log: storage.entries(snapshot.index + 1, lastIndex, ALL),
    rows: heads.map(({ slot, key }) => storage.entry(slot, key)),
    records: storage.records(3, { key: "", id: "" }, ALL).map(({ key, id }) => storage.idempotency(3, key, id)),
    shardMetadata: storage.shardMetadata(),
  };
  copy.close();
  return seen;
}

/** A sender with a checkpoint of `keys` rows, with records and a purge. */
export function senderWith(name: string, keys: number, entries: number): SqlReplica {
  const sender = new SqlReplica();
  for (let at = 0; at < entries; at++) {
    const mutations = Array.from({ length: keys }, (_, key) => put(`${name} ${key}`, `${at}`, `id ${at}`));
    sender.append({ stampMs: 5_000 + at, mutations }, 7);
  }
  const scope = { kind: "tag", namespace: "", tag: name } as const;
  sender.append({ stampMs: 6_000, mutations: [{ kind: "purge", scope, isSoft: false }] }, 7);
  sender.finishCheckpoint();
  return sender;
}
