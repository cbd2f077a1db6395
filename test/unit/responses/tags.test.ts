// Tags that a response's headers give as display strings (RFC 9651).

import { expect, test } from "vitest";
import { FRESH, Site } from "./site.ts";

test.for([
  ["Cache-Tag", 'a,%"Smith, John", b'],
  ["Surrogate-Key", 'a %"Smith, John"\tb'],
] as const)("a display string in %s is one tag", async ([name, value]) => {
  const site = new Site({ ...FRESH, [name]: value });
  await site.visit();
  expect((await site.halo.scanPage()).items.map(({ tags }) => tags)).toEqual([["a", "smith, john", "b"]]);
});

test.for(["Cache-Tag", "Surrogate-Key"])("an invalid display string in %s prevents storing", async (name) => {
  expect((await new Site({ ...FRESH, [name]: 'a, %"caf%e9"' }).visit()).note).toContain("detail=tags");
});
