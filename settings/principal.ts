// Pure. The sender of a request, and its permissions. Its scopes limit the kinds of operations. Its namespaces and prefixes
// limit the keys. The authenticator recognises the sender, and guarded-client.ts enforces the permissions.

import { DEFAULT_NAMESPACE } from "../common/keys/keyspace.ts";
import { isEvictableNamespace, type Namespaces } from "./namespace-settings.ts";

/**
 * The kinds of permissions that a token can have. `admin` and `observe` cover the whole cluster, so they cannot be limited
 * to namespaces or prefixes. `observe` reads the state and the logs of the cluster, which contain names of keys, but no
 * values. `responses` lets a token with `write` store whole responses, which browsers run as pages.
 */
export const SCOPES = ["read", "write", "purge", "responses", "observe", "admin"] as const;
export type Scope = (typeof SCOPES)[number];

/** The scopes for read-only admin routes. Either one is enough. */
export const OBSERVING = ["observe", "admin"] as const satisfies readonly Scope[];

export const PRINCIPAL_KINDS = ["root", "token", "signed_token", "signed_url"] as const;
type PrincipalKind = (typeof PRINCIPAL_KINDS)[number];

export interface Principal {
  /** Names the principal in log events. Contains no part of a secret. */
  readonly id: string;
  readonly kind: PrincipalKind;
  readonly scopes: ReadonlySet<Scope>;
  /** The homes that the principal may use. Each of its requests must then select one. If absent, all are allowed. */
  readonly homes?: readonly string[] | undefined;
  /** Whether the sender is a user of the application, who may fill only END_USER_SHARE of each limit with kept data. */
  readonly isEndUser: boolean;
  /** Whether the principal may use any key of the namespace. */
  allowsNamespace(namespace: string): boolean;
  /** Whether the key, lock or limit is within the allowed namespaces and prefixes. */
  allows(namespace: string, key: string): boolean;
  /** Whether every key that starts with `prefix` is allowed. An empty prefix stands for the whole namespace. */
  allowsPrefix(namespace: string, prefix: string): boolean;
  /** Whether the locks and rate limits that `allows` covers may be used. */
  readonly allowsLocks: boolean;
}

export interface Permissions {
  readonly id: string;
  readonly kind: PrincipalKind;
  readonly scopes: readonly Scope[];
  /** The namespaces that the token may use. The default namespace is "". Absent: see `principalWith`. */
  readonly namespaces?: readonly string[] | undefined;
  /** The homes that the token may use. Absent: all homes. */
  readonly homes?: readonly string[] | undefined;
  /** The prefixes of keys that the token may use, in each of the namespaces. Absent: all keys. */
  readonly prefixes?: readonly string[] | undefined;
}

/**
 * Builds the principal for a token's permissions. `settings` is HALO_NAMESPACES.
 *
 * A token that names neither namespaces nor prefixes reaches all keys. A token that names only prefixes typically
 * belongs to an end user. It reaches only the default namespace, because the application may keep its own data about
 * that user under the same prefix in another. `"evict": false` on the default namespace closes that one too.
 */
export function principalWith(permissions: Permissions, settings: Namespaces): Principal {
  const { id, kind, scopes, homes, namespaces, prefixes } = permissions;
  const allowsNamespace = (namespace: string) =>
    namespaces?.includes(namespace) ??
    (prefixes === undefined || (namespace === DEFAULT_NAMESPACE && isEvictableNamespace(settings, namespace)));
  const isWithin = (namespace: string, text: string) =>
    allowsNamespace(namespace) && (prefixes === undefined || prefixes.some((prefix) => text.startsWith(prefix)));
  return {
    id,
    kind,
    scopes: new Set(scopes),
    homes,
    isEndUser: kind === "signed_token" || prefixes !== undefined,
    allowsNamespace,
    // The same check serves for keys and for prefixes: if a prefix is allowed, so is every key that starts with it.
    allows: isWithin,
    allowsPrefix: isWithin,
    allowsLocks: true,
  };
}

/** A principal with access to exactly one key. */
export function principalOfKey(id: string, scope: Scope, namespace: string, key: string): Principal {
  const allows = (otherNamespace: string, other: string) => otherNamespace === namespace && other === key;
  return {
    id,
    kind: "signed_url",
    isEndUser: true,
    scopes: new Set([scope]),
    allowsNamespace: (other) => other === namespace,
    allows,
    allowsPrefix: () => false,
    allowsLocks: false,
  };
}

export const ROOT: Principal = {
  id: "root",
  kind: "root",
  isEndUser: false,
  scopes: new Set(SCOPES),
  allowsNamespace: () => true,
  allows: () => true,
  allowsPrefix: () => true,
  allowsLocks: true,
};

/**
 * The scope that a route requires. A list means that any of its scopes is enough. If the body decides which scope is
 * needed, the handler checks that later.
 */
export type RouteScope = Scope | readonly Scope[];

export function hasScope({ scopes }: Principal, wanted: RouteScope): boolean {
  return typeof wanted === "string" ? scopes.has(wanted) : wanted.some((scope) => scopes.has(scope));
}
