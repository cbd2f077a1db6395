// /openapi.json names the headers that the code reads and writes, and no others.

import { readdirSync, readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { settle } from "../../../support/manual-clock.ts";
import { documented, documentedOf } from "../documented-headers.ts";
import { setUp, TOKEN } from "../fake-edge.ts";
import { from, readOk } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";

const ROOT = new URL("../../../../", import.meta.url);
/** What serves clients. The console is a page, the proxy serves the origin's paths, and the table is what is compared. */
const SOURCES = ["worker/", "common/http/"];
const LEFT_OUT =
  /^worker\/(admin\/(console\/|openapi)|cache-api\/|proxy\/|router\/route-headers|v1\/(kv\/key-route|route-table))/;

/** OpenAPI says these by other means: security, content, or not at all, since browsers and not clients deal with them. */
const SAID_OTHERWISE = new Set([
  "Authorization",
  "Accept",
  "Content-Type",
  "Content-Length",
  "Content-Encoding",
  "Origin",
  "Expect",
  "X-Content-Type-Options",
  "Content-Security-Policy",
  "Referrer-Policy",
]);
/** A PUT with it is refused. */
const REFUSED = "Content-Range";
function filesIn(path: string): string[] {
  if (!path.endsWith("/")) return [path];
  const found = readdirSync(new URL(path, ROOT), { withFileTypes: true });
  return found.flatMap((entry) => filesIn(`${path}${entry.name}${entry.isDirectory() ? "/" : ""}`));
}

const code = SOURCES.flatMap(filesIn)
  .filter((path) => path.endsWith(".ts") && !LEFT_OUT.test(path))
  .map((path) => readFileSync(new URL(path, ROOT), "utf8").replaceAll(/^\s*(\/\/|\/?\*).*$/gm, ""))
  .join("\n");

/** Of `found`, in the spelling of the code, those that clients need to know. */
function named(pattern: RegExp): string[] {
  const names = new Set([...code.matchAll(pattern)].map(([all, name = all]) => name));
  return [...names].filter((name) => !SAID_OTHERWISE.has(name) && !/^Access-Control-/.test(name));
}

describe("the contract", () => {
  test("names every request header that the code reads", () => {
    const read = named(/headers\.(?:get|has)\("([^"]+)"\)/g);
    expect(read).toEqual(expect.arrayContaining(["Halo-Namespace", "Idempotency-Key", "Range"]));
    expect([...documented("request"), ...documented("response")]).toEqual(expect.arrayContaining(read));
  });

  test("names every header that the code writes", () => {
    const names = named(/(?<=")([A-Z][A-Za-z]+(?:-[A-Z][A-Za-z]+)+)(?=")|\b(?:ETag|Age|Vary|Allow|RateLimit)(?=:)/g);
    expect(names.length).toBeGreaterThan(30);
    const known = new Set([...documented("request"), ...documented("response")]);
    expect(names.filter((name) => !known.has(name))).toEqual([]);
  });

  test("names no header that the code does not know", () => {
    const names = [...documented("request"), ...documented("response")];
    expect(names.filter((name) => !new RegExp(`\\b${name}\\b`).test(code))).toEqual([]);
  });
});

test("a miss that grants a fill lease has only documented headers", async () => {
  const { call, port } = setUp();
  port.onFill = () => ({ ...readOk(from(0)), fill: { state: "granted", token: 7, untilMs: 1 } });
  // `call` compares the headers of every response with the document.
  const { status, headers } = await call("GET", "/v1/kv/k", { "Halo-Fill": "lease" });
  expect([status, headers.get("Halo-Fill-Token")]).toEqual([404, "7"]);
});

describe("every operation", () => {
  const ASKED = { "Halo-Fill": "lease", Range: "bytes=0-1" };
  const operations = ROUTES.flatMap((route) =>
    Object.keys(route.methods).map((method) => [method, route.template, route.path] as const),
  );

  test.each(operations)("%s %s reads only headers that it documents", async (method, template, path) => {
    const { app } = setUp();
    const read = new Set<string>();
    const url = `https://halo.test${path.replaceAll(/:\w+/g, "0")}${path.endsWith("/") ? "k" : ""}`;
    for (const more of [{}, ASKED]) {
      const request = new Request(url, { method, headers: { Authorization: `Bearer ${TOKEN}`, ...more } });
      const { headers } = request;
      for (const name of ["get", "has"] as const) {
        const original = headers[name].bind(headers);
        Object.assign(headers, {
          [name]: (header: string) => {
            read.add(header);
            return original(header);
          },
        });
      }
      // No replica answers. By then the handler has read every header that it heeds.
      void app.request(request);
      await settle();
      await settle();
    }
    expect(read).toContain("Authorization");
    const known = [...documentedOf(template, method), REFUSED].map((name) => name.toLowerCase());
    expect([...read].filter((name) => !SAID_OTHERWISE.has(name) && !known.includes(name.toLowerCase()))).toEqual([]);
  });
});
