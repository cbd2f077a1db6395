// Releases the fill lease of a refused write before its caller hears of the refusal. Otherwise, other callers would
// wait until the lease ends. A 503 keeps the lease: the caller repeats the write and still needs it.

import { createMiddleware } from "hono/factory";
import { isCount } from "../../../durable/wire/commands.ts";
import { BATCH_OPERATIONS_MAX } from "../../../durable/wire/protocol.ts";
import { requestClient } from "../../client-stack/client-stack.ts";
import { checkKey } from "../../http/key.ts";
import { type KeyTarget, targetIn } from "../../http/key-target.ts";
import type { EdgeEnv, WaitUntil } from "../../router/context.ts";
import type { ShardClient } from "../../shards/operations.ts";
import { readTarget } from "./key-request.ts";
import { parseFillToken } from "./kv-fill.ts";

type Writer = Pick<ShardClient, "write">;

/** Releases the lease of a PUT or DELETE that was refused, by the handler or by the token's rate limit. */
export const releaseRefusedFill = createMiddleware<EdgeEnv>(async (c, next) => {
  await next();
  const token = parseFillToken(c.req.raw.headers.get("Halo-Fill-Token"));
  if (!isRefused(c.res.status) || !token.ok || token.value === undefined) return;
  // An unexpected query may be the reason for the refusal, so the target is read in spite of it.
  const target = readTarget(c.req.raw, "with a query");
  if (!target.ok) return;
  // After a 429, releases have their own rate limit. Otherwise made-up fill tokens could reach the shard at any rate.
  const scoped = c.var.caller.token;
  if (c.res.status === 429 && scoped && c.env.limits.take(scoped, c.env.now(), "releases") !== undefined) return;
  await release(requestClient(c.env.unguarded, c.var.access), c.var.waitUntil, target.value, token.value);
});

/** Releases the leases of refused operations of a batch. `given`: JSON with `operations`, which may be invalid. */
export function endingFillsIn(
  client: Writer,
  namespace: string,
  given: unknown,
  waitUntil: WaitUntil,
): Promise<unknown> {
  const operations: unknown = isObject(given) ? given.operations : undefined;
  const fills = Array.isArray(operations) ? operations.slice(0, BATCH_OPERATIONS_MAX).flatMap(fillOf) : [];
  return Promise.all(fills.map(({ key, token }) => release(client, waitUntil, targetIn(namespace, key), token)));
}

/**
 * Returns the operation's lease, or no lease if the key or the token is invalid. No shard can have granted such a
 * lease.
 */
function fillOf(operation: unknown): readonly { readonly key: string; readonly token: number }[] {
  if (!isObject(operation)) return [];
  const { key, fillToken } = operation;
  const isKey = typeof key === "string" && checkKey(key).ok;
  return isKey && isCount(fillToken) && fillToken > 0 ? [{ key, token: fillToken }] : [];
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}

async function release(client: Writer, waitUntil: WaitUntil, target: KeyTarget, token: number): Promise<void> {
  // The result is ignored: the caller gets the refusal, and an unreleased lease ends by itself.
  const released = client.write({ kind: "release_fill", ...target, token, result: "unstored" });
  waitUntil(released);
  await released;
}

export function isRefused(status: number): boolean {
  return (status >= 400 && status < 500) || status === 507;
}
