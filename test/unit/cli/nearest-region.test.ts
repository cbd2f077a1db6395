import { expect, test } from "vitest";
import { regionOfTimeZone } from "../../../cli/init/nearest-region.ts";

test.each([
  ["Europe/Berlin", 1, "weur"],
  ["Europe/Helsinki", 2, "eeur"],
  ["America/New_York", -5, "enam"],
  ["America/Los_Angeles", -8, "wnam"],
  ["America/Sao_Paulo", -3, "enam"],
  ["Africa/Lagos", 1, "weur"],
  ["Asia/Dubai", 4, "eeur"],
  ["Asia/Kolkata", 5.5, "apac-se"],
  ["Asia/Hong_Kong", 8, "apac"],
  ["Asia/Tokyo", 9, "apac-ne"],
  ["Australia/Sydney", 10, "oc"],
  ["Pacific/Auckland", 12, "oc"],
  ["Pacific/Honolulu", -10, "wnam"],
  ["UTC", 0, undefined],
] as const)("the time zone %s suggests the right region", (zone, offsetHours, region) => {
  expect(regionOfTimeZone(zone, offsetHours)).toBe(region);
});
