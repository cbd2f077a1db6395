// Pure. Gives a write the default lifetime of its namespace.
//
// Invariant: the edge's rules alone decide a write's lifetime, even if they give it none. The edge is deployed together
// with the code that writes, while a shard may keep the previous rules for minutes.

import type { Lifetime } from "../../common/keys/lifetime.ts";
import { type Namespaces, ruleOf, valueNamespaceOf, withDefaultLifetime } from "../../settings/namespace-settings.ts";
import type { KeyMutation, TransactionOperation } from "../store/command.ts";
import { isOperation } from "../store/commands/registry.ts";
import { operationGrowths } from "../store/commands/transaction.ts";

/** Returns the write with the default lifetime in each of its operations that needs one. */
export function withLifetimes<T extends KeyMutation | TransactionOperation>(written: T, namespaces: Namespaces): T {
  if (namespaces.size === 0) return written;
  if (written.kind === "transaction") {
    const decided = (operation: TransactionOperation) => withLifetimes(operation, namespaces);
    return { ...written, onSuccess: written.onSuccess.map(decided), onFailure: written.onFailure.map(decided) };
  }
  const namespace = valueNamespaceOf(written.key);
  const settings = namespace === undefined ? undefined : ruleOf(namespaces, namespace);
  if (settings?.ttlMs === undefined || !isOperation(written)) return written;
  // Only operations that add bytes can create an entry, which then needs the default lifetime. Other operations keep
  // the entry's lifetime, or set the one that the client gave.
  const mayCreate = operationGrowths(written).length > 0;
  return mayCreate ? withDefaultLifetime(written as T & Lifetime, settings) : written;
}
