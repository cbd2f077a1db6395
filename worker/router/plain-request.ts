// Pure. A read through a binding, and its reply, as plain objects. They have the members of `Request` and `Response`
// that the handler of a read uses, so the same code answers both. Creating the platform's objects would take longer
// than the rest of the read.

import type { Bytes, ClientLocation, HaloRequest, HaloResponse } from "../../client/transport.ts";

/** Completes the path to a URL. Any host would do, because the edge only reads the path. */
export const ORIGIN = "https://halo.internal";
/**
 * Matches paths of keys that a URL parser would not change. Segments that begin with a dot do not match, because the
 * parser resolves some of them.
 */
const PLAIN_PATH = /^\/v1\/kv(?:\/(?!\.|%2[Ee])[\w!~*'().%-]*)+$/;
/** Matches values that the platform's `Headers` would neither change nor refuse. */
const PLAIN_VALUE = /^[!-~](?:[ -~]*[!-~])?$/;

/** Headers by lower-case name. */
type Fields = Record<string, string>;

class PlainHeaders implements Pick<Headers, "get" | "has" | "set"> {
  readonly fields: Fields;

  constructor(fields: Fields) {
    this.fields = fields;
  }

  get(name: string): string | null {
    // Handlers ask for twenty headers, and most requests have none of them. So this compares the lengths first.
    for (const field in this.fields) {
      if (field.length === name.length && field === name.toLowerCase()) return this.fields[field] ?? null;
    }
    return null;
  }

  has(name: string): boolean {
    return this.get(name) !== null;
  }

  set(name: string, value: string): void {
    this.fields[name.toLowerCase()] = value;
  }
}

export class PlainRequest {
  readonly method = "GET";
  readonly body = null;
  readonly url: string;
  readonly headers: PlainHeaders;
  readonly cf: ClientLocation | undefined;

  constructor(path: string, fields: Fields, cf: ClientLocation | undefined) {
    this.url = `${ORIGIN}${path}`;
    this.headers = new PlainHeaders(fields);
    this.cf = cf;
  }
}

/** Returns a GET of a key as a plain object. Undefined: it is another request, or only the platform can parse it. */
export function plainRequest({ method, path, headers, body, cf }: HaloRequest): Request | undefined {
  if (method !== "GET" || body !== undefined || !PLAIN_PATH.test(path)) return undefined;
  const fields: Fields = {};
  for (const name in headers) {
    const [field, value] = [name.toLowerCase(), headers[name]];
    if (typeof value !== "string" || !PLAIN_VALUE.test(value) || field in fields || field === "origin")
      return undefined;
    fields[field] = value;
  }
  return new PlainRequest(path, fields, cf) as unknown as Request;
}

/** The reply with a whole value. */
export class PlainReply {
  readonly status = 200;
  readonly body: Bytes | null;
  readonly headers: PlainHeaders;

  constructor(body: Bytes | null, fields: Fields) {
    this.body = body;
    this.headers = new PlainHeaders(fields);
  }

  get data(): HaloResponse {
    return { status: this.status, headers: this.headers.fields, body: this.body };
  }
}

/** Returns a reply with a copy of the value, because the caller may change its bytes, and NearCache may keep the original. */
export function plainReply(value: Uint8Array | undefined, headers: Readonly<Fields>): Response {
  const fields: Fields = {};
  for (const name in headers) fields[name.toLowerCase()] = headers[name] ?? "";
  return new PlainReply(value === undefined ? null : new Uint8Array(value), fields) as unknown as Response;
}
