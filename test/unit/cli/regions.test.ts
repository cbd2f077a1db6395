// What `halo doctor` says about regions.

import { describe, expect, test } from "vitest";
import { checkRegions } from "../../../tools/cli/doctor/regions.ts";
import type { RegionsView } from "../../../worker/admin/admin-schemas.ts";

const HOUR_MS = 3_600_000;
const AT_MS = Date.UTC(2026, 0, 1, 12);

const timed = (calls: number, ms: number | null = null) => ({ calls, ms });

function origin(region: string, strong: number, weak = 0, writes = 0, ms: number | null = null) {
  return { region, strongReads: timed(strong, ms), weakReads: timed(weak), writes: timed(writes, ms) };
}

function view(changed: Partial<RegionsView> = {}): RegionsView {
  const none = { sinceMs: null, home: "weur", origins: [], homes: null, readReplicas: [], unanswered: [] };
  return { atMs: AT_MS, ...none, ...changed };
}

function check(name: string, changed: Partial<RegionsView>, isSpread = false) {
  return checkRegions(view(changed), isSpread).find((each) => each.name === name);
}

test("a cluster without requests has nothing to compare, and that is no warning", () => {
  expect(checkRegions(view(), false).map(({ verdict }) => verdict)).toEqual(["skip", "skip", "pass"]);
});

describe("requests", () => {
  const sinceMs = AT_MS - 7 * HOUR_MS;

  test("are said by region, with how long they take and over what time", () => {
    const origins = [origin("weur", 600, 0, 0, 4.2), origin("enam", 200, 100, 0, 88), origin("unknown", 100)];
    expect(check("requests", { sinceMs, origins })).toEqual({
      name: "requests",
      verdict: "pass",
      text:
        "1,000 in 7h: weur 60 % (strong reads 4 ms, writes 4 ms), enam 30 % (strong reads 88 ms, writes 88 ms), " +
        "from an unknown place 10 %",
    });
  });

  test("whose place is mostly unknown come with the option that says it", () => {
    const origins = [origin("unknown", 600), origin("weur", 400)];
    expect(check("requests", { sinceMs, origins })).toMatchObject({
      verdict: "warn",
      advice: expect.stringContaining("cf: request.cf"),
    });
  });
});

describe("the best home", () => {
  const current = { region: "weur", ms: 98.4, readReplicas: ["enam"], usdPerDay: 0.5 };
  const better = { region: "enam", ms: 22, readReplicas: [], usdPerDay: 0 };
  const homes = { current, better, movingUsd: 0.04 };

  test("is proposed with its gain, its price and the command", () => {
    const found = check("best home", { sinceMs: AT_MS - 30 * HOUR_MS, homes });
    expect(found).toMatchObject({
      verdict: "warn",
      text: "calls take 98 ms on average; with the home in enam, about 22 ms",
      advice: "`npx halo-cache home move enam` costs $0.04 once, and read replicas would cost up to $0.50 a day less",
    });
  });

  test("is proposed with caution after less than a day, and keeps a spread cluster spread", () => {
    const found = check("best home", { sinceMs: AT_MS - 3 * HOUR_MS, homes }, true);
    expect(found?.advice).toMatch(
      /^`npx halo-cache home move enam --spread`.*counted in 3h, so look again after a day$/,
    );
  });

  test("is the present one if no other saves much", () => {
    const found = check("best home", { sinceMs: 0, homes: { ...homes, better: null } });
    expect(found).toMatchObject({ verdict: "pass", text: expect.stringContaining("weur") });
  });
});

test("read replicas are listed with their age and their lag", () => {
  const readReplicas = [
    { region: "apac", shards: 4, readMs: AT_MS - 2_000, lag: 0, usdPerDay: 0.12 },
    { region: "oc", shards: 1, readMs: AT_MS - 5 * HOUR_MS, lag: null, usdPerDay: null },
  ];
  expect(check("read replicas", { readReplicas })?.text).toBe(
    "apac has 4 shards (read 2s ago, 0 entries behind, $0.12 a day); oc has 1 shard (read 5h ago, asleep)",
  );
});
