// Pure. Whether a scraper prefers metrics as OpenMetrics or in the older Prometheus text (RFC 9110, section 12.5.1). A
// browser, curl or a wildcard gets the older text, which every tool can read.

import { parseAccept } from "hono/utils/accept";

/** The longest Accept header that is parsed. No scraper sends a longer one. */
const ACCEPT_CHARS_MAX = 2_048;

export function prefersOpenMetrics(accept: string | null): boolean {
  if (accept === null || accept.length > ACCEPT_CHARS_MAX) return false;
  const openMetrics = weightOf(accept, "application/openmetrics-text", "1.0.0");
  return openMetrics > 0 && openMetrics >= weightOf(accept, "text/plain", "0.0.4");
}

/**
 * Returns the highest weight that `accept` gives the type, in this version or without a version. 0: the scraper does
 * not accept the type.
 */
function weightOf(accept: string, mediaType: string, version: string): number {
  const ranges = parseAccept(accept.toLowerCase());
  return ranges.find(({ type, params }) => type === mediaType && (params.version ?? version) === version)?.q ?? 0;
}
