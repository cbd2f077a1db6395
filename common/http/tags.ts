// Pure. Reads the tags of requests, in the form that the store keeps and purges: lower case and NFC, without
// duplicates or empty tags. The Cache-Tag header is Cloudflare's, which also ignores case and empty members.

import { areTagsValid, TAGS_EXPECTED, tagsInHeader } from "../keys/tags.ts";
import { type Parsed, parsed, refused } from "./problem.ts";

/** Returns the tags in the given order, or undefined if there are none. */
export function tagsOf(members: readonly string[]): readonly string[] | undefined {
  const tags = new Set(members.map((member) => member.toLowerCase().normalize()));
  tags.delete("");
  return tags.size === 0 ? undefined : [...tags];
}

/** Parses the header. `header` is null if the request has none. */
export function parseTags(header: string | null): Parsed<readonly string[] | undefined> {
  if (header === null) return parsed(undefined);
  const tags = tagsOf(tagsInHeader(header));
  if (tags === undefined) return parsed(undefined);
  if (areTagsValid(tags)) return parsed(tags);
  return refused("malformed-tags", `Cache-Tag: expected ${TAGS_EXPECTED}`);
}
