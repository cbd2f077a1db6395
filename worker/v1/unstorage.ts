// /v1/unstorage/: the protocol of unstorage's `http` driver. The path `a/b` stands for the key `a:b`, and the path
// `a/:` for all keys that begin with `a:`. Values are read and written as under /v1/kv/.

import { TTL_SECONDS_MAX } from "../../common/http/cache-control.ts";
import { type Parsed, parsed, problem } from "../../common/http/problem.ts";
import { encodeKey } from "../../common/keys/key-path.ts";
import { userKey } from "../../common/keys/keyspace.ts";
import { SCAN_LIMIT_MAX } from "../../common/keys/limits.ts";
import { keyOf } from "../http/key.ts";
import { jsonReply, orThrow, problemReply, refusalReply } from "../router/replies.ts";
import { type EdgeContext, route } from "../router/route.ts";
import { FILL_STATE, PROVENANCE, VALUE } from "../router/route-headers.ts";
import { getValue, handleRead } from "./kv/kv.ts";
import type { KvDeps } from "./kv/kv-context.ts";
import { deleteValue, handleWrite, putValue } from "./kv/kv-write.ts";
import { readMany } from "./many.ts";
import { handlePurge } from "./purge.ts";

const UNSTORAGE_PATH = "/v1/unstorage/";
/** The most keys in one list. There are no pages, because the driver expects all keys in one reply. */
export const LISTED_KEYS_MAX = 10_000;

const RAW = "application/octet-stream";
const TEXT = "text/plain; charset=utf-8";

const PATH = `${UNSTORAGE_PATH}{key}`;

export const unstorageRoutes = [
  route({
    ...getValue,
    path: PATH,
    id: "getItem",
    summary: "Reads a value for unstorage's `http` driver. A path that ends in `/:` lists keys.",
    head: getValue.head && { ...getValue.head, id: "headItem" },
    acceptsSignedUrl: false,
    responses: {
      ...getValue.responses,
      200: {
        description: "The body is the value, or a JSON list of keys.",
        body: "bytes",
        headers: [...PROVENANCE, ...VALUE, ...FILL_STATE, "X-TTL"],
      },
    },
    problems: [...(getValue.problems ?? []), "too-many-keys"],
    handler: readItem,
  }),
  route({
    ...putValue,
    path: PATH,
    id: "setItem",
    acceptsSignedUrl: false,
    headers: [...(putValue.headers ?? []), "X-TTL"],
    handler: writeItem,
  }),
  route({
    ...deleteValue,
    path: PATH,
    id: "removeItem",
    summary: "Deletes a value. A path that ends in `/:` deletes all keys below it.",
    scope: ["write", "purge"],
    auditAction: ({ url }) => (url.endsWith("/:") ? "purge" : undefined),
    problems: [...(deleteValue.problems ?? []), "purge-incomplete"],
    handler: deleteItem,
  }),
];

async function readItem(c: EdgeContext): Promise<Response> {
  const request = c.req.raw;
  const { key, isBase } = orThrow(targetOf(request));
  if (isBase) return request.method === "GET" ? listKeys(c.get("deps"), request, key) : baseRefused(request);
  c.req.raw = valueRequest(request, key);
  const reply = await handleRead(c);
  if (!reply.ok) return reply;
  const { headers } = reply;
  const maxAge = /max-age=(\d+)/.exec(headers.get("Cache-Control") ?? "")?.[1];
  if (maxAge !== undefined) headers.set("X-TTL", `${Math.max(0, Number(maxAge) - Number(headers.get("Age")))}`);
  // Browsers must not cache the value, because the driver cannot tell them to skip their cache.
  headers.set("Cache-Control", "no-store");
  // The driver chooses between text, JSON and a blob by this header.
  headers.set("Content-Type", request.headers.get("Accept") === RAW ? RAW : TEXT);
  return reply;
}

async function writeItem(c: EdgeContext): Promise<Response> {
  const request = c.req.raw;
  const target = orThrow(targetOf(request));
  if (target.isBase) return baseRefused(request);
  const ttl = request.headers.get("X-TTL");
  // The driver sends any JavaScript number. Rounding up keeps the value from expiring early.
  const seconds = ttl === null ? Number.POSITIVE_INFINITY : Math.ceil(Number(ttl));
  if (!(seconds > 0)) return problemReply(problem("malformed-ttl", "X-TTL: expected a positive number of seconds"));
  const write = valueRequest(request, target.key);
  if (seconds <= TTL_SECONDS_MAX) write.headers.set("Cache-Control", `max-age=${seconds}`);
  // The driver calls every text JSON, so the type is corrected here.
  if (request.headers.get("Content-Type") === "application/json") write.headers.set("Content-Type", TEXT);
  c.req.raw = write;
  return handleWrite(c);
}

async function deleteItem(c: EdgeContext): Promise<Response> {
  const { key, isBase } = orThrow(targetOf(c.req.raw));
  if (!isBase) {
    c.req.raw = valueRequest(c.req.raw, key);
    return handleWrite(c);
  }
  const reply = await handlePurge(c, key === "" ? { all: true } : { prefixes: [key] });
  return reply.ok ? c.body(null, 204) : reply;
}

interface Target {
  /**
   * The key that the path names. If `isBase`: the beginning of all keys that the path stands for; empty: all keys of
   * the namespace.
   */
  readonly key: string;
  readonly isBase: boolean;
}

function targetOf({ url }: Request): Parsed<Target> {
  const path = url.slice(url.indexOf(UNSTORAGE_PATH) + UNSTORAGE_PATH.length);
  if (path === ":") return parsed({ key: "", isBase: true });
  const isBase = path.endsWith("/:");
  const key = keyOf(isBase ? url.slice(0, -1) : url);
  return key.ok ? parsed({ key: key.value.replaceAll("/", ":"), isBase }) : key;
}

function baseRefused({ method }: Request): Response {
  return problemReply(problem("malformed-key", `${method} needs a key; a path that ends in /: stands for many`));
}

/** The same request for the value under /v1/kv/. */
function valueRequest(request: Request, key: string): Request {
  return new Request(`https://halo.internal/v1/kv/${encodeKey(key)}`, request);
}

async function listKeys(deps: KvDeps, request: Request, prefix: string): Promise<Response> {
  const many = readMany(deps, request.headers);
  const { namespace, options } = many;
  const keys: string[] = [];
  let position: string | undefined;
  do {
    const page = await deps.client.scan({
      ...options,
      namespace,
      prefix,
      position,
      limit: SCAN_LIMIT_MAX,
      withValues: false,
    });
    if (page.status !== "ok") return refusalReply(page);
    for (const { key } of page.items) keys.push(userKey(key).key);
    if (keys.length > LISTED_KEYS_MAX) {
      const detail = `more than ${LISTED_KEYS_MAX} keys begin with "${prefix}"; list a longer base, or use GET /v1/scan`;
      return problemReply(problem("too-many-keys", detail));
    }
    position = page.next;
  } while (position !== undefined);
  // Leaves out keys with a slash. unstorage cannot name them, because it writes every slash as a colon.
  return jsonReply(
    keys.filter((key) => !key.includes("/")),
    {},
  );
}
