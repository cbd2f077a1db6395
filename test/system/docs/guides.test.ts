// Runs the examples of the guides to responses, homes and adapters against a Halo in memory.

import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createStorage } from "unstorage";
import { afterAll, beforeEach, describe, expect, test } from "vitest";
import haloDriver from "../../../client/adapters/unstorage.ts";
import type { TestHalo } from "../../../testing/index.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { ENTRY_POINTS } from "../../../tools/scripts/entry-points.ts";
import { blocksOfPage, find, read } from "./code-blocks.ts";

const directory = mkdtempSync(path.join(tmpdir(), "halo-test-"));
symlinkSync(path.join(projectRoot, "node_modules"), path.join(directory, "node_modules"));
afterAll(() => rmSync(directory, { recursive: true }));

/** Returns the blocks of a guide, and of the pages in its folder. */
const blocksOf = (guide: string) =>
  [`docs/use/${guide}.md`, ...find(`docs/use/${guide}/*.md`)].flatMap((page) => blocksOfPage(page, read(page)));

function write(file: string, code: string): void {
  const source = (name: string) => JSON.stringify(path.join(projectRoot, ENTRY_POINTS[name] ?? name));
  const linked = code.replaceAll(/(?<=from )"(halo-cache.*)"/g, (_, name) => source(name));
  mkdirSync(path.dirname(path.join(directory, file)), { recursive: true });
  writeFileSync(path.join(directory, file), linked);
}

for (const page of ["homes", "adapters"])
  for (const { code } of blocksOf(page)) {
    const [, name] = /^\/\/ src\/(\S+)\n/.exec(code) ?? [];
    if (name !== undefined) write(`${page}/${name}`, code);
  }
// The page's own version of this file loads only in the Workers runtime.
write(
  "adapters/halo.ts",
  'import { createTestHalo } from "halo-cache/testing";\nexport const halo = createTestHalo();',
);

const load = (file: string) => import(/* @vite-ignore */ path.join(directory, file));
const { halo }: { halo: TestHalo } = await load("adapters/halo.ts");
beforeEach(() => halo.clear());

test.for(["hono", "hono-4"])("responses.md: with %s, the commands print what the page shows", async (hono) => {
  const blocks = blocksOf("responses");
  const start = blocks.findIndex(({ code }) => code.startsWith("// src/shop.ts"));
  const [shop = "", commands, shown] = blocks.slice(start).map(({ code }) => code);
  write(`${hono}/shop.ts`, shop.replace('from "hono"', `from "${hono}"`));
  const { default: app } = await load(`${hono}/shop.ts`);
  const headers = { "User-Agent": "curl/8", Accept: "*/*" };
  let printed = "";
  for (const [, route, method] of commands?.matchAll(/localhost:8787(\S+)(?: -X (\w+))?/g) ?? []) {
    const response: Response = await app.request(route, { method, headers }, { HALO: halo.binding });
    if (method === undefined) printed += `${await response.text()} ${response.headers.get("cache-status")}\n`;
  }
  const withoutTtl = (text = "") => text.replaceAll(/ttl=\d+/g, "ttl");
  expect(withoutTtl(printed)).toBe(withoutTtl(shown));
});

test("responses.md: guests share a page, and no user's page is shared", async () => {
  const { code = "" } = blocksOf("responses").find((block) => block.code.startsWith("// src/blog.ts")) ?? {};
  const given = `import { halo } from "./halo.ts";
    const signedInUser = async ({ headers }) => (headers.get("Cookie") === "session=1" ? { name: "Ada" } : undefined);`;
  write("adapters/blog.ts", `${given}\n${code}`);
  const { default: app } = await load("adapters/blog.ts");
  const seen = [];
  for (const Cookie of ["session=1", "theme=dark", "theme=light", "session=1"]) {
    const response: Response = await app.request("/blog/tea", { headers: { Cookie } });
    seen.push([await response.text(), /hit|stored/.exec(response.headers.get("cache-status") ?? "")?.[0]]);
  }
  expect(seen).toEqual([
    ["Hi, Ada", undefined],
    ["Hi, guest", "stored"],
    ["Hi, guest", "hit"],
    ["Hi, Ada", undefined],
  ]);
});

describe("homes/sessions.md", async () => void (await load("homes/sessions.test.ts")));

test.each(find("docs/use/{adapters,adapters/*,frameworks,frameworks/*}.md"))(
  "%s names the versions that the tests use",
  (page) => {
    const pinned = find("{.,examples/frameworks/*}/package.json").map(read).join();
    const sentences = read(page).match(/ was tested with .*/g) ?? [];
    const named = Array.from(
      sentences.join("\n").matchAll(/`(\S+)` ([\d.]*\d)/g),
      ([, name, version]) => `"${name}": "${version}"`,
    );
    const libraries = { "docs/use/adapters.md": 3, "docs/use/frameworks.md": 2 }[page] ?? 1;
    expect(Math.min(sentences.length, named.length)).toBeGreaterThanOrEqual(libraries);
    expect(named.filter((each) => !pinned.includes(each))).toEqual([]);
  },
);

describe("adapters/", () => {
  test.each(["keyv", "bentocache", "cachified"])("%s stores the user in Halo", async (name) => {
    const { getUser } = await load(`adapters/${name}.ts`);
    expect(await getUser("7")).toEqual({ id: "7", name: "Ada" });
    expect(await halo.count()).toBe(1);
  });

  test("unstorage keeps a theme for an hour", async () => {
    const { saveTheme, getTheme } = await load("adapters/unstorage.ts");
    await saveTheme("7", "dark");
    expect(await getTheme("7")).toBe("dark");
    halo.clock.advance(3_600_000);
    expect(await getTheme("7")).toBeNull();
  });

  test.each([
    ["data", "cleared", 1],
    [undefined, "malformed-namespace", 2],
  ])("unstorage's clear() with the base %s leaves the client's own values", async (base, outcome, left) => {
    const storage = createStorage({ driver: haloDriver({ halo, base }) });
    await Promise.all([storage.setItem("theme", "dark"), halo.set("session", "ada")]);
    expect(
      await storage.clear().then(
        () => "cleared",
        ({ slug }) => slug,
      ),
    ).toBe(outcome);
    expect(await halo.count()).toBe(left);
  });

  test("Better Auth stores a session in Halo", async () => {
    const { createAuth } = await load("adapters/auth.ts");
    const body = { name: "Ada", email: "ada@example.com", password: "a long password" };
    await createAuth("https://example.com", crypto.randomUUID()).api.signUpEmail({ body });
    expect(await halo.namespace("kv.better-auth").count()).toBeGreaterThan(0);
  });

  test("hono-rate-limiter refuses the 101st request", async () => {
    const { app } = await load("adapters/limited.ts");
    const statuses = [];
    for (let count = 0; count < 101; count++) statuses.push((await app.request("/")).status);
    expect(statuses.indexOf(429)).toBe(100);
  });
});
