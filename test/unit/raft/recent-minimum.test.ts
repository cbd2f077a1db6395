import { describe, expect, it } from "vitest";
import { RecentMinimum } from "../../../durable/raft/recent-minimum.ts";

describe("the minimum of recent values", () => {
  it("is infinite before the first value", () => {
    expect(new RecentMinimum().value).toBe(Number.POSITIVE_INFINITY);
  });

  it("stays at the lowest value while further values arrive", () => {
    const minimum = new RecentMinimum();
    for (const value of [9, 3, 500]) minimum.note(value);
    for (let count = 0; count < 64; count++) minimum.note(80);
    expect(minimum.value).toBe(3);
  });

  it("forgets an old minimum, because replicas may move", () => {
    const minimum = new RecentMinimum();
    minimum.note(3);
    for (let count = 0; count < 128; count++) minimum.note(80);
    expect(minimum.value).toBe(80);
  });
});
