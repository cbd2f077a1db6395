// Answers pages of other origins: preflights, and the headers by which the browser shows a reply to the page.

import type { CorsOrigins } from "../../settings/access.ts";
import { corsHeaders, isPreflight, preflightReply } from "../auth/cors.ts";
import type { Route } from "./route.ts";

export function answerOrigin(
  origins: CorsOrigins,
  { methods }: Route,
  request: Request,
  serve: () => Response | Promise<Response>,
): Response | Promise<Response> {
  const origin = request.headers.get("Origin");
  if (origin === null) return serve();
  if (isPreflight(request)) return preflightReply(origins, origin, Object.keys(methods));
  return withCorsHeaders(serve(), corsHeaders(origins, origin));
}

/**
 * Adds the headers that let the page of an allowed origin read the reply. By then the request has been carried out,
 * whatever its origin. That is safe, because every request needs a token.
 */
async function withCorsHeaders(
  serving: Response | Promise<Response>,
  added: Record<string, string> | undefined,
): Promise<Response> {
  const reply = await serving;
  const headers = new Headers(reply.headers);
  if (added === undefined) headers.append("Vary", "Origin");
  else for (const [name, value] of Object.entries(added)) headers.append(name, value);
  return new Response(reply.body, { status: reply.status, headers });
}
