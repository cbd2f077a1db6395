// A read through a binding gets the same answer as a plain object and as a request of the platform.

import fc from "fast-check";
import { expect, test } from "vitest";
import type { HaloRequest } from "../../../client/transport.ts";
import { answerBinding } from "../../../worker/entrypoint.ts";
import { ORIGIN, PlainRequest, plainRequest } from "../../../worker/router/plain-request.ts";
import { setUp } from "./fake-edge.ts";
import { from, readOk } from "./fake-world.ts";

const piece = fc.constantFrom(
  "a",
  "Z9",
  "-_.~",
  "!*'()",
  "/",
  "//",
  ".",
  "..",
  "%2e",
  "%2E",
  "%2F",
  "%C3%A9",
  "%",
  "?q",
  "#",
  "\\",
  " ",
  "é",
  "^",
  "\t",
);
const path = fc.array(piece, { maxLength: 3 }).map((pieces) => `/v1/kv/${pieces.join("")}`);
const value = fc.oneof(
  fc.constantFrom("strong", "a, b", "a  b"),
  fc.constantFrom("", " ", "x ", " x", "é", "€", "\n", "\u007f"),
);
const name = fc.constantFrom("Halo-Namespace", "halo-namespace", "X-Other", "constructor");
const headers = fc.dictionary(name, value, { maxKeys: 2 });

test("a plain request has the URL and the headers that the platform's request would have", () => {
  let plain = 0;
  fc.assert(
    fc.property(path, headers, (path, headers) => {
      const found = plainRequest({ method: "GET", path, headers });
      if (found === undefined) return;
      plain += 1;
      const expected = new Request(`${ORIGIN}${path}`, { headers });
      expect(found.url).toBe(expected.url);
      expect(found.headers).toMatchObject({ fields: Object.fromEntries(expected.headers) });
      for (const name of ["Halo-Namespace", "X-OTHER", "Range"]) {
        expect(found.headers.get(name)).toBe(expected.headers.get(name));
        expect(found.headers.has(name)).toBe(expected.headers.has(name));
      }
    }),
    { numRuns: 2_000 },
  );
  expect(plain).toBeGreaterThan(100);
});

const ENTRY = { version: 7, contentType: "text/plain", size: 3, modifiedMs: 1_000 };
/** Only the platform can parse an empty header, which means nothing here. */
const PARSED_BY_PLATFORM = { "X-Empty": "" };

test.each([
  ["a value", "/v1/kv/k", {}, { ...ENTRY, value: new Uint8Array([1, 2, 3]) }],
  ["an empty value that expires", "/v1/kv/k", {}, { ...ENTRY, size: 0, expiresMs: 61_000 }],
  ["a value with tags", "/v1/kv/k", {}, { ...ENTRY, value: new Uint8Array([1, 2, 3]), extras: { tags: ["a", "b"] } }],
  ["a value for a session", "/v1/kv/k", { "Halo-Consistency": "session" }, { ...ENTRY, value: new Uint8Array(3) }],
  ["a part of a value", "/v1/kv/k", { Range: "bytes=1-1" }, { ...ENTRY, value: new Uint8Array([1, 2, 3]) }],
  ["no value", "/v1/kv/k", {}, undefined],
  ["a malformed key", "/v1/kv/%FF", {}, undefined],
  ["a malformed level", "/v1/kv/k", { "halo-consistency": "best" }, undefined],
])("%s comes back the same over both kinds of request", async (_, path, headers, entry) => {
  const { app, port } = setUp();
  port.onRead = () => readOk(from(0), { entry });
  const seen: boolean[] = [];
  const ask = (request: HaloRequest) =>
    answerBinding((sent) => {
      seen.push(sent instanceof PlainRequest);
      return app.fetch(sent);
    }, request);
  const plain = await ask({ method: "GET", path, headers });
  expect(plain).toEqual(await ask({ method: "GET", path, headers: { ...headers, ...PARSED_BY_PLATFORM } }));
  expect(seen).toEqual([true, false]);
});

test("a caller that changes its bytes does not change the stored value", async () => {
  const { app, port } = setUp();
  const value = new Uint8Array([1, 2, 3]);
  port.onRead = () => readOk(from(0), { entry: { ...ENTRY, value } });
  const { body } = await answerBinding(app.fetch, { method: "GET", path: "/v1/kv/k", headers: {} });
  (body as Uint8Array).fill(0);
  expect(value).toEqual(new Uint8Array([1, 2, 3]));
});
