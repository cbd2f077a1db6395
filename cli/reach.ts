// Distinguishes a cluster that was never reached from a change whose outcome is unknown. If every attempt ended before
// a connection was open, the change was never sent. The client cannot know that, because it judges each attempt alone.

import type { Fetch } from "../client/wire/transport.ts";

/** Codes of errors that occur before the connection is open, so that no byte of the request was sent. */
const BEFORE_SENDING: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "UND_ERR_CONNECT_TIMEOUT",
  "ERR_TLS_CERT_ALTNAME_INVALID",
  "CERT_HAS_EXPIRED",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
]);

export class Reach {
  /** Whether a request may have arrived without a clear reply. */
  #mayHaveArrived = false;
  #refusal: string | undefined;

  readonly #send: Fetch;

  constructor(send: Fetch = (url, init) => fetch(url, init)) {
    this.#send = send;
  }

  readonly fetch: Fetch = async (url, init) => {
    try {
      const response = await this.#send(url, init);
      if (response.status >= 500) this.#mayHaveArrived = true;
      return response;
    } catch (error) {
      const code = codeOf(error);
      if (code !== undefined && BEFORE_SENDING.has(code)) this.#refusal = code;
      else this.#mayHaveArrived = true;
      throw error;
    }
  };

  /** Why no attempt reached the cluster. Undefined if an attempt did, or may have. */
  get refusal(): string | undefined {
    return this.#mayHaveArrived ? undefined : this.#refusal;
  }
}

/**
 * Returns the code of the error behind `fetch failed`. The code is in the error's cause. If several addresses were
 * tried, it is in the error of the first.
 */
function codeOf(error: unknown, depth = 0): string | undefined {
  if (!(error instanceof Error) || depth > 4) return undefined;
  const { code } = error as NodeJS.ErrnoException;
  if (typeof code === "string") return code;
  const inner = error instanceof AggregateError ? error.errors[0] : error.cause;
  return codeOf(inner, depth + 1);
}
