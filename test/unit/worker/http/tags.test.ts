import { describe, expect, test } from "vitest";
import { parseTags } from "../../../../common/http/tags.ts";
import { TAGS_MAX } from "../../../../common/keys/limits.ts";

describe("Cache-Tag", () => {
  test.each<[string | null, readonly string[] | undefined]>([
    [null, undefined],
    ["Shop", ["shop"]],
    ["b, a", ["b", "a"]],
    ["a,,b,", ["a", "b"]],
    ["\ta ,A, b", ["a", "b"]],
    ['São Paulo, %"s%c3%a3o paulo", SA\u0303O PAULO', ["são paulo"]],
    ["voil\xc3\xa0, 100%, a%20b", ["voilà", "100%", "a%20b"]],
    [" , ,", undefined],
    [`${",".repeat(TAGS_MAX)}a`, ["a"]],
  ])("%j has the tags %j", (header, tags) => {
    expect(parseTags(header)).toEqual({ ok: true, value: tags });
  });

  test.each(["a\tb", '%"%00"', "\ud800"])("%j is refused", (header) => {
    expect(parseTags(header)).toMatchObject({ ok: false, problem: { slug: "malformed-tags" } });
  });

  test("limits the size of all tags in their encoded form", () => {
    const header = (length: number) => Array.from({ length }, (_, at) => `${at}`.padEnd(128, "東")).join();
    expect([parseTags(header(7)).ok, parseTags(header(8)).ok]).toEqual([true, false]);
  });
});
