// The checks for the credentials that a deployment accepts. They cache verified tokens, and are replaced with the settings.

import type { ClusterConfig } from "../../routing/topology/cluster-config.ts";
import type { SigningKey } from "../../settings/access.ts";
import { NO_NAMESPACES } from "../../settings/namespace-settings.ts";
import type { Settings } from "../../settings/read.ts";
import { type Authenticator, createAuthenticator } from "./authenticator.ts";
import type { ScopedToken } from "./scoped-tokens.ts";
import { createSignedTokens, type SignedTokenDeps } from "./signed-tokens.ts";
import { createSignedUrls, type VerifySignedUrl } from "./signed-urls.ts";

export interface AcceptedCredentials {
  readonly settings: Pick<Settings, "HALO_NAMESPACES">;
  /** Signed tokens are valid for the cluster that they name. */
  readonly cluster: Pick<ClusterConfig, "cluster">;
  /** Root tokens. A deployment that also has no scoped tokens and no signing keys refuses every request for data. */
  readonly tokens: readonly string[];
  readonly scopedTokens: readonly ScopedToken[];
  /** The keys that verify signed tokens and URLs. The current key comes first. */
  readonly signingKeys: readonly SigningKey[];
}

interface Verifiers {
  readonly authenticate: Authenticator;
  /** Verifies signed URLs. It is undefined if the deployment has no signing key, and so accepts none. */
  readonly verifySignedUrl: VerifySignedUrl | undefined;
}

interface VerifierDeps extends Pick<SignedTokenDeps, "now" | "pool"> {
  readonly config: AcceptedCredentials;
}

const byServices = new WeakMap<object, Verifiers>();

export function verifiersOf(services: VerifierDeps): Verifiers {
  const verifiers = byServices.get(services) ?? createVerifiers(services);
  byServices.set(services, verifiers);
  return verifiers;
}

function createVerifiers({ config, now, pool }: VerifierDeps) {
  const { tokens, scopedTokens, signingKeys: keys, cluster } = config;
  const namespaces = config.settings.HALO_NAMESPACES ?? NO_NAMESPACES;
  const signedTokens =
    keys.length === 0 ? undefined : createSignedTokens({ keys, cluster: cluster.cluster, namespaces, now, pool });
  return {
    authenticate: createAuthenticator(tokens, { scopedTokens, signedTokens, now }),
    verifySignedUrl: keys.length === 0 ? undefined : createSignedUrls({ keys, now }),
  };
}
