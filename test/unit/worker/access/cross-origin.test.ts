// Pages of other origins: which of them may read replies, and that preflights need no token.

import { describe, expect, test } from "vitest";
import { documented } from "../documented-headers.ts";
import { setUp, TOKEN } from "../fake-edge.ts";
import { from, readOk } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";
import { bearer, exampleOf } from "./tokens.ts";

const ORIGIN = "https://app.example.com";
const ALLOW = "Access-Control-Allow-Origin";

function edge(origins: string) {
  const made = setUp({ HALO_CORS_ORIGINS: origins });
  made.port.onRead = () => readOk(from(0));
  const preflight = (path: string, origin = ORIGIN) =>
    made.app.request(path, {
      method: "OPTIONS",
      headers: {
        Origin: origin,
        "Access-Control-Request-Method": "PUT",
        "Access-Control-Request-Headers": "authorization,halo-namespace",
      },
    });
  const read = (origin: string, headers: Record<string, string> = bearer(TOKEN)) =>
    made.app.request("/v1/kv/k", { headers: { Origin: origin, ...headers } });
  return { ...made, preflight, read };
}

function listed(reply: Response, name: string): string[] {
  return reply.headers.get(name)?.split(",") ?? [];
}

describe("a preflight", () => {
  test("is answered without a token, with the methods of the route and the headers of the API", async () => {
    const { preflight, port } = edge(ORIGIN);
    const reply = await preflight("/v1/kv/k");
    expect([reply.status, await reply.text()]).toEqual([204, ""]);
    expect(reply.headers.get(ALLOW)).toBe(ORIGIN);
    expect(reply.headers.get("Access-Control-Allow-Methods")).toBe("GET,HEAD,PUT,DELETE");
    // Tracing libraries send the last three. If one is not allowed, the browser blocks the request.
    const asked = [...documented("request"), "Authorization", "Content-Type", "traceparent", "tracestate", "baggage"];
    expect(listed(reply, "Access-Control-Allow-Headers")).toEqual(expect.arrayContaining(asked));
    expect(port.calls).toEqual([]);
  });

  test("of an origin that is not allowed gets no CORS headers", async () => {
    const { preflight } = edge(ORIGIN);
    for (const origin of [
      "https://evil.example",
      "https://app.example.com.evil.example",
      "null",
      `${ORIGIN}:8443`,
      "",
    ]) {
      const { headers } = await preflight("/v1/kv/k", origin);
      expect([origin, headers.get(ALLOW)]).toEqual([origin, null]);
    }
  });

  test("for administration is refused, whatever the origin", async () => {
    for (const { path } of ROUTES.filter((route) => route.path.startsWith("/admin/"))) {
      const reply = await edge("*").preflight(exampleOf(path));
      expect([path, reply.status, reply.headers.get(ALLOW)]).toEqual([path, 401, null]);
    }
  });
});

describe("a reply", () => {
  test("is visible to pages of the allowed origins, errors and Halo's headers included", async () => {
    const { read } = edge(`https://other.example, ${ORIGIN}`);
    for (const [headers, status] of [
      [bearer(TOKEN), 404],
      [{}, 401],
    ] as const) {
      const reply = await read(ORIGIN, headers);
      expect([reply.status, reply.headers.get(ALLOW), reply.headers.get("Vary")]).toEqual([status, ORIGIN, "Origin"]);
      expect(listed(reply, "Access-Control-Expose-Headers")).toEqual(
        expect.arrayContaining([...documented("response")]),
      );
    }
  });

  test("is hidden from other pages, and tells caches that it depends on the origin", async () => {
    const { headers } = await edge(ORIGIN).read("https://evil.example");
    expect([headers.get(ALLOW), headers.get("Vary")]).toEqual([null, "Origin"]);
  });

  test("never allows a browser's own credentials, even if every origin is allowed", async () => {
    for (const origins of ["*", ORIGIN]) {
      const { preflight, read } = edge(origins);
      for (const reply of [await preflight("/v1/kv/k"), await read(ORIGIN)]) {
        expect(reply.headers.get("Access-Control-Allow-Credentials")).toBeNull();
      }
    }
    const reply = await edge("*").read(ORIGIN, { Cookie: `token=${TOKEN}; Authorization=Bearer ${TOKEN}` });
    expect(reply.status).toBe(401);
  });

  test("has no CORS headers if the request has no origin, or if no origin is allowed", async () => {
    const plain = await edge(ORIGIN).call("GET", "/v1/kv/k");
    expect([plain.headers.get(ALLOW), plain.headers.get("Vary")]).toEqual([null, null]);
    const closed = await edge("").read(ORIGIN);
    expect([closed.status, closed.headers.get(ALLOW)]).toEqual([404, null]);
    expect((await edge("").preflight("/v1/kv/k")).headers.get(ALLOW)).toBeNull();
  });
});
