import { describe, expect, test } from "vitest";
import { regionOfColo } from "../../../routing/regions/colo-regions.ts";
import { REGIONS, type Region } from "../../../routing/regions/region.ts";
import { regionRoundTripMs } from "../../../routing/regions/region-distance.ts";
import { measuredRoundTripMs } from "../../support/measured-round-trips.ts";

describe("the estimated round trip", () => {
  test("is the same both ways, and shortest at home", () => {
    for (const from of REGIONS) {
      for (const to of REGIONS) {
        expect(regionRoundTripMs(from, to)).toBe(regionRoundTripMs(to, from));
        if (from !== to) expect(regionRoundTripMs(from, to)).toBeGreaterThan(regionRoundTripMs(from, from));
      }
    }
  });

  test.each<[Region, Region, number, number]>([
    ["enam", "weur", 70, 100],
    ["wnam", "enam", 45, 75],
    ["weur", "apac-se", 130, 180],
    ["apac-ne", "wnam", 90, 130],
  ])("from %s to %s is close to that of real networks", (from, to, lowMs, highMs) => {
    expect(regionRoundTripMs(from, to)).toBeGreaterThanOrEqual(lowMs);
    expect(regionRoundTripMs(from, to)).toBeLessThanOrEqual(highMs);
  });
});

describe("the measured round trip", () => {
  test("is the same both ways, and known for every pair of regions", () => {
    expect([measuredRoundTripMs("weur", "enam"), measuredRoundTripMs("enam", "weur")]).toEqual([86, 86]);
    expect(measuredRoundTripMs("weur", "weur")).toBe(2);
    expect(measuredRoundTripMs("weur", "eeur")).toBe(regionRoundTripMs("weur", "eeur"));
  });
});

test.each<[Region | undefined, string[]]>([
  ["weur", ["AMS", "LHR", "CDG", "MAD", "MRS", "LIS"]],
  ["eeur", ["FRA", "MXP", "WAW", "ARN", "OTP", "PRG", "VIE"]],
  ["enam", ["IAD", "EWR", "ATL", "MIA", "ORD"]],
  [undefined, ["ZZZ", "", "FR", "A F"]],
])("the region %s has the data centres %j", (region, colos) => {
  expect(colos.map(regionOfColo)).toEqual(colos.map(() => region));
});
