import { expect, test } from "vitest";
import { RECENT_PURGE_MS } from "../../../durable/store/state/purge-times.ts";
import { ShardMetadata } from "../../../durable/store/state/shard-metadata.ts";

const ALL = { kind: "prefix", namespace: "", prefix: "" } as const;
const row = (version: number) => ({ slot: 0, key: "a", version, contentType: "", createdMs: 0, modifiedMs: 0 });

test.each([1_000, 15_000, 3_600_000])(
  "with a purge every %i ms, no time is early, and old purges stay old",
  (gapMs) => {
    const metadata = new ShardMetadata([]);
    for (let run = 1; run <= 100; run++) {
      metadata.purge(ALL, false, 3 * run, run * gapMs);
      metadata.purge(ALL, true, 3 * run + 1, run * gapMs);
    }
    for (let run = 1; run <= 100; run++)
      expect(metadata.hardPurgedMs(row(3 * run - 1))).toBeGreaterThanOrEqual(run * gapMs);
    expect(metadata.hardPurgedMs(row(1))).toBeLessThanOrEqual(100 * gapMs - RECENT_PURGE_MS);
    expect(metadata.hardPurgedMs(row(302))).toBeUndefined();
  },
);

test("a purge from a checkpoint has the checkpoint's time, also after a further purge of its scope", () => {
  const saved = new ShardMetadata([]);
  saved.purge(ALL, false, 2, 1_000);
  const loaded = new ShardMetadata(saved.all(), { clockMs: 5_000 });
  loaded.purge(ALL, false, 4, 90_000);
  expect([1, 3].map((version) => loaded.hardPurgedMs(row(version)))).toEqual([5_000, 90_000]);
});
