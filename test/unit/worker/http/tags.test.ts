import { describe, expect, test } from "vitest";
import { parseTags, tagsOf } from "../../../../common/http/tags.ts";
import { TAGS_MAX } from "../../../../common/keys/limits.ts";

describe("Cache-Tag", () => {
  test.each<[string | null, readonly string[] | undefined]>([
    [null, undefined],
    ["Shop", ["shop"]],
    ["b, a", ["b", "a"]],
    ["a,,b,", ["a", "b"]],
    ["\ta ,A, b", ["a", "b"]],
    [" , ,", undefined],
    [`${",".repeat(TAGS_MAX)}a`, ["a"]],
  ])("%j has the tags %j", (header, tags) => {
    expect(parseTags(header)).toEqual({ ok: true, value: tags });
  });

  test.each(["a b", "ä", "a,\u212a"])("%j is refused", (header) => {
    expect(parseTags(header)).toMatchObject({ ok: false, problem: { slug: "malformed-tags" } });
  });

  test("lowers only ASCII letters, so that no other character turns into one", () => {
    // The Kelvin sign's lower case is the letter k.
    expect(tagsOf(["\u212a", "K"])).toEqual(["\u212a", "k"]);
  });
});
