import { expect, test } from "vitest";
import { withDefaultLifetime } from "../../../settings/namespace-settings.ts";

test("only values without a lifetime get the default one", () => {
  const settings = { ttlMs: 60_000 };
  expect(withDefaultLifetime({}, settings)).toEqual({ ttlMs: 60_000 });
  for (const written of [{ ttlMs: 5 }, { expiresAtMs: 5 }, { slidingMs: 5 }]) {
    expect(withDefaultLifetime(written, settings)).toBe(written);
  }
  expect(withDefaultLifetime({}, {})).toEqual({});
});
