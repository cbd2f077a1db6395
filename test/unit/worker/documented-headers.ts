// The headers in /openapi.json.

import { openApiDocument } from "../../../worker/admin/routes/openapi.ts";
import { KEY_PARAMETER } from "../../../worker/router/route.ts";

interface Parameter {
  readonly name: string;
  readonly in: string;
}
interface Reply {
  readonly $ref?: string;
  readonly headers?: Record<string, object>;
}
interface Operation {
  readonly parameters: readonly Parameter[];
  readonly responses: Record<string, Reply>;
}
interface Document {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: { readonly responses: Record<string, Reply> };
}

const { paths, components } = openApiDocument() as Document;

const operations = Object.values(paths).flatMap(({ parameters: _, ...methods }) => Object.values(methods));

/** Request headers of one operation. */
export function documentedOf(path: string, method: string): readonly string[] {
  return headersOf(paths[path]?.[method.toLowerCase()]);
}

/** The headers of all requests, or of all replies. */
export function documented(side: "request" | "response"): readonly string[] {
  const replies = [
    ...operations.flatMap(({ responses }) => Object.values(responses)),
    ...Object.values(components.responses),
  ];
  const names =
    side === "request" ? operations.flatMap(headersOf) : replies.flatMap(({ headers = {} }) => Object.keys(headers));
  return [...new Set(names)];
}

function headersOf(operation: Operation | undefined): readonly string[] {
  return (operation?.parameters ?? []).flatMap((one) => (one.in === "header" ? [one.name] : []));
}

const KNOWN = documented("response");
const TEMPLATES = Object.entries(paths).map(([template, methods]) => {
  const pattern = template.replace(KEY_PARAMETER, ".+").replaceAll(/\{\w+\}/g, "[^/]+");
  return { pattern: new RegExp(`^${pattern}$`), methods };
});

/** Returns the API's headers in a response that the document does not list for this operation and status. */
export function undocumentedIn(method: string, url: string, { status, headers }: Response): readonly string[] {
  const { pathname } = new URL(url, "https://halo.test");
  const operation = TEMPLATES.find(({ pattern }) => pattern.test(pathname))?.methods[method.toLowerCase()];
  if (operation === undefined) return [];
  const reply = operation.responses[status];
  const listed = (components.responses[reply?.$ref?.split("/").at(-1) ?? ""] ?? reply)?.headers ?? {};
  // CORS adds `Vary: Origin` to every response.
  return KNOWN.filter((name) => headers.has(name) && headers.get(name) !== "Origin" && !(name in listed));
}
