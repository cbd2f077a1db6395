import { expect, test } from "vitest";
import type { Variables } from "../../../settings/read.ts";
import { bySettings, VARIABLE_SETS_MAX } from "../../../worker/current-variables.ts";

const snapshots = () => bySettings((snapshot: Variables) => snapshot);

test("equal values in new objects cause no rebuild", () => {
  const of = snapshots();
  expect(of({ HALO_NAMESPACES: { a: {} } })).toBe(of({ HALO_NAMESPACES: { a: {} } }));
});

test("a change in place reaches later requests, but not a running one, also if the setting is inherited", () => {
  const [of, base] = [snapshots(), { HALO_TOKEN: "old" }];
  const env = Object.create(base);
  const running = of(env);
  base.HALO_TOKEN = "new";
  expect([running.HALO_TOKEN, of(env).HALO_TOKEN]).toEqual(["old", "new"]);
});

test("race: requests with old and new values alternate without rebuilds, up to the limit", () => {
  const of = snapshots();
  const first = of({});
  of({ HALO_TOKEN: "new" });
  expect(of({})).toBe(first);
  for (let at = 0; at < VARIABLE_SETS_MAX; at++) of({ HALO_TOKEN: at });
  expect(of({})).not.toBe(first);
});
