// Pure. Conditions that Halo adds to those of HTTP: on the value itself, and on the version that its writer gave it.

import { decodeBase64 } from "hono/utils/encode";
import { type Parsed, parsed, refused } from "../../common/http/problem.ts";
import { EXPECTED_VALUE_BYTES_MAX } from "../../common/keys/limits.ts";

/** Matches padded base64 (RFC 4648, section 4) between colons. */
const BYTE_SEQUENCE = /^:((?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?):$/;
const COUNT = /^(?:0|[1-9][0-9]{0,15})$/;

/** Parses a byte sequence (RFC 9651, section 3.3.5): base64 between colons. */
export function parseExpectedValue(header: string): Parsed<Uint8Array> {
  const base64 = BYTE_SEQUENCE.exec(header.trim())?.[1];
  const bytes = base64 === undefined ? undefined : decodeBase64(base64);
  if (bytes !== undefined && bytes.byteLength <= EXPECTED_VALUE_BYTES_MAX) return parsed(bytes);
  return refused(
    "malformed-condition",
    `Halo-If-Value: expected :<base64>:, at most ${EXPECTED_VALUE_BYTES_MAX} bytes`,
  );
}

export function parseSourceVersion(header: string): Parsed<number> {
  if (COUNT.test(header) && Number.isSafeInteger(Number(header))) return parsed(Number(header));
  return refused("malformed-condition", "Halo-Source-Version: expected a whole number from 0 to 2^53 - 1");
}
