// The background jobs of one storage on real SQLite, interleaved turn by turn: checkpoints, merges, log compaction and
// incoming snapshots, with restarts in between. No job may change what a read returns, or leave rows behind.

import fc from "fast-check";
import { expect, test } from "vitest";
import type { StorageLimits } from "../../../durable/persistence/sql-storage.ts";
import { scaled } from "../../support/effort.ts";
import { SMALL_STORAGE } from "../../support/small-storage.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";
import { MEMBERS, put, SqlReplica, senderWith } from "./sql-replica.ts";

/** With these, a block holds several rows, a page several blocks, and a segment several pages. */
const SEVERAL_OF_EACH: StorageLimits = {
  log: SMALL_STORAGE.log,
  checkpoint: {
    ...SMALL_STORAGE.checkpoint,
    blockBytes: 150,
    pageBytes: 500,
    bodyBytes: 50,
    blobBytes: 200,
    segmentBytes: 1_500,
  },
};

const KEYS = 24;
const SNAPSHOT_KEYS = 12;
const SNAPSHOT = senderWith("key", SNAPSHOT_KEYS, 1).parts();
const NO_ROWS = senderWith("", 0, 0).parts();

class Life {
  replica: SqlReplica;
  /** What reads must return. */
  values = new Map<string, string>();
  readonly #limits: StorageLimits;
  /** Parts of the snapshot that have arrived. */
  #parts = 0;

  constructor(limits: StorageLimits) {
    this.#limits = limits;
    this.replica = new SqlReplica(new SqliteDisk(), limits);
  }

  /** Writes a third of the keys with values of all sizes, and deletes one. */
  write(seed: number): void {
    const written = Array.from({ length: KEYS / 3 }, (_, at) => {
      return [`key ${(seed + 3 * at) % KEYS}`, `${seed} `.repeat([1, 1, 25, 100][(seed + at) % 4] ?? 1)] as const;
    });
    const deleted = `key ${(seed + 1) % KEYS}`;
    const mutations = [
      ...written.map(([key, value]) => put(key, value)),
      { kind: "delete", slot: 3, key: deleted } as const,
    ];
    this.replica.append({ stampMs: 10_000, mutations }, 7);
    for (const [key, value] of written) this.values.set(key, value);
    this.values.delete(deleted);
  }

  checkpointTurn(): void {
    this.replica.checkpoint();
  }

  checkpoint(seed: number): void {
    this.write(seed);
    this.replica.finishCheckpoint();
  }

  mergeTurns(seed: number): void {
    for (let turns = 0; turns <= seed % 4; turns++) this.replica.storage.compact();
  }

  compact(): void {
    this.replica.compact();
  }

  snapshotParts(seed: number): void {
    if (this.#parts === 0) this.replica.storage.beginImport();
    const parts = SNAPSHOT.slice(this.#parts, this.#parts + 1 + (seed % SNAPSHOT.length));
    for (const part of parts) this.replica.storage.importChunk(part);
    this.#parts += parts.length;
    if (this.#parts < SNAPSHOT.length) return;
    this.#finishImport();
    this.values = new Map(Array.from({ length: SNAPSHOT_KEYS }, (_, at) => [`key ${at}`, "0"]));
  }

  abandonSnapshot(): void {
    this.#parts = 0;
  }

  restart(): void {
    this.replica = new SqlReplica(this.replica.disk, this.#limits);
    this.#parts = 0;
  }

  read(): Map<string, string> {
    const entries = Array.from({ length: KEYS }, (_, at) => this.replica.store.find(3, `key ${at}`));
    return new Map(entries.flatMap((entry) => (entry ? [[entry.key, new TextDecoder().decode(entry.value)]] : [])));
  }

  /** Replaces everything by a snapshot without rows. Returns how many rows the database then has, `meta` aside. */
  rowsWhenEmptied(): number {
    const { disk, storage } = this.replica;
    storage.beginImport();
    for (const part of NO_ROWS) storage.importChunk(part);
    this.#finishImport();
    while (storage.compact());
    const { sql } = disk.observe();
    const tables = sql.exec("SELECT name FROM sqlite_master WHERE type = 'table' AND name != 'meta'").toArray();
    const rows = tables.map(({ name }) => Number(sql.exec(`SELECT count(*) AS rows FROM ${name}`).one().rows));
    disk.close();
    return rows.reduce((sum, count) => sum + count, 0);
  }

  #finishImport(): void {
    const { storage } = this.replica;
    storage.finishImport({ index: storage.lastIndex + 1, term: 7, membership: MEMBERS });
    this.replica.snapshotTaken();
    this.#parts = 0;
  }
}

const WEIGHTS = {
  write: 3,
  checkpointTurn: 4,
  checkpoint: 4,
  mergeTurns: 6,
  compact: 2,
  snapshotParts: 2,
  abandonSnapshot: 1,
  restart: 1,
};
const JOBS = Object.entries(WEIGHTS).flatMap(([job, weight]) => Array<keyof typeof WEIGHTS>(weight).fill(job as never));

test.for(Object.entries({ "one row": SMALL_STORAGE, "several rows": SEVERAL_OF_EACH }))(
  "jobs that overlap keep every value and free every row, with blocks of %s",
  ([, limits]) => {
    const rowsOfNew = new Life(limits).rowsWhenEmptied();
    const turns = fc.array(fc.tuple(fc.constantFrom(...JOBS), fc.nat(99)), {
      minLength: 10,
      maxLength: 60,
      size: "max",
    });
    fc.assert(
      fc.property(turns, (drawn) => {
        const life = new Life(limits);
        for (const [at, [job, seed]] of drawn.entries()) {
          life[job](seed);
          if (at % 8 === 7) expect(life.read()).toEqual(life.values);
        }
        expect(life.read()).toEqual(life.values);
        const { disk } = life.replica;
        disk.flushed(disk.endTurn());
        // The next instance finds the same values, and what this one has left.
        const copy = disk.copy();
        expect(life.rowsWhenEmptied()).toBe(rowsOfNew);
        life.replica = new SqlReplica(copy, limits);
        expect(life.read()).toEqual(life.values);
        expect(life.rowsWhenEmptied()).toBe(rowsOfNew);
      }),
      { numRuns: scaled(40, 15) },
    );
  },
);
