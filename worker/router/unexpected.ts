// Unexpected errors at the edge: they are logged with their route and shard, and answered with their id.

import type { Context } from "hono";
import { problem } from "../../common/http/problem.ts";
import { DEFAULT_NAMESPACE } from "../../common/keys/keyspace.ts";
import { errorReference } from "../../common/telemetry/error-details.ts";
import { keyOf } from "../http/key.ts";
import { targetIn } from "../http/key-target.ts";
import type { EdgeEnv } from "./context.ts";
import { problemReply } from "./replies.ts";

/** Logs an error of this request, and returns its id. */
export function recordError(c: Context<EdgeEnv>, error: unknown): string {
  return c.env.onInternalError(error, { operation: c.get("operation") ?? "request", shard: shardOf(c) });
}

/**
 * Returns the shard that owns the key in the request's path. Never throws, because the error that is being logged may
 * have come from the same lookup.
 */
function shardOf({ env, req }: Context<EdgeEnv>): number | undefined {
  try {
    const key = keyOf(req.url);
    if (!key.ok) return undefined;
    const { slot } = targetIn(req.header("Halo-Namespace") ?? DEFAULT_NAMESPACE, key.value);
    return env.topology.view.ownerOf(slot).shard;
  } catch {
    return undefined;
  }
}

export function internalErrorReply(id: string): Response {
  return problemReply(
    problem("internal", `unexpected error ${errorReference(id)}; the request may have been carried out`),
  );
}
