// What `halo-cache doctor` says about regions.

import { expect, test } from "vitest";
import { checkReadReplicas } from "../../../cli/doctor/regions.ts";
import type { RegionsView } from "../../../worker/admin/admin-schemas.ts";

const HOUR_MS = 3_600_000;
const AT_MS = Date.UTC(2026, 0, 1, 12);

function check(readReplicas: RegionsView["readReplicas"]) {
  return checkReadReplicas({ recordedAt: AT_MS, home: "weur", readReplicas, unanswered: [] });
}

test("a cluster without read replicas passes", () => {
  expect(check([])).toMatchObject({ verdict: "pass", text: expect.stringMatching(/^none/) });
});

test("read replicas are listed with their age and their lag", () => {
  const readReplicas = [
    { region: "apac", shards: 4, readAt: AT_MS - 2_000, lag: 0 },
    { region: "oc", shards: 1, readAt: AT_MS - 5 * HOUR_MS, lag: null },
  ];
  expect(check(readReplicas).text).toBe(
    "apac has 4 shards (read 2s ago, 0 entries behind); oc has 1 shard (read 5h ago, quiescent)",
  );
});
