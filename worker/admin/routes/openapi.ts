// GET /openapi.json: the API's contract (OpenAPI 3.1), generated from the declarations of the routes.

import * as z from "zod/mini";
import { PROBLEM_CONTENT_TYPE, PROBLEM_TYPE_PREFIX, PROBLEMS, type ProblemSlug } from "../../../common/http/problem.ts";
import { VERSION } from "../../../common/version.ts";
import { REFUSED_UPLOAD_HEADERS } from "../../auth/signed-urls.ts";
import {
  type Content,
  KEY_PARAMETER,
  type Operation,
  operationsOf,
  type Route,
  type RouteResponse,
} from "../../router/route.ts";
import {
  EVERY_REPLY,
  FILL_STATE,
  HEADERS,
  type HeaderName,
  NUMERIC_HEADERS,
  VALUE,
} from "../../router/route-headers.ts";
import { components } from "../../v1/schemas/schema-parts.ts";
import { ROUTES } from "./all-routes.ts";

/** Problems that every request can have. */
const COMMON_PROBLEMS: readonly ProblemSlug[] = [
  "unauthorized",
  "forbidden",
  "rate-limited",
  "no-token-configured",
  "misconfigured",
  "unknown-header",
  "malformed-home",
  "unknown-home",
  "unavailable",
  "platform-limit",
  "internal",
];
const KEY_PROBLEMS = ["malformed-key", "key-too-long", "unexpected-query"] as const;
const UPLOAD_PROBLEMS = ["incomplete-body", "request-timeout", "overloaded"] as const;
const JSON_PROBLEMS = ["malformed-body", "body-too-large", ...UPLOAD_PROBLEMS] as const;
const BYTES_PROBLEMS = [
  "malformed-content-type",
  "unsupported-encoding",
  "partial-put",
  "value-too-large",
  ...UPLOAD_PROBLEMS,
] as const;
/** The problems that a request header can cause. */
const HEADER_PROBLEMS: Readonly<Partial<Record<HeaderName, readonly ProblemSlug[]>>> = {
  "Halo-Namespace": ["malformed-namespace"],
  "Halo-Consistency": ["malformed-consistency"],
  "Halo-Balance": ["malformed-balance"],
  "If-Match": ["malformed-condition", "precondition-failed"],
  "Idempotency-Key": ["malformed-idempotency-key"],
  "Cache-Control": ["malformed-ttl"],
  "Halo-Tags": ["malformed-tags"],
  "Cache-Tag": ["malformed-tags"],
  "Halo-Metadata": ["malformed-metadata"],
  "Halo-Fill": ["malformed-fill"],
  "Halo-Fill-Token": ["malformed-fill"],
  Range: ["range-not-satisfiable"],
};
/** The response headers that come with a problem. */
const PROBLEM_HEADERS: Readonly<Partial<Record<ProblemSlug, readonly HeaderName[]>>> = {
  unauthorized: ["WWW-Authenticate"],
  forbidden: ["WWW-Authenticate"],
  "rate-limited": ["Retry-After", "RateLimit", "RateLimit-Policy"],
  "method-not-allowed": ["Allow"],
  "precondition-failed": ["ETag", "Halo-Source-Version"],
  "not-a-number": ["ETag"],
  "fill-refused": ["ETag"],
  "range-not-satisfiable": ["Content-Range"],
  "lock-held": ["Retry-After"],
  "purge-incomplete": ["Retry-After"],
  "import-incomplete": ["Retry-After"],
  "unknown-outcome": ["Retry-After"],
  "too-many-streams": ["Retry-After"],
  unavailable: ["Retry-After"],
  overloaded: ["Retry-After"],
  "table-full": ["Retry-After"],
  "plan-quota-exceeded": ["Retry-After"],
};
const SOURCE = ["Halo-Consistency", "Halo-Served-By"] as const;
/** By status: the headers of a successful response that a problem can have too, because a replica has answered. */
const SHARED_HEADERS: Readonly<Record<number, readonly HeaderName[]>> = {
  404: [...SOURCE, ...FILL_STATE],
  409: SOURCE,
  412: [...SOURCE, ...FILL_STATE, ...VALUE],
  413: SOURCE,
  416: [...SOURCE, "ETag", ...VALUE],
  422: SOURCE,
  429: SOURCE,
};
const REFERENCE = "#/components/schemas/";
const IN_PATH = { in: "path", required: true } as const;
const NUMBER = { type: "integer", minimum: 0 } as const;
const TEXT = { type: "string" } as const;
const BYTES = { type: "string", format: "binary" } as const;

let document: object | undefined;

/** Returns the document. The first call builds it, and later calls return the same object. */
export function openApiDocument(): object {
  document ??= {
    openapi: "3.1.0",
    info: {
      title: "Halo",
      version: VERSION,
      description: "A highly available, low-latency edge cache. See docs/use/api.md for a guide to this API.",
      license: { name: "MIT", identifier: "MIT" },
    },
    servers: [{ url: "/" }],
    security: [{ token: [] }],
    paths: Object.fromEntries(
      [...Map.groupBy(ROUTES, ({ path }) => path)].map(([path, routes]) => [path, pathItem(path, routes)]),
    ),
    components: {
      securitySchemes: {
        token: {
          type: "http",
          scheme: "bearer",
          description:
            "A root token, a scoped token (halo_…) or a signed token (JWT). Each operation lists its scopes.",
        },
        signedUrl: {
          type: "apiKey",
          in: "query",
          name: "halo-signature",
          description:
            "Grants one method on one key. Requires halo-expires, and halo-namespace outside the default namespace. " +
            `A PUT must have none of these headers: ${REFUSED_UPLOAD_HEADERS.join(", ")}.`,
        },
      },
      schemas: schemas(),
      headers: mapValues(HEADERS, (description, name) => ({ description, schema: schemaOfHeader(name) })),
      responses: Object.fromEntries(slugs().map((slug) => [slug, problemsObject([slug])])),
    },
  };
  return document;
}

function slugs(): readonly ProblemSlug[] {
  return Object.keys(PROBLEMS) as ProblemSlug[];
}

function schemas(): object {
  const { schemas: found } = z.toJSONSchema(components, { io: "input", uri: (id) => `${REFERENCE}${id}` });
  return Object.fromEntries(Object.entries(found).map(([id, { $schema: _, $id: __, ...schema }]) => [id, schema]));
}

function pathItem(path: string, routes: readonly Route[]): object {
  const operations = routes.flatMap(operationsOf).map((each) => [each.method.toLowerCase(), operationObject(each)]);
  const parameters = [...path.matchAll(/\{(\w+)\}/g)].map(([parameter, name]) =>
    KEY_PARAMETER.test(parameter)
      ? {
          name,
          ...IN_PATH,
          schema: TEXT,
          description: `The ${name}, as percent-encoded UTF-8. It may contain slashes.`,
        }
      : { name, ...IN_PATH, schema: NUMBER, description: `The number of the ${name}.` },
  );
  return { ...(parameters.length === 0 ? {} : { parameters }), ...Object.fromEntries(operations) };
}

function operationObject(operation: Operation): object {
  const { id, summary, headers = [], query, body, responses } = operation;
  const parameters = [
    ...["Halo-Home" as const, "Halo-Fallback-After" as const, ...headers].map((name) => ({
      name,
      in: "header",
      description: HEADERS[name],
      schema: schemaOfHeader(name),
    })),
    ...Object.entries(query?.shape ?? {}).map(([name, schema]) => ({
      name,
      in: "query",
      schema: inlineSchema(schema as z.ZodMiniType),
    })),
  ];
  return {
    operationId: id,
    summary,
    security: securityOf(operation),
    parameters,
    ...(body === undefined
      ? {}
      : { requestBody: { required: body.isOptional !== true, content: requestContentOf(body.schema) } }),
    responses: { ...mapValues(responses, responseObject), ...problemResponses(operation) },
  };
}

/** Returns the operation's security requirements. Each element is one way to authenticate. */
function securityOf({ scope, acceptsSignedUrl }: Operation): readonly object[] {
  const tokens = [scope].flat().map((one) => ({ token: [one] }));
  return acceptsSignedUrl ? [...tokens, { signedUrl: [] }] : tokens;
}

function responseObject({ description, headers, body }: RouteResponse): object {
  return {
    description,
    headers: headersObject(headers),
    ...(body === undefined ? {} : { content: contentOf(body) }),
  };
}

function schemaOfHeader(name: HeaderName): object {
  return NUMERIC_HEADERS.has(name) ? NUMBER : TEXT;
}

function headersObject(names: readonly HeaderName[] = []): object {
  return Object.fromEntries(
    [...names, "Halo-Home", "Halo-Homes", ...EVERY_REPLY].map((name) => [
      name,
      { $ref: `#/components/headers/${name}` },
    ]),
  );
}

/**
 * The media types of a request body. Without an explicit type and schema, generated clients would send the bytes as a
 * JSON string.
 */
function requestContentOf(body: z.ZodMiniType | Content): object {
  if (body === "lines") return { "application/x-ndjson": { schema: BYTES } };
  // The media types in this line are examples, because every content type is accepted.
  if (body === "bytes") return { "application/octet-stream": { schema: BYTES }, "text/plain": { schema: TEXT } };
  return contentOf(body);
}

function contentOf(body: z.ZodMiniType | Content): object {
  switch (body) {
    case "bytes":
      return { "*/*": { schema: BYTES } };
    case "events":
      return { "text/event-stream": { schema: TEXT } };
    case "metrics":
      return { "text/plain": { schema: TEXT }, "application/openmetrics-text": { schema: TEXT } };
    case "lines":
      return { "application/x-ndjson": { schema: TEXT } };
    default:
      return { "application/json": { schema: inlineSchema(body) } };
  }
}

/** Returns the schema, or a reference to it if it has a name. */
function inlineSchema(schema: z.ZodMiniType): object {
  const id = components.get(schema)?.id;
  if (id !== undefined) return { $ref: `${REFERENCE}${id}` };
  const { $schema: _, ...found } = z.toJSONSchema(schema, { io: "input" });
  return found;
}

/** Returns the problems that the route declares, and those that follow from the parts of its request. */
function problemsOf({ path, headers = [], query, body, problems = [] }: Operation): readonly ProblemSlug[] {
  const hasKey = KEY_PARAMETER.test(path);
  return [
    ...(hasKey ? KEY_PROBLEMS : []),
    ...(hasKey && query === undefined ? [] : (["malformed-query"] as const)),
    ...headers.flatMap((name) => HEADER_PROBLEMS[name] ?? []),
    ...(body?.schema === "bytes" ? BYTES_PROBLEMS : []),
    ...(typeof body?.schema === "object" ? JSON_PROBLEMS : []),
    ...problems,
    ...COMMON_PROBLEMS,
  ];
}

/** Groups problems by status: OpenAPI allows one response for each. */
function problemResponses(operation: Operation): object {
  const ofSuccess = Object.values(operation.responses).flatMap(({ headers = [] }) => headers);
  const byStatus = Map.groupBy(new Set(problemsOf(operation)), (slug) => PROBLEMS[slug].status);
  return Object.fromEntries(
    [...byStatus].map(([status, list]) => {
      const shared = ofSuccess.filter((name) => SHARED_HEADERS[status]?.includes(name));
      if (list.length === 1 && shared.length === 0) return [status, { $ref: `#/components/responses/${list[0]}` }];
      return [status, problemsObject(list, shared)];
    }),
  );
}

function problemsObject(list: readonly ProblemSlug[], headers: readonly HeaderName[] = []): object {
  const type = { enum: list.map((slug) => `${PROBLEM_TYPE_PREFIX}${slug}`) };
  const items = list.map((slug) => `\`${slug}\` (${PROBLEMS[slug].title})`);
  const schema = { allOf: [{ $ref: `${REFERENCE}Problem` }, { properties: { type } }] };
  return {
    description: `The request failed with ${list.length === 1 ? "this problem" : "one of these problems"}: ${items.join(", ")}.`,
    headers: headersObject([...headers, ...list.flatMap((slug) => PROBLEM_HEADERS[slug] ?? [])]),
    content: { [PROBLEM_CONTENT_TYPE]: { schema } },
  };
}

function mapValues<Name extends string, From, To>(
  record: Readonly<Record<Name, From>>,
  map: (value: From, name: Name) => To,
): Record<string, To> {
  return Object.fromEntries(Object.entries<From>(record).map(([name, value]) => [name, map(value, name as Name)]));
}
