// The log-structured merge tree against a map: random changes, merges in short turns, and instances that end at any write.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { filterHash, filterOf, mayContain } from "../../../durable/persistence/lsm/filter.ts";
import { type BlockAddress, compareBytes, type Row } from "../../../durable/persistence/lsm/row.ts";
import type { Run } from "../../../durable/persistence/lsm/run-reader.ts";
import type { BlockStorage } from "../../../durable/persistence/lsm/segment.ts";
import { Tree, type TreeLimits } from "../../../durable/persistence/lsm/tree.ts";
import { coverageBound, scaled } from "../../support/effort.ts";

const LIMITS: TreeLimits = {
  blockBytes: 40,
  pageBytes: 80,
  blobBytes: 3,
  indexCacheBytes: 500,
  segmentBytes: 150,
  cacheBytes: 500,
  mergeRows: 4,
  mergeBytes: 100,
  runsMerged: 2,
};

class Ended extends Error {}

/** Blocks in memory. `runs` is the list that the tree's owner has stored. */
class Disk implements BlockStorage {
  readonly content = new Map<number, Map<number, Uint8Array>>();
  runs: readonly Run[] = [];
  /** Number of writes after which the instance ends. */
  writesLeft = Number.POSITIVE_INFINITY;
  reads = 0;

  ids(): readonly number[] {
    return [...this.content.keys()];
  }

  write(segment: number, block: number, bytes: Uint8Array): void {
    this.#count();
    const blocks = this.content.get(segment) ?? new Map<number, Uint8Array>();
    expect(blocks.has(block)).toBe(false);
    this.content.set(segment, blocks.set(block, new Uint8Array(bytes)));
  }

  read({ id: segment, page: block, start, length }: BlockAddress): Uint8Array {
    this.reads += 1;
    const bytes = this.content.get(segment)?.get(block);
    if (bytes === undefined) throw new Error(`block ${block} of segment ${segment} does not exist`);
    return bytes.slice(start, start + length);
  }

  drop(segment: number): void {
    this.#count();
    this.content.delete(segment);
  }

  save(runs: readonly Run[]): void {
    this.#count();
    this.runs = runs;
  }

  #count(): void {
    if (this.writesLeft-- <= 0) throw new Ended("the instance has ended");
  }
}

const keys = fc.uint8Array({ min: 0, max: 3, minLength: 1, maxLength: 3 });
const values = fc.option(fc.uint8Array({ maxLength: 12 }), { nil: undefined });
const change = fc.record({ key: keys, value: values, hasBody: fc.boolean() });
const steps = fc.array(
  fc.oneof(
    { weight: 3, arbitrary: fc.record({ write: fc.array(change, { maxLength: 25 }) }) },
    { weight: 5, arbitrary: fc.record({ compact: fc.integer({ min: 1, max: 12 }) }) },
    { weight: 1, arbitrary: fc.record({ endAfter: fc.nat({ max: 12 }) }) },
  ),
  { minLength: 10, maxLength: 40 },
);

function rowsOf(changes: readonly { key: Uint8Array; value: Uint8Array | undefined; hasBody: boolean }[]): Row[] {
  const byKey = new Map(changes.map((one) => [String(one.key), one]));
  const rows = [...byKey.values()].sort((one, other) => compareBytes(one.key, other.key));
  return rows.map(({ key, value, hasBody }) => ({ key, value, body: hasBody ? () => key : undefined }));
}

function shown({ key, value, body }: Row): unknown[] {
  return [String(key), String(value), value === undefined || body === undefined ? undefined : String(body())];
}

describe("the tree", () => {
  test("has the rows of a map, whatever is merged and wherever an instance ends", () => {
    let [merges, endings] = [0, 0];
    fc.assert(
      fc.property(steps, (all) => {
        const disk = new Disk();
        let tree = new Tree(disk, disk.runs, LIMITS);
        let model = new Map<string, Row>();
        const compact = () => {
          const before = disk.runs.length;
          const progress = tree.compact();
          if (progress === "changed") disk.save(tree.runs);
          if (disk.runs.length < before) merges += 1;
          return progress !== "idle";
        };
        const run = (step: (typeof all)[number]) => {
          if ("endAfter" in step) disk.writesLeft = step.endAfter;
          else if ("compact" in step) for (let turn = 0; turn < step.compact; turn++) compact();
          else {
            const rows = rowsOf(step.write);
            const writer = tree.newRun();
            for (const row of rows) writer.add(row);
            tree.add(writer);
            disk.save(tree.runs);
            model = new Map([...model, ...rows.map((row) => [String(row.key), row] as const)]);
          }
        };
        const check = () => {
          const rows = [...model.values()].filter(({ value }) => value !== undefined);
          rows.sort((one, other) => compareBytes(one.key, other.key));
          expect(Array.from(tree.scan(new Uint8Array(0)), shown)).toEqual(rows.map(shown));
          const from = new Uint8Array([1, 2]);
          const behind = rows.filter(({ key }) => compareBytes(key, from) >= 0);
          expect(Array.from(tree.scan(from), shown)).toEqual(behind.map(shown));
          for (const row of model.values()) {
            const found = tree.get(row.key);
            expect(found && shown(found)).toEqual(row.value === undefined ? undefined : shown(row));
          }
          expect(tree.get(new Uint8Array([1, 9]))).toBeUndefined();
        };
        for (const step of all) {
          try {
            run(step);
          } catch (error) {
            if (!(error instanceof Ended)) throw error;
            endings += 1;
            disk.writesLeft = Number.POSITIVE_INFINITY;
            tree = new Tree(disk, disk.runs, LIMITS);
          }
          check();
        }
        disk.writesLeft = Number.POSITIVE_INFINITY;
        for (let turn = 0; compact(); turn++) expect(turn).toBeLessThan(1_000);
        check();
        // Nothing is stored that is not used.
        const used = tree.runs.flatMap(({ segments }) => segments.flatMap(({ id, blobs }) => [id, ...blobs]));
        expect(disk.ids().toSorted()).toEqual(used.toSorted());
      }),
      { numRuns: scaled(500) },
    );
    expect(merges).toBeGreaterThan(coverageBound(500));
    expect(endings).toBeGreaterThan(coverageBound(200));
  });
});

/** Adds a run with 100 keys, and does all that is due then. */
function addRun(tree: Tree, prefix: number, row: Omit<Row, "key">): void {
  const writer = tree.newRun();
  for (let key = 0; key < 100; key++) writer.add({ key: new Uint8Array([prefix, key]), ...row });
  tree.add(writer);
  while (tree.compact() !== "idle");
}

const LARGE = { value: new Uint8Array(1), body: () => new Uint8Array(1_000) };

test("merges do not copy large values", () => {
  const disk = new Disk();
  const tree = new Tree(disk, [], LIMITS);
  addRun(tree, 1, LARGE);
  const blobs = disk.ids().filter((id) => id < 0);
  addRun(tree, 2, LARGE);
  expect([tree.runs.length, blobs.length]).toEqual([1, 100]);
  expect(disk.ids()).toEqual(expect.arrayContaining(blobs));
});

test("removed values give their space back, although their removals are small and no other writes follow", () => {
  const disk = new Disk();
  const tree = new Tree(disk, [], LIMITS);
  addRun(tree, 1, LARGE);
  addRun(tree, 1, { value: undefined });
  expect(disk.ids()).toEqual([]);
});

test("a segment's filter passes all of its keys, and about 1% of the others", () => {
  const hashes = (prefix: string) =>
    Array.from({ length: 2_000 }, (_, at) => filterHash(new TextEncoder().encode(`${prefix}${at}`)));
  const filter = filterOf(hashes("stored"));
  const passed = (prefix: string) => hashes(prefix).filter((hash) => mayContain(filter, hash)).length;
  expect(passed("stored")).toBe(2_000);
  expect(passed("absent")).toBeLessThan(40);
});
