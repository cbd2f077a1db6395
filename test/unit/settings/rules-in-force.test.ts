import { expect, test } from "vitest";
import { evictionOf } from "../../../settings/namespace-settings.ts";
import { rulesInForce } from "../../../settings/rules-in-force.ts";

test.for([
  ["https://origin.test", undefined, "all"],
  ["https://origin.test", false, "none"],
  [undefined, undefined, "flagged"],
] as const)("with the origin %s and evict: %s, the proxy's namespace evicts %s", ([HALO_ORIGIN, evict, expected]) => {
  const rules = rulesInForce({ HALO_ORIGIN, HALO_NAMESPACES: new Map([["proxy", { evict }]]) });
  expect(evictionOf(rules, "proxy", "budget")).toBe(expected);
});
