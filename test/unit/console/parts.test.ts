// The console's pure functions: the ring as SVG paths, and numbers as text.

import { describe, expect, test } from "vitest";
import * as format from "../../../console/src/format.ts";
import { gridPath, ringPath, runsByOwner, sharesOf } from "../../../console/src/slots.ts";

describe("the ring", () => {
  test("joins adjacent slots of a shard into one run, and has each slot once", () => {
    const runs = runsByOwner([0, 0, 1, 1, 1, 0, 2]);
    expect(Object.fromEntries(runs)).toEqual({
      0: [
        { from: 0, to: 2 },
        { from: 5, to: 6 },
      ],
      1: [{ from: 2, to: 5 }],
      2: [{ from: 6, to: 7 }],
    });
  });

  test("starts at the top and goes clockwise", () => {
    expect(ringPath([{ from: 0, to: 1 }], 4, { inner: 1, outer: 2 })).toBe("M0 -2A2 2 0 0 1 2 0L1 0A1 1 0 0 0 0 -1Z");
  });

  test("is complete if one shard owns all slots", () => {
    const path = ringPath(runsByOwner(Array(8).fill(0)).get(0) ?? [], 8, { inner: 1, outer: 2 });
    expect(path.match(/M/g)).toHaveLength(2);
  });
});

describe("shares and cells", () => {
  const runs = runsByOwner([0, 1, 0, 1, 1, 1, 0, 1]);

  test("join all slots of a shard into one segment, with a position for its name", () => {
    const shares = sharesOf(runs, 8, { inner: 1, outer: 3 });
    expect(shares.map(({ run }) => run)).toEqual([
      { from: 0, to: 3 },
      { from: 3, to: 8 },
    ]);
    expect(shares[0]?.middle).toEqual([1.85, -0.77]);
  });

  test("draw every slot in its row and column", () => {
    expect(gridPath(runs.get(0) ?? [], 4)).toBe("M0 0h.88v.88h-.88zM2 0h.88v.88h-.88zM2 1h.88v.88h-.88z");
  });
});

describe("numbers for people", () => {
  test("are short and have units, and unknown ones are a dash", () => {
    expect([format.count(1234567), format.count(0), format.count(null)]).toEqual(["1,234,567", "0", "–"]);
    expect([format.rate(0), format.rate(0.5), format.rate(123.4), format.rate(123_456)]).toEqual([
      "0",
      "0.5",
      "123",
      "123k",
    ]);
    expect([format.share(1, 3), format.share(0, 0)]).toEqual(["33.3%", "–"]);
    expect([format.bytes(0), format.bytes(1023), format.bytes(1536), format.bytes(5 * 2 ** 30)]).toEqual([
      "0 B",
      "1023 B",
      "1.5 KiB",
      "5.0 GiB",
    ]);
    expect([format.milliseconds(0.25), format.milliseconds(250), format.milliseconds(90_000)]).toEqual([
      "0.25 ms",
      "250 ms",
      "90 s",
    ]);
    expect([format.compact(999), format.compact(12_345), format.compact(2_500_000)]).toEqual(["999", "12k", "2.5M"]);
  });
});
