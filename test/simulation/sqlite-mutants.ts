// Known mistakes in how a replica keeps its state in SQLite, each as a change of one snippet of production code (see
// mutate.ts). They are searched for in worlds whose replicas run the production adapter.

import type { Mutant } from "./mutate.ts";

const STORAGE = "durable/storage/sql-storage.ts";
const LOG = "durable/storage/log-table.ts";
const CHECKPOINT = "durable/storage/checkpoint.ts";
const TREE = "durable/storage/lsm/tree.ts";
const ROW = "durable/storage/lsm/row.ts";
const SEGMENT = "durable/storage/lsm/segment.ts";
const workload = "sqlite";

export const SQLITE_MUTANTS: readonly Mutant[] = [
  {
    name: "touch-reads-memory",
    mistake: "an instance asks its own memory whether it still has its storage",
    file: STORAGE,
    find: `this.#sql.exec("SELECT value FROM meta WHERE name = 'hard_state'").toArray();`,
    replace: "invariant(this.#hardState.term >= 0, 'a term');",
    workload,
  },
  {
    name: "vote-kept-in-memory",
    mistake: "a vote in a term that is already stored is not stored",
    file: STORAGE,
    find: `this.#meta.set("hard_state", state);`,
    replace: `if (state.term !== this.#hardState.term) this.#meta.set("hard_state", state);`,
    workload,
  },
  {
    name: "replaced-log-keeps-its-end",
    mistake: "entries replace the end of the log, and later ones stay in the same table",
    file: LOG,
    find: "WHERE last >= ?`, index);",
    replace: "WHERE last = ?`, index);",
    workload,
  },
  {
    name: "deleted-entries-of-a-row-count",
    mistake: "a read of the log returns the entries of a row that lie before the first one asked for",
    file: LOG,
    find: "record.index >= start && ",
    replace: "",
    workload,
  },
  {
    name: "log-deleted-too-far",
    mistake: "a table of the log is deleted although its last entry is still needed",
    file: LOG,
    find: "next <= index + 1",
    replace: "next <= index + 2",
    workload,
  },
  {
    name: "unsaved-rows-count",
    mistake: "rows of a checkpoint are named before the checkpoint is saved",
    file: CHECKPOINT,
    find: "this.#staged.add(row);",
    replace: "this.#staged.add(row);\n    this.#tree.add(this.#staged);\n    this.#staged = undefined;",
    workload,
  },
  {
    name: "begun-again-snapshot-keeps-rows",
    mistake: "rows of a snapshot that broke off are still there when the next one is taken over",
    file: CHECKPOINT,
    find: "this.#import = { writer: this.#tree.newRun(),",
    replace: "this.#import = { writer: this.#import?.writer ?? this.#tree.newRun(),",
    workload,
  },
  {
    name: "begun-again-snapshot-counts-twice",
    mistake: "the hashes of a snapshot that broke off count for the next one",
    file: CHECKPOINT,
    find: "ranges: new RangeHashes(), state: undefined };",
    replace: "ranges: this.#import?.ranges ?? new RangeHashes(), state: undefined };",
    workload,
  },
  {
    name: "snapshot-skips-rows",
    mistake: "the next part of a snapshot begins after the row with which it should begin",
    file: CHECKPOINT,
    find: "next = new Uint8Array(row.key);",
    replace: "next = successor(row.key);",
    workload,
  },
  {
    name: "evicted-outcomes-all-gone",
    mistake: "a checkpoint that lets old outcomes go lets those go that are newer",
    file: CHECKPOINT,
    find: "return this.#outcomes.isForgotten(",
    replace: "return !this.#outcomes.isForgotten(",
    workload,
  },
  {
    name: "run-named-before-it-is-written",
    mistake: "the list of runs names a run whose last segment is not written",
    file: TREE,
    find: "writer.endSegment();\n    if (writer.segments.length > 0) this.#setRuns([{",
    replace: "if (writer.segments.length > 0) this.#setRuns([{",
    workload,
  },
  {
    name: "merge-drops-living-removals",
    mistake: "a merge drops removals that still hide rows of older runs",
    file: TREE,
    find: "if (older === 0 && (row.value === undefined",
    replace: "if (older >= 0 && (row.value === undefined",
    workload,
  },
  {
    name: "merge-begins-again",
    mistake: "an instance that continues a merge merges rows again that its result already has",
    file: TREE,
    find: "const start = run.from !== undefined && compareBytes(run.from, from) > 0 ? run.from : from;",
    replace: "const start = from;",
    workload,
  },
  {
    name: "merged-rows-still-count",
    mistake: "a read finds rows in a run that were already merged into another",
    file: TREE,
    find: "if (run.from !== undefined && compareBytes(key, run.from) < 0) continue;",
    replace: "",
    workload,
  },
  {
    name: "older-run-wins",
    mistake: "a merge takes the row of an older run instead of the newest",
    file: ROW,
    find: "head.run - other.run",
    replace: "other.run - head.run",
    workload,
  },
  {
    name: "filter-forgets-removals",
    mistake: "the filter of a segment does not know its removals, so reads find the rows that they hide",
    file: SEGMENT,
    find: "this.#hashes.push(filterHash(key));",
    replace: "if (value !== undefined) this.#hashes.push(filterHash(key));",
    workload,
  },
  {
    name: "merged-blob-deleted",
    mistake: "a merge passes on the place of a large value, and its result does not name the blob",
    file: SEGMENT,
    find: "this.blobs.push(place.id);",
    replace: "if (blob === undefined) this.blobs.push(place.id);",
    workload,
  },
  {
    name: "last-page-not-written",
    mistake: "the list of runs names a segment whose last page is only in memory",
    file: SEGMENT,
    find: "this.#endPage();\n    const counts",
    replace: "const counts",
    workload,
  },
];
