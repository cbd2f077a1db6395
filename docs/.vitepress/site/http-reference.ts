// The reference of the HTTP API, from the OpenAPI document that the Worker serves. It is Markdown like every other page,
// so that the search, the check of links and llms.txt cover it.

import { PROBLEMS, type ProblemSlug } from "../../../common/http/problem.ts";
import { markdownTable } from "../../../tools/scripts/markdown-table.ts";
import { openApiDocument } from "../../../worker/admin/routes/openapi.ts";
import { EXAMPLES, PATH_VALUES } from "./http-examples.ts";
import { describe, nameOf, notesOf, type Schema, typeOf } from "./json-schema.ts";
import type { Page } from "./page.ts";

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly description?: string;
  readonly schema: Schema;
}

/** A request body or a response. */
interface Message {
  readonly $ref?: string;
  readonly description?: string;
  readonly required?: boolean;
  readonly headers?: object;
  readonly content?: Readonly<Record<string, { readonly schema: Schema }>>;
}

interface Operation {
  readonly method: string;
  readonly path: string;
  readonly operationId: string;
  readonly summary: string;
  readonly security: readonly { readonly token?: readonly string[] }[];
  readonly parameters: readonly Parameter[];
  readonly requestBody?: Message;
  readonly responses: Readonly<Record<string, Message>>;
}

interface Document {
  readonly paths: Record<string, Record<string, Operation> & { readonly parameters?: readonly Parameter[] }>;
  readonly components: { readonly schemas: Record<string, Schema> };
}

const FOLDER = "docs/reference/http";
/** An operation is on the first page whose pattern matches its path. */
const PAGES = [
  { name: "values", title: "Values and counters", paths: /^\/v1\/(?:kv|touch|fills|counters|append)\// },
  {
    name: "many-keys",
    title: "Batches, scans, purges and transactions",
    paths: /^\/v1\/(?:batch|scan|count|purge|transactions)/,
  },
  { name: "locks", title: "Locks and rate limits", paths: /^\/v1\/(?:locks|limits)\// },
  { name: "status", title: "Status and metrics", paths: /^\/(?!admin\/)/ },
  { name: "admin", title: "Administration", paths: /^\// },
];

const { paths, components } = openApiDocument() as Document;
const OPERATIONS: readonly Operation[] = Object.entries(paths).flatMap(([path, { parameters = [], ...methods }]) =>
  Object.entries(methods).map(([method, operation]) => ({
    ...operation,
    method: method.toUpperCase(),
    path,
    parameters: [...parameters, ...operation.parameters],
  })),
);

const code = (text: string) => `\`${text}\``;
const inAll = <Item>([first = [], ...rest]: readonly (readonly Item[])[]) =>
  first.filter((item) => rest.every((list) => list.includes(item)));
const successesOf = ({ responses }: Operation) => Object.entries(responses).filter(([, each]) => !isProblem(each));
const headersOf = ({ headers = {} }: Message) => Object.keys(headers);
const COMMON_PROBLEMS = inAll(OPERATIONS.map(problemsOf));
const COMMON_HEADERS = inAll(OPERATIONS.flatMap(successesOf).map(([, response]) => headersOf(response)));

export function httpReference(): readonly Page[] {
  const byPage = Map.groupBy(OPERATIONS, ({ path }) => PAGES.find(({ paths }) => paths.test(path)));
  const pages = PAGES.map((page) => ({
    file: `${FOLDER}/${page.name}.md`,
    text: [`# ${page.title}`, introduction(), ...(byPage.get(page) ?? []).flatMap(sectionOf)].join("\n\n"),
  }));
  const schemas = Object.entries(components.schemas)
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([name, schema]) => `## ${name}\n\n${describe(schema)}`);
  const head = "# Schemas\n\nThese are the JSON bodies of the HTTP API. A field that ends in `?` is optional.";
  return [...pages, { file: `${FOLDER}/schemas.md`, text: [head, ...schemas].join("\n\n") }];
}

function introduction(): string {
  return `The [guide to the HTTP API](../../use/api.md) explains how these operations work together. The examples expect the
address of your cluster in \`HALO_URL\`, and a token in \`HALO_TOKEN\`. A field that ends in \`?\` is optional.

Every response can have the headers ${COMMON_HEADERS.map(code).join(", ")}.
An error has a [Problem](schemas.md#problem) as its body. Every operation can fail with ${COMMON_PROBLEMS.map(problemLink).join(", ")}.`;
}

function sectionOf(operation: Operation): readonly string[] {
  const { method, path, summary, security, parameters, requestBody } = operation;
  const scopes = security.flatMap(({ token = [] }) => token).map(code);
  const signed = security.some(({ token }) => token === undefined) ? " A signed URL also works." : "";
  const rows = parameters.map(({ name, in: place, schema, description }) => [
    code(name),
    place,
    typeOf(schema),
    description ?? notesOf(schema),
  ]);
  return [
    `## ${method} ${path}`,
    summary,
    `**Scope:** ${scopes.join(" or ")}.${signed}`,
    `\`\`\`sh\n${curlOf(operation)}\n\`\`\``,
    "**Request**",
    markdownTable(["Parameter", "In", "Type", "Description"], rows),
    ...(requestBody ? bodyOf(requestBody, requestBody.required ? "The body" : "The optional body") : []),
    ...successesOf(operation).flatMap(([status, response]) => responseOf(status, response)),
    ...errorsOf(operation),
  ];
}

function responseOf(status: string, response: Message): readonly string[] {
  const headers = headersOf(response).filter((name) => !COMMON_HEADERS.includes(name));
  return [
    `**Response ${status}:** ${response.description}`,
    ...(headers.length === 0 ? [] : [`Headers: ${headers.map(code).join(", ")}.`]),
    ...bodyOf(response, "The body"),
  ];
}

function bodyOf({ content }: Message, subject: string): readonly string[] {
  if (content === undefined) return [];
  const schema = content["application/json"]?.schema;
  if (schema !== undefined)
    return [`${subject} is JSON.`, describe(components.schemas[nameOf(schema.$ref ?? "")] ?? schema)];
  if ("*/*" in content || "application/octet-stream" in content) return [`${subject} is bytes of any content type.`];
  return [`${subject} is ${Object.keys(content).map(code).join(" or ")}.`];
}

function isProblem({ $ref, content = {} }: Message): boolean {
  return $ref !== undefined || "application/problem+json" in content;
}

function problemsOf({ responses }: Operation): readonly ProblemSlug[] {
  const problems = JSON.stringify(Object.values(responses).filter(isProblem));
  return (problems.match(/(?<=\/(?:problems|responses)\/)[\w-]+/g) ?? []) as ProblemSlug[];
}

function problemLink(slug: ProblemSlug): string {
  return `[${code(slug)}](../error-codes.md#${slug})`;
}

function errorsOf(operation: Operation): readonly string[] {
  const own = problemsOf(operation).filter((slug) => !COMMON_PROBLEMS.includes(slug));
  const byStatus = Map.groupBy(own, (slug) => PROBLEMS[slug].status);
  const rows = [...byStatus].map(([status, slugs]) => [String(status), slugs.map(problemLink).join(", ")]);
  return rows.length === 0 ? [] : ["**Errors**", markdownTable(["Status", "Problem types"], rows)];
}

function curlOf({ method, path, operationId, requestBody }: Operation): string {
  const { path: values, query, headers, body } = EXAMPLES[operationId] ?? {};
  if (requestBody?.required && body === undefined)
    throw new Error(`${operationId} needs a body. Add one to docs/.vitepress/site/http-examples.ts.`);
  const target = path.replaceAll(/\{(\w+)\}/g, (_, name: string) => values?.[name] ?? PATH_VALUES[name] ?? name);
  const option = { GET: "", HEAD: "--head " }[method] ?? `-X ${method} `;
  const isJson = typeof body === "object";
  const all = {
    Authorization: "Bearer $HALO_TOKEN",
    ...(isJson && { "Content-Type": "application/json" }),
    ...headers,
  };
  const compact = isJson ? JSON.stringify(body) : body;
  const data = isJson && (compact?.length ?? 0) > 70 ? JSON.stringify(body, null, 2).replaceAll("\n", "\n  ") : compact;
  return [
    `curl ${option}"$HALO_URL${target}${query === undefined ? "" : `?${query}`}"`,
    ...Object.entries(all).map(([name, value]) => `-H "${name}: ${value}"`),
    ...(data === undefined ? [] : [`--data-binary '${data}'`]),
  ].join(" \\\n  ");
}
