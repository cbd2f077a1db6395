import { expect, test } from "vitest";
import { nearestUnusedRegion } from "../../../routing/regions/home.ts";
import { JURISDICTIONS, regionsIn } from "../../../routing/regions/jurisdiction.ts";
import { standbyRegionOf } from "../../../routing/topology/standby.ts";
import { readObjectSettings, readSettings } from "../../../settings/read.ts";

test.each([
  ["HALO_HOME", "enam"],
  ["HALO_HOME", "afr"],
  ["HALO_HOME", "weur,oc"],
  ["HALO_HOME", "weur:enam"],
  ["HALO_PLACEMENT", "spread"],
  ["HALO_READ_REPLICAS", "eeur,apac"],
  ["HALO_STANDBY", "enam"],
  ["HALO_INCARNATION", "2:enam"],
])("%s = %s conflicts with eu, for the edge and for objects", (name, value) => {
  const problems = [expect.stringMatching(`^${name}: \\w+ is outside the jurisdiction eu: expected weur or eeur$`)];
  expect(readSettings({ [name]: value }).ok).toBe(true);
  for (const read of [readSettings, readObjectSettings])
    expect(read({ HALO_JURISDICTION: "eu", [name]: value })).toEqual({ ok: false, problems });
});

test.each(JURISDICTIONS)("in %s, the automatic standby and replacements stay inside", (jurisdiction) => {
  const inside = regionsIn(jurisdiction);
  const everywhere = inside.map((region) => ({ region }));
  for (const region of inside) {
    const other = inside.find((each) => each !== region);
    expect(standbyRegionOf("auto", [{ region }])).toBe(other);
    expect(nearestUnusedRegion(region, [{ region }], inside)).toBe(other);
    expect(nearestUnusedRegion(region, everywhere, inside)).toBe(region);
  }
});
