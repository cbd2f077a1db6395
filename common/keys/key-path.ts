// Pure. Writes a key as the end of a URL path, so that no URL parser or proxy changes it on the way.
//
//   users/7     users/7          slashes stay, so that logs are readable
//   a/../b      a%2F..%2Fb       parsers resolve the segments `.` and `..`, and proxies merge or trim slashes
//   ..          ,..              parsers resolve these two keys even if they are percent-encoded

const UNSAFE_SEGMENT = /(?:^|\/)\.{0,2}(?:\/|$)/;

/** `key` must be well-formed Unicode. */
export function encodeKey(key: string): string {
  if (key === "." || key === "..") return `,${key}`;
  const encoded = encodeURIComponent(key);
  return UNSAFE_SEGMENT.test(key) ? encoded : encoded.replaceAll("%2F", "/");
}

/** Reverses `encodeKey`, and accepts any other percent-encoding of UTF-8. Returns undefined for an invalid one. */
export function decodeKey(path: string): string | undefined {
  return path === ",." || path === ",.." ? path.slice(1) : percentDecoded(path);
}

/** Decodes the text. Returns undefined if it has an incomplete escape, an overlong form or half a surrogate pair. */
export function percentDecoded(raw: string): string | undefined {
  try {
    return decodeURIComponent(raw);
  } catch {
    return undefined;
  }
}
