import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { parseTags } from "../../../../common/http/tags.ts";
import { TAGS_MAX } from "../../../../common/keys/limits.ts";
import { isTag, tagsHeader, tagsInHeader } from "../../../../common/keys/tags.ts";

describe("Cache-Tag", () => {
  test.each<[string | null, readonly string[] | undefined]>([
    [null, undefined],
    ["Shop", ["shop"]],
    ["b, a", ["b", "a"]],
    ["a,,b,", ["a", "b"]],
    ["\ta ,A, b", ["a", "b"]],
    ['São Paulo, %"s%c3%a3o paulo", SA\u0303O PAULO', ["são paulo"]],
    ["voil\xc3\xa0, 100%, a%20b", ["voilà", "100%", "a%20b"]],
    ['a, %"Smith, John" ,%"b,", %""', ["a", "smith, john", "b,"]],
    ['50%,15" screen,5%",b"', ["50%", '15" screen', '5%"', 'b"']],
    ['%"caf%ef%bf%bd"', ["caf\ufffd"]],
    [" , ,", undefined],
    [`${",".repeat(TAGS_MAX)}a`, ["a"]],
  ])("%j has the tags %j", (header, tags) => {
    expect(parseTags(null, header)).toEqual({ ok: true, value: { tags } });
  });

  test.each(["a\tb", '%"%00"', "\ud800"])("%j is refused", (header) => {
    expect(parseTags(null, header)).toMatchObject({ ok: false, problem: { slug: "malformed-tags" } });
  });

  test.each(["a, caf\ufffd", "caf\xef\xbf\xbd", '%"caf\ufffd"', '%"caf%e9"', '%"%C3%A9"', '%"5%"', '%"a, b', '%"a"b'])(
    "%j is refused, and the problem names the valid forms",
    (header) => {
      const problem = {
        slug: "malformed-tags",
        detail: expect.stringContaining("expected UTF-8, or a display string"),
      };
      expect(parseTags("valid", header)).toMatchObject({ ok: false, problem });
    },
  );

  test("carries all valid tags unchanged", () => {
    const unit = fc.constantFrom(...'a ,%"\\;é\xc3\xa9\xa0\ufeff\ufffd😀', '%"');
    const tags = fc.array(fc.string({ unit }).filter(isTag));
    fc.assert(fc.property(tags, (given) => void expect(tagsInHeader(tagsHeader(given))).toEqual(given)));
  });

  test("limits the size of all tags in their encoded form", () => {
    const header = (length: number) => Array.from({ length }, (_, at) => `${at}`.padEnd(128, "東")).join();
    expect([parseTags(header(7), null).ok, parseTags(header(8), null).ok]).toEqual([true, false]);
  });
});
