// The contract: what it says is well-formed, complete, and what the app serves.

import { Validator } from "@seriousme/openapi-schema-validator";
import { describe, expect, test, vi } from "vitest";
import { PROBLEMS } from "../../../../common/http/problem.ts";
import { SCAN_LIMIT_MAX } from "../../../../common/keys/limits.ts";
import { openApiDocument } from "../../../../worker/admin/routes/openapi.ts";
import { createApp } from "../../../../worker/app-factory.ts";
import { byCredentials } from "../../../../worker/middleware/credentials.ts";
import { route } from "../../../../worker/router/route.ts";
import { setUp, TOKEN } from "../fake-edge.ts";
import { ROUTES } from "../routes.ts";

interface Operation {
  readonly operationId: string;
  readonly parameters: readonly { readonly name: string; readonly in: string; readonly schema: { type: string } }[];
  readonly requestBody?: { readonly content: Record<string, object> };
}

interface Document {
  readonly openapi: string;
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: Record<"schemas" | "responses" | "headers", Record<string, object>>;
}

const document = openApiDocument() as Document;

describe("/openapi.json", () => {
  test("needs no token, and is a valid document of OpenAPI 3.1", async () => {
    const { app } = setUp({ HALO_TOKEN: "" });
    const response = await app.request("/openapi.json");
    expect(response.status).toBe(200);
    const served = (await response.json()) as Document;
    expect(served).toEqual(JSON.parse(JSON.stringify(document)));
    const result = await new Validator().validate({ ...served });
    expect(result.errors).toBeUndefined();
    expect([result.valid, served.openapi]).toEqual([true, "3.1.0"]);
  });

  test("describes every method of every route that the app has, and no other", () => {
    const described = Object.entries(document.paths).flatMap(([path, { parameters: _, ...methods }]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
    const registered = ROUTES.flatMap((route) =>
      Object.keys(route.methods).map((method) => `${method} ${route.template}`),
    );
    expect(described).toEqual(registered);
  });

  test("has every reference resolved, and an operation id only once", () => {
    const references = [...JSON.stringify(document).matchAll(/"\$ref":"#\/components\/(\w+)\/([^"]+)"/g)];
    expect(references.length).toBeGreaterThan(20);
    for (const [, kind, name] of references) {
      expect(Object.keys(document.components[kind as keyof Document["components"]])).toContain(name);
    }
    const ids = ROUTES.flatMap(({ methods }) => Object.values(methods).map(({ id }) => id));
    expect(new Set(ids).size).toBe(ids.length);
  });

  test("has no empty operation id, summary or description", () => {
    expect(JSON.stringify(document).match(/.{0,80}"(operationId|summary|description)":""/g)).toBeNull();
  });

  test("has the body of bytes as bytes, which generated clients send as they are: of any type they would make JSON", () => {
    for (const [path, method, types] of [
      ["/v1/kv/{key}", "put", ["application/octet-stream", "text/plain"]],
      ["/v1/append/{key}", "post", ["application/octet-stream", "text/plain"]],
      ["/admin/v1/import", "post", ["application/x-ndjson"]],
    ] as const) {
      const { content } = document.paths[path]?.[method]?.requestBody ?? { content: {} };
      expect(Object.keys(content)).toEqual(types);
      expect(content[types[0]]).toEqual({ schema: { type: "string", format: "binary" } });
    }
  });

  test("has numbers and flags of a query as such, although they come as text", () => {
    const queries = Object.values(document.paths).flatMap(({ parameters: _, ...methods }) =>
      Object.values(methods).flatMap(({ parameters }) => parameters.filter((one) => one.in === "query")),
    );
    const typesOf = (names: readonly string[]) =>
      new Set(queries.filter(({ name }) => names.includes(name)).map(({ schema }) => schema.type));
    expect(typesOf(["limit", "interval_ms", "epoch"])).toEqual(new Set(["integer"]));
    expect(typesOf(["values", "value", "dry_run"])).toEqual(new Set(["boolean"]));
    const limit = queries.find(({ name }) => name === "limit");
    expect(limit?.schema).toEqual({ type: "integer", minimum: 1, maximum: SCAN_LIMIT_MAX });
  });

  test("lists every problem type as a component", () => {
    expect(Object.keys(document.components.responses)).toEqual(Object.keys(PROBLEMS));
  });

  test("names the unknown path's way out: every other path is nowhere", async () => {
    const { call } = setUp();
    for (const path of ["/v1/nothing", "/v1", "/v1/batch/x"]) expect((await call("GET", path)).status).toBe(404);
  });
});

describe("every route", () => {
  const named = (path: string) => (path.endsWith("/") ? `${path}a` : path);
  const operations = ROUTES.flatMap(({ path, methods }) =>
    Object.keys(methods).map((method) => [method, named(path)] as const),
  );

  test.each(operations)("%s %s is closed without a token", async (method, path) => {
    const { call, port } = setUp();
    expect((await call(method, path, { Authorization: "" })).status).toBe(401);
    expect(port.calls).toEqual([]);
  });

  test.each(ROUTES.map(({ path, methods }) => [named(path), Object.keys(methods).join(", ")]))(
    "%s answers another method with those that it has",
    async (path, allow) => {
      const { call } = setUp();
      const response = await call("PATCH", path, {}, "x");
      expect([response.status, response.headers.get("Allow")]).toEqual([405, allow]);
    },
  );
});

describe("the texts of the document", () => {
  const textsIn = (value: unknown): string[] =>
    Object.entries(typeof value === "object" && value !== null ? value : {}).flatMap(([name, inner]) =>
      (name === "summary" || name === "description") && typeof inner === "string" ? [inner] : textsIn(inner),
    );

  test("begin with a capital letter and end with a full stop", () => {
    const texts = textsIn(openApiDocument());
    expect(texts.length).toBeGreaterThan(300);
    expect(texts.filter((text) => !/^[A-Z].* .*\.$/.test(text))).toEqual([]);
  });
});

describe("the application", () => {
  test("refuses HEAD where a route does not declare it, and does not run the handler of GET", async () => {
    const { call, port } = setUp();
    const response = await call("HEAD", "/admin/v1/export");
    expect([response.status, response.headers.get("Allow"), port.calls]).toEqual([405, "GET", []]);
  });

  test.each(["/v1/%6bv/a", "/v1/kvx/a", "/%61dmin/v1/cluster", "/v1/batch/", "//v1/kv/a"])(
    "has no route for the spelling %s",
    async (path) => {
      expect((await setUp().call("GET", `http://halo.example${path}`)).status).toBe(404);
    },
  );

  test("does not compile a route without a scope, and does not serve one", async () => {
    const handler = vi.fn(() => new Response());
    // @ts-expect-error: `scope` is required.
    const open = route({ method: "GET", path: "/v1/open", id: "open", summary: "", responses: {}, handler });
    const init = { headers: { Authorization: `Bearer ${TOKEN}` } };
    const response = await createApp([open], byCredentials).request("/v1/open", init, setUp().services);
    expect([response.status, handler.mock.calls]).toEqual([500, []]);
  });
});
