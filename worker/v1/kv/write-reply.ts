// Sends a write, and builds the parts of its reply that do not depend on the command. The write finishes even if the
// client disconnects.

import { problem } from "../../../common/http/problem.ts";
import type { KeyMutation } from "../../../durable/wire/commands.ts";
import type { Bookmark } from "../../http/bookmark.ts";
import {
  orThrow,
  problemReply,
  provenanceHeaders,
  type ReplyHeaders,
  refusalReply,
  unknownReply,
} from "../../router/replies.ts";
import type { EdgeContext } from "../../router/route.ts";
import type { WriteResult } from "../../shards/operations.ts";
import { withIdempotency } from "./idempotency.ts";
import { bookmarkAfter, type KvDeps, readBookmark } from "./kv-context.ts";
import { problemOfOutcome } from "./outcomes.ts";

export type WriteOk = Extract<WriteResult, { status: "ok" }>;
/** Builds the route's reply to a success. Returns undefined if the outcome is a failure. */
export type WriteAnswer = (result: WriteOk, headers: ReplyHeaders) => Response | undefined;

/** Handles a write of one mutation, from the headers to the reply. */
export async function change(c: EdgeContext, mutation: KeyMutation, answer: WriteAnswer): Promise<Response> {
  const { deps, waitUntil } = c.var;
  const bookmark = orThrow(readBookmark(deps, c.req.raw.headers));
  const recognisable = orThrow(await withIdempotency(mutation, c.req.raw.headers));
  const write = deps.client.write(recognisable);
  // The write must finish even if the client disconnects.
  waitUntil(write);
  return writeReply(deps, bookmark, await write, answer);
}

export function writeReply(
  deps: KvDeps,
  bookmark: Bookmark | undefined,
  result: WriteResult,
  answer: WriteAnswer,
): Response {
  if (result.status === "unknown") return unknownReply(result.reason);
  if (result.status !== "ok") return refusalReply(result);
  // The level of the reply is `strong`, because an acknowledged write is on a majority.
  const headers = provenanceHeaders(result.from, "strong");
  headers["Halo-Bookmark"] = bookmarkAfter(deps, bookmark, result.from);
  const done = answer(result, headers);
  if (done !== undefined) return done;
  const found = problemOfOutcome(result.outcome);
  if (found !== undefined) return problemReply(found.problem, { ...headers, ...found.headers });
  return problemReply(problem("internal", `the shard answered with ${result.outcome.kind}`));
}
