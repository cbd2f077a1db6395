// Variants of one URL whose responses have different Vary headers.

import { expect, test } from "vitest";
import { coreOf } from "../../../client/adapters/roles.ts";
import { clientStore } from "../../../client/responses/client-store.ts";
import { keyOf } from "../../../client/responses/record.ts";
import { FRESH, PAGE, Site, stopDate } from "./site.ts";

stopDate();

/** An origin whose Vary is that which the request asks for. */
function varyingSite(): Site {
  const site = new Site();
  site.origin = ({ headers }) => {
    const vary = headers.get("X-Vary") ?? "";
    return new Response(`${vary} ${headers.get(vary)}`, { headers: { ...FRESH, Vary: vary } });
  };
  return site;
}

const visit = (site: Site, vary: string, value = "1") =>
  site.visit({ headers: { "X-Vary": vary, [vary]: value }, trustHeaders: ["A", "B", "C"] });

test.for([
  ["AB", 4],
  ["ABC", 7],
] as const)("variants that vary by one of %s each stop removing each other", async ([names, loads]) => {
  const site = varyingSite();
  for (let round = 0; round < 20; round++)
    for (const name of names) expect((await visit(site, name)).body).toBe(`${name} 1`);
  expect(site.asked.length).toBeLessThanOrEqual(loads);
  for (const name of names) expect((await visit(site, name, "2")).body).toBe(`${name} 2`);
});

test("an origin that invents names does not grow the index without bound", async () => {
  const site = varyingSite();
  for (let name = 0; name < 40; name++) await visit(site, `X-Name-${name}`);
  const { value } = await clientStore(coreOf(site.halo)).read(await keyOf(PAGE), "");
  const vary = value?.record.index?.vary ?? [];
  expect(vary).toContain("x-name-39");
  expect(vary.length).toBeLessThanOrEqual(32);
});

test("a fresh variant stays beside one that is validated at each use and has another Vary", async () => {
  const site = new Site();
  const validated = { "Cache-Control": "no-cache", ETag: '"a"', Vary: "A" };
  site.origin = ({ headers }) => new Response("", { headers: headers.get("Accept") === "a/b" ? FRESH : validated });
  const notes: unknown[] = [];
  for (let round = 0; round < 5; round++)
    for (const Accept of ["a/b", "text/html"])
      notes.push((await site.visit({ isMiddleware: true, headers: { Accept, "User-Agent": "b" } })).note);
  expect([notes.at(-4), notes.at(-2)]).toEqual(Array(2).fill(expect.stringContaining("hit")));
});
