// Pure. The one spelling in which the console shows and reads tags, so that a user can type what is shown.

import { exactTagsOf } from "../../common/http/tags.ts";
import { TAG_ENCODING_EXPECTED, tagsHeader, tagsInHeader } from "../../common/keys/tags.ts";

/** Joins tags with commas. A tag that would be parsed differently, such as one with a comma, is encoded as in a header. */
export function tagsText(tags: readonly string[] = []): string {
  return tags.map((tag) => (tagsInHeader(tag)?.[0] === tag ? tag : tagsHeader([tag]))).join(", ");
}

/** The inverse of `tagsText`. Throws if an encoded tag is malformed. */
export function typedTags(text: string): string[] {
  const tags = tagsInHeader(text);
  if (tags === undefined) throw new Error(`A tag is not valid: expected ${TAG_ENCODING_EXPECTED}.`);
  return tags;
}

/** Returns the distinct tags of a purge, or undefined if there are none. They keep their case, which exact tags require. */
export function tagsToPurge(text: string): readonly string[] | undefined {
  return exactTagsOf(typedTags(text));
}
