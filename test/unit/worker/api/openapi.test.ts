// The contract: what it says is well-formed, complete, and what the app serves.

import { Validator } from "@seriousme/openapi-schema-validator";
import { describe, expect, test } from "vitest";
import { PROBLEMS } from "../../../../common/http/problem.ts";
import { openApiDocument } from "../../../../worker/admin/openapi.ts";
import { SCAN_LIMIT_MAX } from "../../../../worker/v1/schemas/schemas.ts";
import { setUp } from "../fake-edge.ts";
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
