// Pure. Converts an entry's metadata, a text of the writer's choice, to a header value and back. Headers are ASCII (RFC
// 9110 section 5.5), so most texts are unchanged, and others become display strings (RFC 9651 section 3.3.8):
//
//   Halo-Metadata: imported by Ada
//   Halo-Metadata: %"imported by Zo%c3%ab"

/**
 * Pattern of a text that can be a header value unchanged. Such a text has no white space at the ends, because
 * recipients remove that.
 */
const PLAIN = /^(?!%")[\x21-\x7e](?:[\t\x20-\x7e]*[\x21-\x7e])?$/;
const DISPLAY_STRING = /^%"((?:[\x20\x21\x23\x24\x26-\x7e]|%[0-9a-f]{2})*)"$/;

/** Converts metadata to a header value. `text` must be well-formed Unicode. */
export function metadataField(text: string): string {
  if (PLAIN.test(text)) return text;
  return `%"${text.replaceAll(/[^\x20-\x7e]+|[%"]/gu, (run) => encodeURIComponent(run).toLowerCase())}"`;
}

/**
 * Reads metadata from a header value. Returns undefined unless the value is plain text or a display string of valid
 * UTF-8.
 */
export function metadataOf(field: string): string | undefined {
  return PLAIN.test(field) ? field : displayStringText(field);
}

/** Decodes a display string. Returns undefined if its syntax or its UTF-8 is invalid. */
export function displayStringText(field: string): string | undefined {
  const encoded = DISPLAY_STRING.exec(field)?.[1];
  try {
    return encoded === undefined ? undefined : decodeURIComponent(encoded);
  } catch {
    return undefined;
  }
}
