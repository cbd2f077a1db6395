// Limits the calls that a follower forwards from edges to its leader, so that they cannot exhaust its memory. The follower
// never reads or repeats them: the edge decides on retries, as it does for a direct call. Platform-free.

import { ExpectedError } from "../../common/expected-error.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { type Packed, pack } from "../wire/codec.ts";
import type { Refusal } from "../wire/protocol.ts";

/** The most memory for calls in flight, and the estimate for each beside its request. One call always fits. */
export const FORWARDED_BYTES_MAX = 8 * 1024 * 1024;
const CALL_OVERHEAD_BYTES = 8 * 1024;
/** Longer than a leader holds a request. */
export const FORWARD_TIMEOUT_MS = 65_000;

const BUSY: Refusal = { status: "overloaded", retryAfterMs: 1_000 };

export class Forwarder {
  readonly #timers: Pick<ReplicaTimers, "after">;
  #bytes = 0;

  constructor(timers: Pick<ReplicaTimers, "after">) {
    this.#timers = timers;
  }

  /** Returns the leader's reply, or a refusal if the request was not sent. Rejects if the outcome is unknown. */
  async forward(request: Packed, send: () => Promise<Packed>): Promise<Packed> {
    if (this.#bytes >= FORWARDED_BYTES_MAX) return pack(BUSY);
    const bytes = CALL_OVERHEAD_BYTES + request.text.length + (request.bytes?.byteLength ?? 0);
    const sent = send();
    this.#bytes += bytes;
    const reply = await inTime(sent, FORWARD_TIMEOUT_MS, this.#timers, (error) => ({ error }));
    this.#bytes -= bytes;
    if (!("error" in reply)) return { text: reply.text, bytes: reply.bytes };
    // The platform's error tells the edge whether the leader is overloaded.
    throw reply.error ?? new ExpectedError("the leader did not answer a forwarded call");
  }
}
