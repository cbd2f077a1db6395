// Pure. Reads the tags of requests, in the form that the store keeps and purges: lower case, without duplicates or
// empty tags. The Cache-Tag header is Cloudflare's, which also ignores case and empty members.

import { TAG_CHARS_MAX, TAGS_MAX } from "../keys/limits.ts";
import { type Parsed, parsed, refused } from "./problem.ts";

/** Matches a tag in a request: visible ASCII without commas. Also matches an empty tag. */
export const TAG_MEMBER = /^[\x21-\x2b\x2d-\x7e]*$/;

/** Returns the tags in the given order, or undefined if there are none. */
export function tagsOf(members: readonly string[]): readonly string[] | undefined {
  const tags = new Set(members.map((member) => member.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase())));
  tags.delete("");
  return tags.size === 0 ? undefined : [...tags];
}

export function areTagsValid(tags: readonly string[]): boolean {
  return tags.length <= TAGS_MAX && tags.every((tag) => tag.length <= TAG_CHARS_MAX && TAG_MEMBER.test(tag));
}

/** Parses the header. `header` is null if the request has none. */
export function parseTags(header: string | null): Parsed<readonly string[] | undefined> {
  if (header === null) return parsed(undefined);
  const tags = tagsOf(header.split(",").map((member) => member.trim()));
  if (tags === undefined) return parsed(undefined);
  if (areTagsValid(tags)) return parsed(tags);
  return refused(
    "malformed-tags",
    `Cache-Tag: expected at most ${TAGS_MAX} tags between commas, each of 1 to ${TAG_CHARS_MAX} visible ASCII characters`,
  );
}
