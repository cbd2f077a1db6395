// Pure. Says in words what a purge covers.

import { namespaceText } from "../format.ts";
import { tagsText } from "../tag-text.ts";
import type { Purge } from "./keyspace.ts";

/** Names the scope and the namespace, as the object of a sentence. */
export function purgeScopeText(namespace: string, purge: Purge): string {
  return `${keysText(purge)} in ${namespaceText(namespace)}`;
}

export function purgedText(namespace: string, purge: Purge, hasSeveralHomes: boolean): string {
  const verb = purge.soft ? "Soft-purged" : "Purged";
  return `${verb} ${purgeScopeText(namespace, purge)}${hasSeveralHomes ? ", in all homes" : ""}.`;
}

function keysText({ keys, prefixes, tags }: Purge): string {
  if (keys !== undefined) return `the key ${quoted(keys)}`;
  if (prefixes !== undefined) return `the keys with the prefix ${quoted(prefixes)}`;
  if (tags !== undefined) return `the keys with the tag ${quoted(tags.map((tag) => tagsText([tag])))}`;
  return "all keys";
}

function quoted(names: readonly string[]): string {
  return names.map((name) => `“${name}”`).join(" or ");
}
