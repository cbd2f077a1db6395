// The marks of crowded keys: their limits, and how isolates pass them on.

import { expect, test } from "vitest";
import {
  CROWDED_KEYS_MAX,
  CROWDED_MS,
  CrowdedShards,
  SHARE_INTERVAL_MS,
} from "../../../../worker/shards/crowded-shards.ts";

test("race: the edge's own marks of an outage displace no mark of a replica, and are not shared", () => {
  const crowded = new CrowdedShards();
  crowded.note(["k"], 0);
  for (let at = 0; at <= CROWDED_KEYS_MAX; at++) crowded.noteCongestion("strong", `${at}`, 1);
  expect(["k", "0", "1"].map((key) => crowded.has("strong", key, 2))).toEqual([true, false, true]);
  expect(crowded.marksAt(2)).toEqual([["k", 0]]);
});

test("an isolate shares its marks at most once in SHARE_INTERVAL_MS, also if they are new", () => {
  const shared: string[] = [];
  let nowMs = 0;
  const crowded: CrowdedShards = new CrowdedShards(() => shared.push(crowded.marksAt(nowMs).join(" ")));
  for (nowMs of [0, SHARE_INTERVAL_MS - 1, SHARE_INTERVAL_MS]) crowded.note([`k${nowMs}`], nowMs);
  expect(shared).toEqual(["k0,0", "k0,0 k4999,4999 k5000,5000"]);
});

test("an adopted mark ends when its original does, and replaces no newer one", () => {
  const [first, second] = [new CrowdedShards(), new CrowdedShards()];
  first.note(["old", "renewed"], 0);
  second.note(["renewed"], 1_000);
  second.adopt(first.marksAt(CROWDED_MS - 1));
  expect([CROWDED_MS - 1, CROWDED_MS].map((nowMs) => second.has("eventual", "old", nowMs))).toEqual([true, false]);
  expect(second.marksAt(CROWDED_MS)).toEqual([["renewed", 1_000]]);
});
