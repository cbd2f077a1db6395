// /v1/unstorage/: the protocol of unstorage's `http` driver. The path `a/b` stands for the key `a:b`, and the path
// `a/:` for all keys that begin with `a:`. Values are read and written as under /v1/kv/.

import { TTL_SECONDS_MAX } from "../../common/http/cache-control.ts";
import { type Parsed, parsed, problem } from "../../common/http/problem.ts";
import { userKey } from "../../common/keys/keyspace.ts";
import type { RowPosition } from "../../durable/wire/commands.ts";
import type { AccessDeps } from "../audit/audit.ts";
import { KEY_PATH, keyOf } from "../http/key.ts";
import { ORIGIN } from "../router/plain-request.ts";
import { jsonReply, problemReply, refusalReply } from "../router/replies.ts";
import type { Route } from "../router/route.ts";
import { replyAfterBody } from "../router/unread-body.ts";
import { KEY_ROUTE } from "./kv/key-route.ts";
import { handleRead } from "./kv/kv.ts";
import type { KvDeps, RequestNote, WaitUntil } from "./kv/kv-context.ts";
import { handleWrite } from "./kv/kv-write.ts";
import { readMany } from "./many.ts";
import { handlePurge } from "./purge.ts";
import { SCAN_LIMIT_MAX } from "./schemas/schemas.ts";

const UNSTORAGE_PATH = "/v1/unstorage/";
/** The most keys in one list. There are no pages, because the driver expects all keys in one reply. */
export const LISTED_KEYS_MAX = 10_000;

const RAW = "application/octet-stream";
const TEXT = "text/plain; charset=utf-8";

/** Handles GET and HEAD. */
async function handleItemRead(
  deps: KvDeps,
  request: Request,
  waitUntil: WaitUntil,
  note: RequestNote,
): Promise<Response> {
  const target = targetOf(request);
  if (!target.ok) return problemReply(target.problem);
  const { key, isBase } = target.value;
  if (isBase) return request.method === "GET" ? listKeys(deps, request, key) : baseRefused(request);
  const reply = await handleRead(deps, valueRequest(request, key), waitUntil, note);
  if (!reply.ok) return reply;
  const headers = new Headers(reply.headers);
  const maxAge = /max-age=(\d+)/.exec(headers.get("Cache-Control") ?? "")?.[1];
  if (maxAge !== undefined) headers.set("X-TTL", `${Math.max(0, Number(maxAge) - Number(headers.get("Age")))}`);
  // Browsers must not cache the value, because the driver cannot tell them to skip their cache.
  headers.set("Cache-Control", "no-store");
  // The driver chooses between text, JSON and a blob by this header.
  headers.set("Content-Type", request.headers.get("Accept") === RAW ? RAW : TEXT);
  return new Response(reply.body, { status: reply.status, headers });
}

async function handleItemWrite(deps: KvDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = targetOf(request);
  if (!target.ok) return problemReply(target.problem);
  if (target.value.isBase) return baseRefused(request);
  const ttl = request.headers.get("X-TTL");
  // The driver sends any JavaScript number. Rounding up keeps the value from expiring early.
  const seconds = ttl === null ? Number.POSITIVE_INFINITY : Math.ceil(Number(ttl));
  if (!(seconds > 0)) return problemReply(problem("malformed-ttl", "X-TTL: expected a positive number of seconds"));
  const write = valueRequest(request, target.value.key);
  if (seconds <= TTL_SECONDS_MAX) write.headers.set("Cache-Control", `max-age=${seconds}`);
  // The driver calls every text JSON, so the type is corrected here.
  if (request.headers.get("Content-Type") === "application/json") write.headers.set("Content-Type", TEXT);
  return replyAfterBody(deps.timers, write, handleWrite(deps, write, waitUntil));
}

async function handleItemDelete(deps: KvDeps & AccessDeps, request: Request, waitUntil: WaitUntil): Promise<Response> {
  const target = targetOf(request);
  if (!target.ok) return problemReply(target.problem);
  const { key, isBase } = target.value;
  if (!isBase) return handleWrite(deps, valueRequest(request, key), waitUntil);
  const namespace = request.headers.get("Halo-Namespace");
  const purge = new Request(`${ORIGIN}/v1/purge`, {
    method: "POST",
    headers: namespace === null ? {} : { "Halo-Namespace": namespace },
    body: JSON.stringify(key === "" ? { all: true } : { prefixes: [key] }),
  });
  const reply = await handlePurge(deps, purge, waitUntil);
  return reply.ok ? new Response(null, { status: 204 }) : reply;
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
  const key = keyOf(isBase ? url.slice(0, -1) : url, UNSTORAGE_PATH);
  return key.ok ? parsed({ key: key.value.replaceAll("/", ":"), isBase }) : key;
}

function baseRefused({ method }: Request): Response {
  return problemReply(problem("malformed-key", `${method} needs a key; a path that ends in /: stands for many`));
}

/** The same request for the value under /v1/kv/. */
function valueRequest(request: Request, key: string): Request {
  return new Request(`${ORIGIN}${KEY_PATH}${encodeURIComponent(key)}`, request);
}

async function listKeys(deps: KvDeps, request: Request, prefix: string): Promise<Response> {
  const many = readMany(deps, request.headers);
  if (!many.ok) return problemReply(many.problem);
  const { namespace, wanted } = many.value;
  const keys: string[] = [];
  let start: RowPosition | undefined;
  do {
    const page = await deps.client.scan({
      ...wanted,
      namespace,
      prefix,
      start,
      limit: SCAN_LIMIT_MAX,
      withValues: false,
    });
    if (page.status !== "ok") return refusalReply(page);
    for (const { key } of page.items) keys.push(userKey(key).key);
    if (keys.length > LISTED_KEYS_MAX) {
      const detail = `more than ${LISTED_KEYS_MAX} keys begin with "${prefix}"; list a longer base, or use GET /v1/scan`;
      return problemReply(problem("too-many-keys", detail));
    }
    start = page.next;
  } while (start !== undefined);
  // Leaves out keys with a slash. unstorage cannot name them, because it writes every slash as a colon.
  return jsonReply(
    keys.filter((key) => !key.includes("/")),
    {},
  );
}

const { GET, HEAD, PUT, DELETE } = KEY_ROUTE.methods;

export const UNSTORAGE_ROUTE: Route = {
  path: UNSTORAGE_PATH,
  parameter: "key",
  methods: {
    GET: {
      ...GET,
      handle: handleItemRead,
      id: "getItem",
      summary: "For unstorage's driver `http`: reads a value, or lists the keys below a path that ends in `/:`",
      replies: {
        ...GET.replies,
        200: {
          ...GET.replies[200],
          description: "The value, or the keys",
          headers: [...GET.replies[200].headers, "X-TTL"],
        },
      },
      problems: [...GET.problems, "too-many-keys"],
    },
    HEAD: { ...HEAD, handle: handleItemRead, id: "headItem" },
    PUT: {
      ...PUT,
      handle: handleItemWrite,
      id: "setItem",
      headers: [...PUT.headers, "X-TTL"],
    },
    DELETE: {
      ...DELETE,
      handle: handleItemDelete,
      id: "removeItem",
      summary: "Removes a value, or all keys below a path that ends in `/:`",
      scope: ["write", "purge"],
      auditAction: ({ url }) => (url.endsWith("/:") ? "purge" : undefined),
      problems: [...DELETE.problems, "purge-incomplete"],
    },
  },
};
