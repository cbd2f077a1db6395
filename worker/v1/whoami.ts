// GET /v1/whoami: the request's principal and its scopes. An interface uses it to offer only what the token allows.
// Every token may ask, and no replica is called.

import type { z } from "zod";
import { SCOPES } from "../../settings/principal.ts";
import type { AccessDeps } from "../audit/audit.ts";
import { jsonReply, problemReply } from "../router/replies.ts";
import { readQuery } from "./schemas/request-body.ts";
import { noQuerySchema } from "./schemas/schema-parts.ts";
import type { whoAmISchema } from "./schemas/schemas.ts";

export const WHOAMI_PATH = "/v1/whoami";

export interface WhoAmIDeps extends Pick<AccessDeps, "principal"> {
  readonly cluster: string;
}

export function handleWhoAmI({ principal, cluster }: WhoAmIDeps, request: Request): Response {
  const query = readQuery(request.url, noQuerySchema);
  if (!query.ok) return problemReply(query.problem);
  const { id, kind } = principal;
  const scopes = SCOPES.filter((scope) => principal.scopes.has(scope));
  return jsonReply({ id, kind, scopes, cluster } satisfies z.infer<typeof whoAmISchema>, {});
}
