// A request with a `Halo-*` header that no route knows is refused, and nothing else is.

import { globSync, readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { signUrl } from "../../../../client/signing.ts";
import { createTestHalo } from "../../../../testing/index.ts";
import { projectRoot } from "../../../../tools/local/project.ts";
import { mountedAt } from "../../../../worker/router/base-path.ts";
import { HEADERS } from "../../../../worker/router/route-headers.ts";
import { SIGNING_KEY } from "../access/tokens.ts";
import { problemOf, setUp, TOKEN } from "../fake-edge.ts";
import { from, readOk, stored } from "../fake-world.ts";
import { ROUTES } from "../routes.ts";

const MISSPELT = { "Halo-Namspace": "users" };
const REFUSAL = { status: 400, type: "/problems/unknown-header" };
const PAGE = "https://app.test";

describe("an unknown header is refused", () => {
  test("by every operation, before it calls a replica", async () => {
    const { call, port } = setUp();
    for (const { path, methods } of ROUTES) {
      for (const method of Object.keys(methods)) {
        const response = await call(method, path.replaceAll(/:\w+/g, "0").replace(/\/$/, "/k"), MISSPELT);
        if (method === "HEAD") expect(response.status, path).toBe(400);
        else expect(await problemOf(response), `${method} ${path}`).toMatchObject(REFUSAL);
      }
    }
    expect(port.calls).toEqual([]);
  });

  test.for([
    ["Halo-Namspace", "halo-namspace"],
    ["HALO-", "halo-"],
    [`Halo-${"x".repeat(1_000)}`, `halo-${"x".repeat(35)}`],
  ])("with its name and what was expected, but without its value (%#)", async ([name = "", shown]) => {
    const { detail } = await problemOf(await setUp().call("DELETE", "/v1/kv/k", { [name]: "secret" }));
    expect(detail).toBe(`unknown header "${shown}"; expected one of the Halo-* headers in /openapi.json`);
  });

  test("only after the caller is authenticated", async () => {
    expect((await setUp().call("DELETE", "/v1/kv/k", { ...MISSPELT, Authorization: "" })).status).toBe(401);
  });

  test("through a binding, and the key stays", async () => {
    const halo = createTestHalo();
    await halo.set("k", 1);
    const { status } = await halo.binding.request({ method: "DELETE", path: "/v1/kv/k", headers: MISSPELT });
    expect([status, await halo.get("k")]).toEqual([400, 1]);
  });

  test("with a signed URL", async () => {
    const { app, clock } = setUp({ HALO_SIGNING_KEY: SIGNING_KEY });
    clock.nowMs = Date.now();
    const expiresAt = new Date(clock.nowMs + 60_000);
    const url = await signUrl({ origin: PAGE, method: "PUT", key: "k", expiresAt, signingKey: SIGNING_KEY });
    const response = await app.request(url, { method: "PUT", headers: MISSPELT, body: "v" });
    expect(await problemOf(response)).toMatchObject(REFUSAL);
  });

  test("below the path at which Halo is mounted", async () => {
    const { app } = setUp();
    const headers = { ...MISSPELT, Authorization: `Bearer ${TOKEN}` };
    const mounted = mountedAt("/cache", (request) => app.fetch(request));
    const response = await mounted.fetch(new Request(`${PAGE}/cache/v1/kv/k`, { headers }));
    expect(await problemOf(response)).toMatchObject(REFUSAL);
  });
});

describe("no error is", () => {
  test.for(["X-Halo-Trace", "Halo", "Halogen", "traceparent"])("the foreign header %s", async (name) => {
    const { call, port } = setUp();
    port.onWrite = () => stored(from(0));
    expect((await call("PUT", "/v1/kv/k", { [name]: "1" }, "v")).status).toBe(201);
  });

  test("a header of another route, or of a reply", async () => {
    const headers = Object.keys(HEADERS).filter((name) => name.startsWith("Halo-") && name !== "Halo-Home");
    const response = await setUp().call("GET", "/v1/whoami", Object.fromEntries(headers.map((name) => [name, "1"])));
    expect(response.status).toBe(200);
  });

  test("a copy of a value with all the headers of its read", async () => {
    const halo = createTestHalo();
    await halo.set("k", 1, { ttlMs: 1_500, metadata: "m" });
    const read = await halo.binding.request({ method: "GET", path: "/v1/kv/k", headers: {} });
    expect(read.headers).toHaveProperty("halo-served-by");
    await halo.binding.request({
      method: "PUT",
      path: "/v1/kv/copy",
      headers: read.headers,
      body: read.body ?? undefined,
    });
    expect(await halo.get("copy")).toBe(1);
  });

  test("a preflight, which leaves it to the browser to block the header", async () => {
    const asked = { "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "halo-namspace" };
    const { app } = setUp({ HALO_CORS_ORIGINS: PAGE });
    const response = await app.request("/v1/kv/k", { method: "OPTIONS", headers: { Origin: PAGE, ...asked } });
    expect(response.status).toBe(204);
    expect(response.headers.get("Access-Control-Allow-Headers")).not.toMatch(/halo-namspace/i);
  });

  test.for(["/healthz", "/openapi.json"])("an unknown header for %s, which takes no options", async (path) => {
    expect((await setUp().app.request(path, { headers: MISSPELT })).status).toBe(200);
  });

  test.for(["GET", "POST"])("an unknown header of a %s that the proxy passes on", async (method) => {
    onTestFinished(() => void vi.unstubAllGlobals());
    vi.stubGlobal("fetch", async () => new Response("origin"));
    const { app, port } = setUp({ HALO_ORIGIN: "https://origin.test" });
    port.onRead = () => readOk(from(0), { entry: undefined });
    port.onFill = () => ({ ...readOk(from(0)), fill: { state: "granted", token: 1, untilMs: 35_000 } });
    port.onWrite = () => stored(from(0));
    expect(await (await app.request("/page", { method, headers: MISSPELT })).text()).toBe("origin");
  });
});

test("the table has every Halo-* header that the project's code sends, returns or reads", () => {
  const folders = "bench,cli,client,common,console/src,examples,testing,tools,verification,worker";
  const exclude = (name: string) => path.basename(name) === "node_modules";
  const files = globSync(`{${folders}}/**/*.{ts,tsx}`, { cwd: projectRoot, exclude });
  const code = files.map((file) => readFileSync(path.join(projectRoot, file), "utf8")).join("\n");
  // Files and Workers have such names too, so a name in lower case counts only as a key or beside `headers`.
  const names = code.match(
    /\bHalo-[A-Z][\w-]*|(?<=")halo-(?!cache")[\w-]+(?=":|" in )|(?<=[hH]eaders?(?:\[|\(|\.\w+\()")halo-[\w-]+/g,
  );
  const found = new Set(names?.map((name) => name.toLowerCase()));
  // The container answers its own cron request, which never reaches a route.
  const known = [...Object.keys(HEADERS), "Halo-Cron"].map((name) => name.toLowerCase());
  expect([...found].sort()).toEqual(known.filter((name) => name.startsWith("halo-")).sort());
});
