// /v1/locks/{name}: a lock is an entry that exists while the lock is held. Its version is the fencing token. Versions
// of a shard only grow, so each holder has a higher token than all earlier ones, independent of clocks.

import * as z from "zod/mini";
import { type Parsed, parsed, problem, refused } from "../../common/http/problem.ts";
import type { Conditions } from "../../common/keys/conditions.ts";
import type { Failure } from "../../durable/wire/commands.ts";
import { jsonReply, orThrow, problemReply, type ReplyHeaders, refusalReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { NAMESPACE, SERVED_BY_HEADERS, WRITE } from "../router/route-headers.ts";
import { SHARD_PROBLEMS, WRITE_PROBLEMS } from "../router/route-problems.ts";
import { readSystemTarget } from "./kv/key-request.ts";
import { change, failureReply } from "./kv/write-reply.ts";
import { count, named, time, version } from "./schemas/schema-parts.ts";

/** The longest lease of a lock: one day. The holder can renew it. */
export const LOCK_TTL_MS_MAX = 24 * 60 * 60 * 1_000;
const lockSchema = named("LockRequest", () => z.strictObject({ ttlMs: count(1, LOCK_TTL_MS_MAX) }));
const lockRenewalSchema = named("LockRenewal", () =>
  z.strictObject({ token: count(1, Number.MAX_SAFE_INTEGER), ttlMs: count(1, LOCK_TTL_MS_MAX) }),
);
const lockReplySchema = named("LockReply", () => z.strictObject({ token: version, expiresAt: time }));

/**
 * The seconds after which a caller may try again. Most holders release a lock before its time is over, so this is
 * short.
 */
const HELD_RETRY_AFTER_SECONDS = "1";
const TOKEN = /^[1-9][0-9]{0,15}$/;
const NOTHING = new Uint8Array(0);

export const lockRoutes = [
  route({
    method: "POST",
    path: "/v1/locks/{name}",
    id: "acquireLock",
    summary: "Acquires a lock. Each holder gets a higher fencing token than the previous one.",
    scope: "write",
    headers: WRITE,
    body: { schema: lockSchema },
    responses: { 201: { description: "The lock was acquired.", body: lockReplySchema, headers: SERVED_BY_HEADERS } },
    problems: [...WRITE_PROBLEMS, "lock-held"],
    handler(c) {
      const target = readSystemTarget(c.req.raw, "lock");
      const body = c.req.valid("json");
      const mutation = {
        kind: "put",
        ...target,
        value: NOTHING,
        contentType: "",
        ttlMs: body.ttlMs,
        ifNoneMatch: "any",
      } as const;
      return change(
        c,
        mutation,
        ({ outcome }, headers) => jsonReply({ token: outcome.version, expiresAt: outcome.expiresMs }, headers, 201),
        heldReply,
      );
    },
  }),
  route({
    method: "PUT",
    path: "/v1/locks/{name}",
    id: "renewLock",
    summary: "Extends the lease of a held lock.",
    scope: "write",
    headers: WRITE,
    body: { schema: lockRenewalSchema },
    responses: {
      200: { description: "The lock lease was extended.", body: lockReplySchema, headers: SERVED_BY_HEADERS },
    },
    problems: [...WRITE_PROBLEMS, "lock-lost"],
    handler(c) {
      const target = readSystemTarget(c.req.raw, "lock");
      const { token, ttlMs } = c.req.valid("json");
      const mutation = { kind: "touch", ...target, ...holding(token), ttlMs } as const;
      return change(
        c,
        mutation,
        ({ outcome }, headers) => jsonReply({ token, expiresAt: outcome.expiresMs }, headers),
        lostReply,
      );
    },
  }),
  route({
    method: "DELETE",
    path: "/v1/locks/{name}",
    id: "releaseLock",
    summary: "Releases a lock.",
    scope: "write",
    headers: [...WRITE, "Halo-Lock-Token"],
    responses: { 204: { description: "The lock was released.", headers: SERVED_BY_HEADERS } },
    problems: [...WRITE_PROBLEMS, "malformed-condition", "lock-lost"],
    handler(c) {
      const target = readSystemTarget(c.req.raw, "lock");
      const token = orThrow(parseToken(c.req.raw.headers.get("Halo-Lock-Token")));
      const mutation = { kind: "delete", ...target, ...holding(token) } as const;
      return change(c, mutation, (_result, headers) => new Response(null, { status: 204, headers }), lostReply);
    },
  }),
  route({
    method: "GET",
    path: "/v1/locks/{name}",
    id: "readLock",
    summary: "Returns the fencing token and the expiry of a held lock.",
    scope: "read",
    headers: NAMESPACE,
    responses: { 200: { description: "The lock is held.", body: lockReplySchema } },
    problems: [...SHARD_PROBLEMS, "not-found"],
    async handler(c) {
      const { deps } = c.var;
      const target = readSystemTarget(c.req.raw, "lock");
      const { items } = await deps.client.batch([{ kind: "get", ...target }], { level: "strong" });
      const [item] = items;
      if (item !== undefined && item.kind === undefined) return refusalReply(item);
      if (item?.kind !== "entry") throw new Error("halo: a get has an entry");
      if (item.entry === undefined) return problemReply(problem("not-found", "the lock is free"));
      return jsonReply({ token: item.entry.version, expiresAt: item.entry.expiresMs }, {});
    },
  }),
];

const LOST = problem("lock-lost", "the lock is not held under this token any more; nothing was changed");

function lostReply(failure: Failure, headers: ReplyHeaders): Response {
  return failure.kind === "precondition_failed" ? problemReply(LOST, headers) : failureReply(failure, headers);
}

function heldReply(failure: Failure, headers: ReplyHeaders): Response {
  if (failure.kind !== "precondition_failed") return failureReply(failure, headers);
  const held = problem("lock-held", "the lock is held, and its lease has not expired");
  return problemReply(held, { ...headers, "Retry-After": HELD_RETRY_AFTER_SECONDS });
}

function holding(token: number): Conditions {
  return { ifMatch: [token] };
}

function parseToken(header: string | null): Parsed<number> {
  if (header !== null && TOKEN.test(header) && Number.isSafeInteger(Number(header))) return parsed(Number(header));
  return refused("malformed-condition", "Halo-Lock-Token: expected the token that came with the lock");
}
