// The edge of a deployment with invalid settings. Settings can name regions, namespaces and hosts, so only a request
// with the root token, or one through a binding, learns which one is invalid. The log names it as well.

import { problem } from "../../common/http/problem.ts";
import { isSecretsStoreBinding, readSetting, textOf, type Variables } from "../../settings/read.ts";
import { createAuthenticator } from "../auth/authenticator.ts";
import { isFromBinding } from "../auth/binding-callers.ts";
import { problemReply } from "./replies.ts";

const HIDDEN_PROBLEM =
  "a setting of this deployment is not valid, so it refuses all requests; its log names the setting, and so do " +
  "`npx halo-cache doctor` and a request with the root token";

/** Creates the edge. `problems`: what `readSettings` found wrong. */
export function createClosedEdge(
  variables: Variables,
  problems: readonly string[],
): (request: Request) => Promise<Response> {
  const token = textOf(variables.HALO_TOKEN);
  const authenticate = createAuthenticator(token === "" ? [] : [token]);
  const own = readSetting("HALO_TOKEN", variables.HALO_TOKEN);
  // If HALO_TOKEN itself is invalid, it may be short enough to guess. Its holder then learns only what is wrong with
  // the token.
  const said = own.ok ? problems.join("; ") : own.problem;
  // If HALO_TOKEN is a Secrets Store binding, Halo cannot read it, and no caller can authenticate. So every caller is
  // told the problem, which quotes no value.
  const isUnreadable = isSecretsStoreBinding(variables.HALO_TOKEN);
  return async (request) => {
    const isTold =
      isUnreadable || isFromBinding(request) || (await authenticate(request.headers.get("Authorization"))).ok;
    return problemReply(problem("misconfigured", isTold ? said : HIDDEN_PROBLEM));
  };
}
