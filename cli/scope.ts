// Names the namespaces that a command has acted on. In a backup, an empty variable in `-n "$NAME"` selects the
// default namespace, so a result must show that.

import { printable } from "./terminal/escape.ts";

/** Names one namespace, or all if `namespace` is undefined. */
export function namespaceText(namespace: string | undefined): string {
  if (namespace === undefined) return "all namespaces";
  return namespace === "" ? "the default namespace" : `the namespace ${printable(namespace)}`;
}

/** Returns the end of a result, such as " in the namespace shop". It is empty if no namespace was selected. */
export function inNamespace(namespace: string | undefined): string {
  return namespace === undefined ? "" : ` in ${namespaceText(namespace)}`;
}
