// One request on its way through the cache, and the two ways in which it reaches the origin.

import type { FetchOptions } from "../client/response-options.ts";
import type { Selector } from "./entry.ts";
import { initOf } from "./reply.ts";
import type { Directives } from "./rules/directives.ts";
import { type Fields, type Head, hopByHop, without } from "./rules/fields.ts";
import { hasCredentials, isWebSocket } from "./rules/forwarding.ts";
import { judge, type Storable } from "./rules/storing.ts";
import type { Store } from "./store.ts";

export interface Exchange extends Selector {
  readonly store: Store;
  readonly method: string;
  /** The directives of the request. */
  readonly wishes: Directives;
  readonly policy: Omit<FetchOptions, "fetch">;
  /** Whether the caller takes a redirect as its answer. */
  readonly takesRedirects: boolean;
  readonly signal?: AbortSignal | undefined;
  /**
   * Sends the request to the origin with these fields. Rejects if there is no response. `isShared`: the response may be
   * stored, so nothing else of the caller's request may reach the origin.
   */
  send(fields: Fields, isShared: boolean): Promise<Response>;
}

/** Passes by the runtime's own cache, which no purge reaches. Workers before 2024-11-11 refuse the option. */
export function fetchUncached(request: Request): Promise<Response> {
  return fetch(request, "cache" in Request.prototype ? { cache: "no-store" } : {});
}

/** Sends the request as the caller has made it. Its response must not be stored. */
export function sendUnshared({ fields, send }: Exchange): Promise<Response> {
  // The runtime writes the host and the framing itself.
  const sent = without(fields, [...hopByHop(fields.get("connection")), "host", "content-length", "expect"]);
  if (isWebSocket(fields)) sent.set("upgrade", "websocket");
  return send(sent, false);
}

const OWN_FIELDS = [
  // One stored body serves all callers and their ranges.
  ["accept-encoding", "identity"],
  // Another cache on the way may still have what was purged here.
  ["cache-control", "max-age=0"],
  ["user-agent", "halo-cache"],
] as const;

/** Sends the request that all callers of this variant have in common. */
export async function sendShared({ shared, send }: Exchange, conditions: Fields = new Map()): Promise<Response> {
  const response = await send(new Map([...OWN_FIELDS, ...shared, ...conditions]), true);
  // Some origins compress unasked. Every runtime's `fetch` decodes these two codings, and leaves their headers.
  const isDecoded = response.url !== "" && /^(?:gzip|br)$/.test(response.headers.get("content-encoding") ?? "");
  if (!isDecoded || response.redirected) return response;
  const decoded = new Response(response.body, initOf(response));
  for (const name of ["content-encoding", "content-length"]) decoded.headers.delete(name);
  const tag = decoded.headers.get("etag");
  if (tag?.startsWith('"')) decoded.headers.set("etag", `W/${tag}`);
  return decoded;
}

/** Returns what to store of a response that has just arrived, or the reason against it. */
export function verdictOn(exchange: Exchange, response: Response, head: Head, requestMs: number): Storable | string {
  const { policy, shared } = exchange;
  // The response is that of another URL, and the lifetime of the redirect is unknown.
  if (response.redirected) return "redirected";
  const tags = typeof policy.tags === "function" ? policy.tags(response) : (policy.tags ?? []);
  const responseMs = Date.now();
  return judge(head, { policy, tags, hasCredentials: hasCredentials(shared, policy), requestMs, responseMs });
}

/**
 * Lets a change of the store finish after the reply. Without `waitUntil`, returns a promise that the reply must wait for.
 * A failure of the change does not concern the caller.
 */
export function inBackground({ policy }: Exchange, work: Promise<unknown>): Promise<void> | undefined {
  const ended = work.then(ignore, ignore);
  if (policy.waitUntil === undefined) return ended;
  policy.waitUntil(ended);
  return undefined;
}

export function ignore(): undefined {
  return undefined;
}
