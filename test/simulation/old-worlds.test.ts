// The check for dead rows, on a scripted shard. In seed 15103041, a new leader stored an orphan's marker during the leaps. The part
// went with the seventh leap, and its marker with the next pass.

import { expect, test } from "vitest";
import { demandTidiness } from "./old-worlds.ts";
import type { World } from "./world.ts";

/** `goneAt` gives the leap with which each row is removed. */
async function reportsOf(goneAt: Record<string, number>) {
  let leaps = 0;
  const model = {
    deadRows: () => Object.keys(goneAt).filter((key) => leaps < (goneAt[key] as number)),
    isMarker: (key: string) => key === "marker",
  };
  const world = {
    loop: { nowMs: 0, skip: () => leaps++, run: async () => {} },
    checks: { truthOf: () => ({ model, lastIndex: 0, stampAt: () => 0 }) },
    directory: { shards: [{ shard: 0 }] },
  };
  const reports: string[] = [];
  await demandTidiness(
    world as unknown as World,
    () => {},
    (message) => void reports.push(message),
  );
  return reports;
}

test("a marker may go one pass later than its part", async () => {
  expect(await reportsOf({ part: 7, marker: 8 })).toEqual([]);
});

test.for([
  [{ part: 7, marker: 9 }, "1 dead rows: marker"],
  [{ part: 8 }, "1 dead rows: part"],
  [{ part: 8, marker: 8 }, "2 dead rows: part, marker"],
] as const)("rows that go with the leaps %j are reported", async ([goneAt, rows]) => {
  expect(await reportsOf(goneAt)).toEqual([`shard 0 still has ${rows}`]);
});
