// Pure. The rules of signed URLs that the signer (client/signing.ts) and the edge (worker/auth/signed-urls.ts) share.

import { SIGNER_AHEAD_MS_MAX } from "../time/clock-skew.ts";

/** The longest time from now to the expiry. */
export const SIGNED_URL_SECONDS_MAX = 7 * 24 * 60 * 60;

/** Whether the edge refuses a URL with this much time left. */
export function lastsTooLong(remainingMs: number): boolean {
  return remainingMs > SIGNED_URL_SECONDS_MAX * 1_000 + SIGNER_AHEAD_MS_MAX;
}

/**
 * Returns the text that the signature covers. `home` is absent for the main home. The namespace must be valid: it then
 * contains neither `@` nor a line break, so the text is unambiguous.
 */
export function signedText(
  method: "GET" | "PUT",
  expires: string,
  namespace: string,
  key: string,
  home?: string,
): string {
  return `halo-url-v1\n${method}\n${expires}\n${namespace}${home === undefined ? "" : `@${home}`}\n${key}`;
}
