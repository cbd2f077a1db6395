// The console purges tags as they were typed, and says how a purge matches the tags of an entry.

import { expect, test } from "vitest";
import { tagMatchText } from "../../../console/src/parts/entry.ts";
import { tagsToPurge } from "../../../console/src/tag-text.ts";

test("a purge keeps the case of its tags, and names each spelling once", () => {
  expect(tagsToPurge("user:Ada, user:ada, user:Ada,")).toEqual(["user:Ada", "user:ada"]);
  expect(tagsToPurge('%"Zoe%cc%88", %"Zo%c3%ab"')).toEqual(["Zoë"]);
  expect(tagsToPurge(" , ")).toBeUndefined();
});

const value = { text: "1" };

test.each([
  ["a new key", "exactly", undefined],
  ["a kept value", "exactly", { value }],
  ["a kept value whose tags ignore case", "in any case", { value, tagsIgnoreCase: true }],
  ["an evictable value", "in any case", { value, evictable: true }],
  ["a large evictable value", "in any case", { evictable: true }],
  ["a large kept value", "unknown for a value above 1 MiB", {}],
] as const)("for %s, the tags match: %s", (_, text, entry) => {
  expect(tagMatchText(entry)).toBe(text);
});
