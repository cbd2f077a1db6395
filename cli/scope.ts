// Names the keys that a command has acted on. In a backup, an empty variable in `-n "$NAME"` selects the default
// namespace, so a result must show that.

import type { KeyScope } from "./shared/key-scope.ts";
import { printable, printableJson } from "./terminal/escape.ts";

/** Names one namespace, or all if `namespace` is undefined. */
export function namespaceText(namespace: string | undefined): string {
  if (namespace === undefined) return "all namespaces";
  return namespace === "" ? "the default namespace" : `the namespace ${printable(namespace)}`;
}

/** Names a scope, as in `the prefix "acme:" of the namespace shop`. */
export function scopeText({ namespace, prefix }: KeyScope): string {
  return `${prefix === undefined ? "" : `the prefix ${printableJson(prefix)} of `}${namespaceText(namespace)}`;
}

/** Warns of an export without keys. It is no error, because a misspelt namespace looks like an empty one. */
export function emptyExportWarning(scope: KeyScope): string {
  const advice = "if you expected keys, check the cluster, and the spelling of --namespace and --prefix";
  return `warning: found no key in ${scopeText(scope)}, so the export is empty: ${advice}`;
}

/** Returns the end of a result, such as " in the namespace shop". It is empty if no namespace was selected. */
export function inScope(scope: KeyScope): string {
  return scope.namespace === undefined ? "" : ` in ${scopeText(scope)}`;
}

export function inNamespace(namespace: string | undefined): string {
  return inScope({ namespace });
}
