// Applies the log of a checked-in database to an empty one, and measures everything that the format covers.

import { createHash } from "node:crypto";
import { SqlReplicaStorage } from "../../../durable/persistence/sql-storage.ts";
import { withChecksum } from "../../../durable/raft/log/entry.ts";
import { decodeMembership, encodeMembership } from "../../../durable/raft/log/membership.ts";
import { decodeBatch, encodeBatch } from "../../../durable/store/batch-codec.ts";
import { Store } from "../../../durable/store/store.ts";
import { type DatabaseDump, dumpDatabase, restoreDatabase } from "../../support/platform/database-dump.ts";
import { createPlatformTables } from "../../support/platform/object-storage.ts";
import { SqliteDisk } from "../../support/sqlite-disk.ts";

const MEMBERS = { voters: ["0.1"], learners: [] };

function digest(value: unknown): string {
  const json = JSON.stringify(value, (_, part) =>
    part instanceof Uint8Array ? Buffer.from(part).toString("base64") : typeof part === "bigint" ? `${part}` : part,
  );
  return createHash("sha256").update(json).digest("hex").slice(0, 16);
}

function newDisk(): SqliteDisk {
  const disk = new SqliteDisk();
  createPlatformTables(disk.open());
  return disk;
}

/** Returns undefined if a periodic compaction has dropped the start of the log. */
function logOf(database: DatabaseDump) {
  const disk = newDisk();
  restoreDatabase(disk, database);
  const storage = new SqlReplicaStorage(disk.open(), MEMBERS);
  if (storage.recovered !== undefined) throw new Error("this release takes the checked-in database for damaged");
  const isWhole = storage.snapshot.index === 0;
  const entries = isWhole ? storage.entries(1, storage.lastIndex, Number.POSITIVE_INFINITY) : undefined;
  disk.close();
  return entries;
}

/**
 * Returns the measurements, and the kinds of entries, mutations and metadata records that have occurred. Returns
 * undefined if the log does not begin at its first entry.
 */
export function replay(database: DatabaseDump) {
  const log = logOf(database);
  if (log === undefined) return undefined;
  const disk = newDisk();
  const storage = new SqlReplicaStorage(disk.open(), MEMBERS);
  const store = new Store(storage, storage.checkpointState);
  const kinds = new Set<string>();
  const stateHashes: number[] = [];
  const sizes: number[] = [];
  for (const { index, term, kind, data: recorded } of log) {
    let data = recorded;
    kinds.add(`entry ${kind}`);
    if (kind === "config") data = encodeMembership(decodeMembership(recorded));
    if (kind === "batch") {
      const batch = decodeBatch(recorded);
      for (const mutation of batch.mutations) {
        kinds.add(`mutation ${mutation.kind}`);
        if ("isEvictable" in mutation && mutation.isEvictable === true) kinds.add(`evictable ${mutation.kind}`);
        for (const field of ["hasExactTags", "barrier", "sparesKept"])
          if (field in mutation) kinds.add(`${mutation.kind} with ${field}`);
        if (mutation.idempotency?.retention !== undefined) kinds.add(`retention ${mutation.idempotency.retention}`);
        if (mutation.kind === "record_pass" && mutation.pace.spread !== undefined) kinds.add("pass with spread");
        if ("isEndUser" in mutation && mutation.isEndUser === true) kinds.add(`end user's ${mutation.kind}`);
      }
      store.apply(batch);
      data = encodeBatch(batch);
    }
    storage.appendLog([withChecksum({ index, term, kind, data })], index);
    stateHashes.push(store.stateHash());
    sizes.push(store.usage.bytes);
  }
  storage.stageRows(store.checkpointDelta());
  storage.saveCheckpoint(store.state, storage.lastIndex);
  for (const record of storage.shardMetadata()) {
    kinds.add(`record ${record.kind}`);
    if ("lowerName" in record) kinds.add("tombstone of a spelling");
    if ("repeats" in record && record.repeats?.some(({ sparesKept }) => sparesKept))
      kinds.add("tombstone with sparesKept");
  }
  const chunks = [storage.exportChunk(undefined)];
  for (let next = chunks[0]?.next; next !== undefined; next = chunks.at(-1)?.next)
    chunks.push(storage.exportChunk(next));
  const tables = Object.entries(dumpDatabase(disk.observe()).tables);
  disk.close();
  const measured = {
    keys: store.usage.keys,
    bytes: store.usage.bytes,
    sizes: digest(sizes),
    stateHashes: digest(stateHashes),
    snapshot: digest(chunks.map(({ bytes }) => bytes)),
    tables: Object.fromEntries(tables.map(([name, table]) => [name, digest(table)])),
  };
  return { measured, kinds };
}
