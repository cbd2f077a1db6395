// What the Worker serves at /console: the built files, with security headers, and within the size limit.

import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { beforeAll, describe, expect, test } from "vitest";
import { buildConsole } from "../../../console/build.ts";
import type { ConsoleFiles } from "../../../worker/admin/console/console-files.ts";
import { createConsole } from "../../../worker/admin/console/serve-console.ts";

const CONSOLE_PATHS = ["/console", "/console/", "/console/app.js", "/console/app.css", "/console/icon.svg"];
const COMPRESSED_BYTES_MAX = 150_000;

let files: ConsoleFiles;
let app: ReturnType<typeof createConsole>;

beforeAll(async () => {
  await buildConsole();
  const text = readFileSync(new URL("../../../worker/admin/console/dist/console.txt", import.meta.url), "utf8");
  files = JSON.parse(text) as ConsoleFiles;
  app = createConsole(text);
});

async function get(path: string, headers: Record<string, string> = {}, method = "GET"): Promise<Response> {
  return app.request(path, { method, headers });
}

test("a malformed Host does not keep the page from being served", async () => {
  const request = Object.defineProperty(new Request("http://halo.example"), "url", { value: "http://[/console" });
  expect((await app.fetch(request)).status).toBe(200);
});

describe("the console's files", () => {
  test("come to less than 150 kB, compressed one by one", () => {
    const { page, script, style, icon } = files;
    const bytes = [page, script, style, icon].reduce((sum, text) => sum + gzipSync(text).length, 0);
    expect(bytes).toBeLessThan(COMPRESSED_BYTES_MAX);
  });

  test("are served at their paths, each of its type", async () => {
    expect(await (await get("/console")).text()).toBe(files.page);
    expect((await get("/console/")).headers.get("Location")).toBe("../console");
    expect(await Promise.all(CONSOLE_PATHS.map(async (path) => (await get(path)).headers.get("Content-Type")))).toEqual(
      ["text/html; charset=utf-8", null, "text/javascript; charset=utf-8", "text/css; charset=utf-8", "image/svg+xml"],
    );
  });

  test("allow no script but their own, no frame, no other host, no text that becomes markup", async () => {
    for (const path of CONSOLE_PATHS) {
      const { headers } = await get(path);
      const policy = headers.get("Content-Security-Policy")?.split("; ") ?? [];
      expect(policy).toEqual(
        expect.arrayContaining([
          "default-src 'none'",
          "script-src 'self'",
          "style-src 'self'",
          "connect-src 'self'",
          "frame-ancestors 'none'",
          "form-action 'none'",
          "base-uri 'none'",
          "require-trusted-types-for 'script'",
        ]),
      );
      expect(policy.join()).not.toMatch(/unsafe|\*|https?:|data:/);
      expect([headers.get("X-Content-Type-Options"), headers.get("Referrer-Policy")]).toEqual([
        "nosniff",
        "no-referrer",
      ]);
    }
  });

  test("have no script and no style in the page itself, and nothing from elsewhere", () => {
    expect(files.page).not.toMatch(/<style|style=|\son\w+=|https?:\/\//i);
    const sources = [...files.page.matchAll(/(?:src|href)="([^"]*)"/g)].map(([, source]) => source);
    expect(sources).toHaveLength(3);
    for (const source of sources) expect(source).toMatch(/^console\/[a-z.]+\?v=[0-9a-f]{16}$/);
  });

  test("are kept for ever under their version, and asked for anew without", async () => {
    const { version } = files;
    expect((await get(`/console/app.js?v=${version}`)).headers.get("Cache-Control")).toMatch(/immutable/);
    expect((await get("/console/app.js?v=another")).headers.get("Cache-Control")).toBe("no-cache");
    expect((await get("/console")).headers.get("Cache-Control")).toBe("no-cache");
    expect((await get("/console", { "If-None-Match": `"${version}"` })).status).toBe(304);
    expect((await get("/console", { "If-None-Match": `W/"${version}"` })).status).toBe(304);
    expect((await get("/console", { "If-None-Match": '"another"' })).status).toBe(200);
  });

  test("answer HEAD without a body, and other methods not at all", async () => {
    const head = await get("/console", {}, "HEAD");
    expect([head.status, await head.text()]).toEqual([200, ""]);
    expect((await get("/console", {}, "POST")).status).toBe(405);
  });
});
