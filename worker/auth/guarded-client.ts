// Pure. Enforces a token's permissions for keys. Handlers get this client in place of the shard client. So every request
// to a shard is checked here, by the stored key, and no handler can forget the check. Root tokens get the shard client
// itself, at no extra cost.
//
// Each operation of a batch is checked by itself, and a transaction as a whole. A write that returns the previous
// value also needs permission to read it.

import { RESPONSE_PREFIX } from "../../common/http/response-keys.ts";
import { merged } from "../../common/keys/batch-order.ts";
import { parseKey } from "../../common/keys/keyspace.ts";
import type { KeyMutation, PurgeScope, TransactionOperation } from "../../durable/wire/commands.ts";
import { commandOf, needsKeptRecord } from "../../durable/wire/commands.ts";
import type { Principal, Scope } from "../../settings/principal.ts";
import type { BatchAnswer, BatchOperation, Forbidden, ShardCallOptions, ShardClient } from "../shards/operations.ts";

const OUTSIDE: Forbidden = { status: "forbidden", reason: "the token has no permission for this key" };
const OUTSIDE_PREFIX: Forbidden = {
  status: "forbidden",
  reason: "the token has no permission for all keys with this prefix or tag",
};
const UNNAMED_NAMESPACE: Forbidden = {
  status: "forbidden",
  reason:
    'the token does not reach this namespace: name it with --for-namespace, or in the claim ns of a signed token ("" is the default namespace)',
};

function lacks(scope: Scope): Forbidden {
  return { status: "forbidden", reason: `the token lacks the scope ${scope}` };
}

type Permissions = Pick<
  Principal,
  "id" | "scopes" | "isEndUser" | "allowsNamespace" | "allows" | "allowsPrefix" | "allowsLocks"
>;

/**
 * Returns a client that checks each request. `changing`: the scope that is needed to change a key. It is `purge` for
 * purges of single keys, which are sent as deletes.
 */
export function guardedClient(
  client: ShardClient,
  principal: Permissions,
  changing: "write" | "purge" = "write",
): ShardClient {
  const onKey = (scope: Scope, stored: string) => keyRefusal(principal, scope, stored);
  const onPrefix = (namespace: string, prefix: string) =>
    scopeRefusal(principal, "read") ?? prefixRefusal(principal, namespace, prefix);
  // The owner names the token whose share of the shards' tables the request uses. Administrators send no owner, because
  // they have a reserved share.
  const owner = principal.scopes.has("admin") ? undefined : principal.id;
  const owned = <T extends object>(asked: T): T => (owner === undefined ? asked : { ...asked, owner });
  const ofCaller = <M extends KeyMutation>(mutation: M): M =>
    owned(principal.isEndUser && mayAddBytes(mutation) ? { ...mutation, isEndUser: true } : mutation);
  const onOperation = (operation: BatchOperation | KeyMutation) => operationRefusal(onKey, changing, operation);
  return {
    breakers: () => client.breakers(),
    read: async (read) => onKey("read", read.key) ?? client.read(read),
    write: async (mutation, options) => onOperation(mutation) ?? client.write(ofCaller(mutation), options),
    batch(operations, options) {
      const withOwner = operations.map((operation) => (operation.kind === "get" ? operation : ofCaller(operation)));
      return guardedBatch(client, withOwner, options, onOperation);
    },
    // While one caller loads a value, all other readers wait until that caller writes it. So the caller must be allowed
    // to write.
    fill: async (fillRequest) =>
      onKey("read", fillRequest.key) ?? onKey(changing, fillRequest.key) ?? client.fill(owned(fillRequest)),
    scan: async (query) => onPrefix(query.namespace, query.prefix) ?? client.scan(query),
    count: async (query) => onPrefix(query.namespace, query.prefix) ?? client.count(query),
    part: async (slot, key, upload, part) => onKey("read", key) ?? client.part(slot, key, upload, part),
    // The call names no key, so it needs no permission for keys.
    leader: (shard) => client.leader(shard),
    raiseVersions: () => Promise.reject(new Error("halo: only an import raises versions, with the unguarded client")),
    purge: async (scopes, isSoft, options) => {
      // The route has already checked the whole purge. A refusal here, shard by shard, would leave the purge half done.
      if (purgeRefusal(principal, scopes) !== undefined)
        throw new Error("halo: a purge is authorized before it is sent");
      return client.purge(scopes, isSoft, { ...options, owner });
    },
    // A lift changes no value, and only the purge that has raised the barrier knows its id.
    liftBarrier: (lift) => client.liftBarrier(lift),
  };
}

function mayAddBytes(mutation: KeyMutation): boolean {
  return commandOf(mutation).growthsOf(mutation).length > 0 || needsKeptRecord(mutation);
}

/**
 * Returns the refusal of a purge, or undefined if it is allowed. Any key can have a tag, so purging by tag needs the
 * whole namespace.
 */
export function purgeRefusal(principal: Permissions, scopes: readonly PurgeScope[]): Forbidden | undefined {
  const outside = scopes
    .map((scope) => prefixRefusal(principal, scope.namespace, scope.kind === "prefix" ? scope.prefix : ""))
    .find((refusal) => refusal !== undefined);
  // Purging locks and rate limits needs the admin scope. A purged lock may have two holders for a while, and a purged
  // limit grants its whole budget again.
  const notAdmin = scopes.some(({ kind }) => kind === "locks") ? scopeRefusal(principal, "admin") : undefined;
  return scopeRefusal(principal, "purge") ?? notAdmin ?? outside;
}

function prefixRefusal(principal: Permissions, namespace: string, prefix: string): Forbidden | undefined {
  if (principal.allowsPrefix(namespace, prefix)) return undefined;
  return principal.allowsNamespace(namespace) ? OUTSIDE_PREFIX : UNNAMED_NAMESPACE;
}

export function keyRefusal(principal: Permissions, scope: Scope, stored: string): Forbidden | undefined {
  const name = parseKey(stored);
  const lacking = scopeRefusal(principal, scope);
  if (lacking !== undefined || name === undefined) return lacking ?? OUTSIDE;
  if (!principal.allows(name.namespace, name.key))
    return principal.allowsNamespace(name.namespace) ? OUTSIDE : UNNAMED_NAMESPACE;
  if (name.kind !== "value" && !principal.allowsLocks) return OUTSIDE;
  return scope === "write" && name.key.startsWith(RESPONSE_PREFIX) ? scopeRefusal(principal, "responses") : undefined;
}

function scopeRefusal({ scopes }: Permissions, scope: Scope): Forbidden | undefined {
  return scopes.has(scope) ? undefined : lacks(scope);
}

type Check = (scope: Scope, stored: string) => Forbidden | undefined;

function operationRefusal(
  check: Check,
  changing: "write" | "purge",
  operation: BatchOperation | KeyMutation | TransactionOperation,
): Forbidden | undefined {
  if (operation.kind === "get") return check("read", operation.key);
  if (operation.kind === "transaction") {
    return [
      ...operation.compare.map((comparison) => check("read", comparison.key)),
      ...[...operation.onSuccess, ...operation.onFailure].map((one) => operationRefusal(check, changing, one)),
    ].find((refusal) => refusal !== undefined);
  }
  const command = commandOf(operation);
  const refusal = check(command.needsOnlyRead?.(operation) === true ? "read" : changing, operation.key);
  return refusal ?? (command.returnsValues(operation) ? check("read", operation.key) : undefined);
}

/** Sends only the allowed operations of a batch. In the result, each of the others has its refusal. */
async function guardedBatch(
  client: Pick<ShardClient, "batch">,
  operations: readonly BatchOperation[],
  options: ShardCallOptions,
  check: (operation: BatchOperation) => Forbidden | undefined,
): Promise<BatchAnswer> {
  const refusals = operations.map(check);
  const allowed = operations.filter((_, at) => refusals[at] === undefined);
  if (allowed.length === 0) return { items: merged(refusals, []), from: [], level: undefined, clockMs: 0 };
  const answer = await client.batch(allowed, options);
  return { ...answer, items: merged(refusals, answer.items) };
}
