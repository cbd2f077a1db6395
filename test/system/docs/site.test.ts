// The parts of the documentation site that need none of its packages. `npm run docs:build` runs all of it.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import * as z from "zod/mini";
import { deadLinks } from "../../../docs/.vitepress/site/dead-links.ts";
import { EXAMPLES } from "../../../docs/.vitepress/site/http-examples.ts";
import { mapLinks } from "../../../docs/.vitepress/site/page.ts";
import { ROUTES } from "../../../worker/admin/routes/all-routes.ts";

test("links and images are rewritten, except in code and to other hosts", () => {
  const kept = "`[a](a.md)` [b](#b) [c](https://example.com)\n```ts\nlist[0](d);\n```\n> ```ts\n> list[0](e);\n> ```\n";
  const text = (at: string) => `${kept}[\`f\`](${at}f.md#g) ![h](${at}h.svg) <img src="${at}i.svg">\n\n[j]: ${at}j.md`;
  expect(mapLinks(text(""), (target) => `/${target}`)).toBe(text("/"));
});

test("a missing page, anchor or image is a dead link, and so are a path outside the base and a foreign script", () => {
  const folder = mkdtempSync(path.join(tmpdir(), "halo-site-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const alive = ["/halo/", "/halo/b.html#there", "b.html", "https://example.com/"];
  const dead = ["/halo/c.html", "b.html#none", "#there", "/b.html"];
  const links = [...alive, ...dead].map((target) => `<a class="link" href="${target}">`).join("");
  writeFileSync(path.join(folder, "index.html"), `${links}<img src="d.svg"><script src="https://example.com/e.js">`);
  writeFileSync(path.join(folder, "b.html"), '<h2 id="there">');
  const expected = [...dead, "d.svg", "https://example.com/e.js"].map((target) => `index.html: ${target}`);
  expect(deadLinks(folder, "/halo/")).toEqual(expected);
});

test.each(Object.entries(EXAMPLES))("the curl example of %s fits its route", (id, { body, headers = {} }) => {
  const route = ROUTES.find((each) => each.id === id);
  const schema = route?.body?.schema;
  expect([...(route?.headers ?? []), "Content-Type"]).toEqual(expect.arrayContaining(Object.keys(headers)));
  expect(route).toBeDefined();
  if (typeof schema === "object") expect(z.safeParse(schema, body).error).toBeUndefined();
});
