// Pure. Settings that control where telemetry is sent.

import { type Kind, matching, normalizedUrl, type Read } from "./kinds.ts";

/**
 * Matches the URL of a collector. It must use https, because each request carries the collector's token. http is
 * allowed on this machine only.
 */
const COLLECTOR = /^(https:\/\/|http:\/\/(localhost|127\.0\.0\.1|\[::1\])[:/])[^?#@]*$/;

export const collectorUrl: Kind<string> = {
  expected: "an https URL (or http on localhost) without credentials, query or fragment",
  read: (text) => {
    const url = normalizedUrl(text);
    return url !== undefined && COLLECTOR.test(url) ? { ok: true, value: text.replace(/\/+$/, "") } : { ok: false };
  },
};

export const secureUrl: Kind<string> = {
  expected: "an https URL",
  read: (text) => (normalizedUrl(text)?.startsWith("https://") === true ? { ok: true, value: text } : { ok: false }),
};

const HEADERS_CHARS_MAX = 4_096;
/** The characters that RFC 9110 allows in a header name (section 5.6.2) and in its value (section 5.5). */
const headerName = matching(/^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/, "a header name");
const headerValue = matching(/^[\t\x20-\x7e\x80-\xff]*$/, "a header value");

export type HeaderSettings = Readonly<Record<string, string>>;

/** Names and values of headers, in the format of OTEL_EXPORTER_OTLP_HEADERS. */
export const headerPairs: Kind<HeaderSettings> = {
  expected: `comma-separated name=value pairs, percent-encoded, up to ${HEADERS_CHARS_MAX} characters`,
  read: (text): Read<HeaderSettings> => {
    const headers: Record<string, string> = {};
    if (text.length > HEADERS_CHARS_MAX) return { ok: false };
    for (const pair of text.split(",").filter((one) => one.trim() !== "")) {
      const [name = "", ...rest] = pair.split("=");
      const value = decoded(rest.join("=").trim());
      if (rest.length === 0 || value === undefined) return { ok: false };
      if (!headerName.read(name.trim()).ok || !headerValue.read(value).ok) return { ok: false };
      headers[name.trim()] = value;
    }
    return { ok: true, value: headers };
  },
};

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
