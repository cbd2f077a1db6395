// The marks of crowded shards and of the number of relays, and how isolates pass them on.

import { expect, test } from "vitest";
import { CROWDED_MS, CrowdedShards, FLOWS_MAX, SHARE_INTERVAL_MS } from "../../../../worker/shards/crowded-shards.ts";
import { RELAYS, RELAYS_MAX } from "../../../../worker/shards/relay-protocol.ts";

test("race: the edge's own failures are not shared, but renew a mark of a replica", () => {
  const crowded = new CrowdedShards();
  crowded.note(0, 0);
  for (const shard of [0, 1]) crowded.noteFailure(shard, "strong", 1);
  expect([crowded.has(1, 2), crowded.hasFailed(1, "strong", 2)]).toEqual([false, true]);
  expect(crowded.marksAt(CROWDED_MS)).toEqual([["shard 0", 1]]);
});

test("an isolate shares its marks at most once in SHARE_INTERVAL_MS", () => {
  const [shards, intervalMs] = [[0, 1, 0], SHARE_INTERVAL_MS];
  const sharedMs: number[] = [];
  let nowMs = 0;
  const crowded = new CrowdedShards(() => sharedMs.push(nowMs));
  for (nowMs of [0, intervalMs - 1, intervalMs]) crowded.note(shards.shift() ?? 0, nowMs);
  expect(sharedMs).toEqual([0, intervalMs]);
});

test("an adopted mark ends when its original does, and replaces no newer one", () => {
  const [first, second] = [new CrowdedShards(), new CrowdedShards()];
  for (const shard of [0, 1]) first.note(shard, 0);
  second.note(1, 1_000);
  second.adopt(first.marksAt(CROWDED_MS - 1));
  expect([CROWDED_MS - 1, CROWDED_MS].map((nowMs) => second.has(0, nowMs))).toEqual([true, false]);
  expect(second.marksAt(CROWDED_MS)).toEqual([["shard 1", 1_000]]);
});

test("the largest width counts until it is CROWDED_MS old, also in an isolate that adopts it", () => {
  const [first, second] = [new CrowdedShards(), new CrowdedShards()];
  first.noteWidth(2 * RELAYS_MAX, 0);
  first.noteWidth(2 * RELAYS, 1);
  second.adopt(first.marksAt(1));
  const widths = [-1, 0, 1].map((ms) => second.widthAt(CROWDED_MS + ms));
  expect(widths).toEqual([RELAYS_MAX, 2 * RELAYS, RELAYS]);
});

test("a new isolate adopts a limited number of popular keys, whose names are not stored", () => {
  const [first, second] = [new CrowdedShards(), new CrowdedShards()];
  for (let at = 0; at <= FLOWS_MAX; at++) first.noteFlow(`bounded secret:${at}`, 0);
  second.adopt(first.marksAt(1));
  expect([0, FLOWS_MAX].map((at) => second.hasFlow(`bounded secret:${at}`, 1))).toEqual([true, false]);
  expect(JSON.stringify(first.marksAt(1))).not.toContain("secret");
  first.noteFlow("bounded later", CROWDED_MS);
  expect(first.hasFlow("bounded later", CROWDED_MS)).toBe(true);
});
