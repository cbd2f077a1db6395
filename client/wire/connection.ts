// Checks the URL and the token of a connection over HTTP, for the client and the command line. `fetch` would fail for
// an invalid one in a way that looks like an outage, and its error would quote the token. Pure.
//
// Invariant: no message repeats the value. A URL may have a password, or be the token in the wrong place.

/** Matches tokens that fit into an Authorization header. */
const TOKEN_PATTERN = /^[\x21-\x7e]{1,4096}$/;

/** Creates the error that the caller throws. */
type Refuse = (detail: string) => Error;

/** Returns the token without the white space or byte order mark that a file has put around it. */
export function checkedToken(token: string, refuse: Refuse): string {
  const trimmed = token.trim();
  if (TOKEN_PATTERN.test(trimmed)) return trimmed;
  throw refuse("invalid token: expected 1 to 4,096 visible ASCII characters");
}

/** Returns the URL without a final slash, so that a path can follow it. */
export function checkedUrl(text: string, refuse: Refuse): string {
  const url = parsedUrl(text.trim());
  if (url === undefined || !/^https?:$/.test(url.protocol))
    throw refuse("invalid URL: expected one that begins with https:// or http://");
  if (url.username || url.password || url.search || url.hash)
    throw refuse("invalid URL: expected no user name, query or fragment");
  return `${url.origin}${url.pathname.replace(/\/+$/, "")}`;
}

/** Does not use `URL.parse`, which older browsers lack. */
function parsedUrl(text: string): URL | undefined {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}
