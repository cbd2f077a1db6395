import { expect, test } from "vitest";
import {
  drawDataCentre,
  drawMs,
  extraRoundTripMs,
  parseProfile,
  profileNamed,
} from "../../../tools/platform/profiles.ts";
import { SeededRandom } from "../../support/random.ts";

const paid = profileNamed("paid");

function samples<T>(draw: (random: () => number) => T): T[] {
  const random = new SeededRandom("profiles");
  return Array.from({ length: 20_000 }, () => draw(() => random.next()));
}

test("a profile differs from `paid` only where the table says so", () => {
  expect(profileNamed("free")).toMatchObject({
    write: paid.write,
    rowsWrittenPerDay: 100_000,
    objectStorageBytes: 1e9,
  });
  expect(profileNamed("worst")).toMatchObject({ openCallsMax: 6, rowsWrittenPerDay: null });
});

test("drawn durations have the median and the 99th percentile of their figure", () => {
  const sorted = samples((random) => drawMs(paid.coldStart, random)).sort((a, b) => a - b);
  expect((sorted[10_000] ?? 0) / paid.coldStart.p50Ms).toBeCloseTo(1, 1);
  expect((sorted[19_800] ?? 0) / paid.coldStart.p99Ms).toBeCloseTo(1, 1);
});

test("data centres are drawn by their weights", () => {
  const drawn = samples((random) => drawDataCentre(paid, random));
  expect(drawn.filter((name) => name === "IAD").length / drawn.length).toBeCloseTo(27 / 64, 1);
  expect(new Set(drawn).size).toBe(5);
});

test("a distant data centre costs more in both directions, and nothing within itself", () => {
  const extra = (from: string, to: string) => extraRoundTripMs(paid, from, to);
  expect([extra("IAD", "MIA"), extra("MIA", "IAD"), extra("MIA", "MIA")]).toEqual([28, 28, 0]);
});

test("measured figures replace those of `paid`, and invalid ones are named", () => {
  const write = { p50Ms: 5, p99Ms: 9 };
  expect(parseProfile({ write })).toEqual({ ...paid, write });
  expect(() => parseProfile({ write: { p50Ms: 9, p99Ms: 5 } })).toThrow(/write/);
  expect(() => parseProfile({ writes: write })).toThrow(/writes/);
});
