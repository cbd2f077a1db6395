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

/** Returns the end of a result, such as " in the namespace shop". It is empty if no namespace was selected. */
export function inScope(scope: KeyScope): string {
  return scope.namespace === undefined ? "" : ` in ${scopeText(scope)}`;
}

export function inNamespace(namespace: string | undefined): string {
  return inScope({ namespace });
}
