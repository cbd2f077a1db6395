// Range is not part of the cache key, so the origin's answer to it must reach only the visitor who has sent it.

import { describe, expect, test } from "vitest";
import { PASS_SECONDS } from "../../../client/responses/lifetimes.ts";
import { BODY_BYTES_MAX } from "../../../client/responses/rules/storing.ts";
import { FRESH, Site, stopDate } from "./site.ts";

stopDate();

const RANGE = { headers: { Range: "bytes=1-2" } };
const LABEL = { "Content-Range": "bytes 1-2/4" };

function siteWith(part: () => Response, whole = () => new Response("abcd", { headers: FRESH })): Site {
  const site = new Site();
  site.origin = ({ headers }) => (headers.has("Range") ? part() : whole());
  return site;
}

const rangesOf = ({ asked }: Site) => asked.map(({ headers }) => headers.has("Range"));

describe.each([
  { name: "a 206", status: 206, body: "bc", label: LABEL },
  { name: "a part with the status 200", status: 200, body: "bc", label: {} },
  { name: "a part with the status 200 and Content-Range", status: 200, body: "bc", label: LABEL },
  { name: "the whole body", status: 200, body: "abcd", label: {} },
])("an origin that answers a range with $name", ({ status, body, label }) => {
  const part = () => new Response(body, { status, headers: { ...FRESH, ...label } });

  test.for([false, true])("answers only the first visitor so (middleware: %s)", async (isMiddleware) => {
    const site = siteWith(part);
    expect(await site.visit({ ...RANGE, isMiddleware })).toMatchObject({ status, body });
    for (const note of ["stored", "hit"])
      expect(await site.visit({ isMiddleware })).toMatchObject({ body: "abcd", note: expect.stringContaining(note) });
  });

  test("has its file cached by the second range request", async () => {
    const site = siteWith(part);
    await site.visit(RANGE);
    for (const _ of [1, 2, 3]) expect(await site.visit(RANGE)).toMatchObject({ status: 206, body: "bc" });
    expect(rangesOf(site)).toEqual([true, false]);
  });
});

describe("a file that is too large to store, and whose parts have the status 200", () => {
  const size = BODY_BYTES_MAX + 1;
  const whole = () => new Response("abcd", { headers: { ...FRESH, "Content-Length": `${size}` } });

  test.for([
    { label: { "Content-Range": `bytes 1-2/${size}` }, ranges: [true, true, true, true, true] },
    { label: {}, ranges: [true, false, true, true, true] },
  ])("is not loaded whole for every other range: $label", async ({ label, ranges }) => {
    const site = siteWith(() => new Response("bc", { headers: { ...FRESH, ...label } }), whole);
    for (const _ of ranges) {
      await site.visit({ ...RANGE, fetchesOnce: true });
      site.skip(PASS_SECONDS / 2);
    }
    expect(rangesOf(site)).toEqual(ranges);
  });

  test("is cached once a part states a smaller size", async () => {
    const site = siteWith(() => new Response("bc", { headers: { ...FRESH, ...LABEL } }));
    await site.visit({ fetch: whole });
    for (const _ of ["refutes the marker", "stores the index", "stores the file"]) await site.visit(RANGE);
    expect((await site.visit(RANGE)).note).toContain("hit");
  });
});

test("each page of an API that pages by Range has its own rows, although the whole list is stored", async () => {
  const site = new Site();
  site.origin = ({ headers }) => new Response(headers.get("Range") ?? "all", { headers: FRESH });
  for (const range of ["0-1", undefined, "items=2-3", "0-1", undefined]) {
    const { body } = await site.visit({ headers: range === undefined ? {} : { Range: range } });
    expect(body).toBe(range ?? "all");
  }
  expect(site.asked).toHaveLength(4);
});
