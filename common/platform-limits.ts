// Pure. The limits at which the platform refuses a call before it has left. They say nothing about the callee's health, and
// no retry helps. The platform's errors have no code, so their messages decide.

export const SUBREQUESTS_REASON = "this invocation of the Worker has reached Cloudflare's limit of subrequests";
export const SPENDING_REASON = "the Cloudflare account has reached its spending limit for Durable Objects";

/** Returns a sentence that names the limit, or undefined if the error has another cause. */
export function platformLimitOf(error: unknown): string | undefined {
  const { message, remote }: Record<string, unknown> = Object(error);
  if (typeof message !== "string") return undefined;
  if (message.includes("Exceeded the account's spending cap")) return SPENDING_REASON;
  // With `remote`, the callee has run out of its own subrequests in mid-call.
  return remote !== true && /^Too many (subrequests|API requests)/i.test(message) ? SUBREQUESTS_REASON : undefined;
}
