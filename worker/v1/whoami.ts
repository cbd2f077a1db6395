// GET /v1/whoami: the request's principal and its scopes. An interface uses it to offer only what the token allows.
// Every token may ask, and no replica is called.

import type * as z from "zod/mini";
import { SCOPES } from "../../settings/principal.ts";
import { jsonReply } from "../router/replies.ts";
import { route } from "../router/route.ts";
import { whoAmISchema } from "./schemas/schemas.ts";

export const whoAmIRoutes = [
  route({
    method: "GET",
    path: "/v1/whoami",
    id: "whoAmI",
    summary: "Returns the identity and the scopes of the caller's token.",
    scope: SCOPES,
    responses: {
      200: { description: "The token is valid. The body contains its ID, kind and scopes.", body: whoAmISchema },
    },
    handler(c) {
      const { deps } = c.var;
      const { principal, cluster } = deps;
      const { id, kind } = principal;
      const scopes = SCOPES.filter((scope) => principal.scopes.has(scope));
      return jsonReply({ id, kind, scopes, cluster } satisfies z.infer<typeof whoAmISchema>, {});
    },
  }),
];
