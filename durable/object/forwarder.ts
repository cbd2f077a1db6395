// Limits the calls that a follower forwards to its leader, so that they cannot exhaust its memory. The follower
// never reads or repeats them: the caller decides on retries, as it does for a direct call. Platform-free.

import { ExpectedError } from "../../common/expected-error.ts";
import type { MemoryBudget } from "../../common/memory-budget.ts";
import { inTime } from "../../common/time/in-time.ts";
import type { ReplicaTimers } from "../../common/time/port.ts";
import { type Packed, pack } from "../wire/codec.ts";
import type { Refusal } from "../wire/protocol.ts";

/** The estimated memory of a call in flight, beside its request. */
const CALL_OVERHEAD_BYTES = 8 * 1024;
/** How long a forwarded call may take. This is longer than a leader holds any request. */
export const FORWARD_TIMEOUT_MS = 65_000;

const BUSY: Refusal = { status: "overloaded", retryAfterMs: 1_000 };

export class Forwarder {
  readonly #timers: Pick<ReplicaTimers, "after">;
  readonly #budget: MemoryBudget;
  #calls = 0;

  constructor(timers: Pick<ReplicaTimers, "after">, budget: MemoryBudget) {
    this.#budget = budget;
    this.#timers = timers;
  }

  /** Returns the leader's reply, or a refusal if the request was not sent. Rejects if the outcome is unknown. */
  async forward(request: Packed, send: () => Promise<Packed>): Promise<Packed> {
    const bytes = CALL_OVERHEAD_BYTES + request.text.length + (request.bytes?.byteLength ?? 0);
    // All followers in the isolate share one part of the memory budget. A follower with no call in flight may exceed
    // it, so that every follower makes progress.
    const reservation = { caller: "(forwarded)", durationMs: FORWARD_TIMEOUT_MS };
    if (this.#calls === 0) this.#budget.resize(reservation, bytes);
    else if (!this.#budget.tryResize(reservation, bytes)) return pack(BUSY);
    const sent = new Promise<Packed>((resolve) => resolve(send()));
    this.#calls++;
    const reply = await inTime(sent, FORWARD_TIMEOUT_MS, this.#timers, (error) => ({ error }));
    this.#calls--;
    this.#budget.resize(reservation, 0);
    if (!("error" in reply)) return { text: reply.text, bytes: reply.bytes };
    // Rethrows the platform's error, which tells the edge whether the leader is overloaded.
    throw reply.error ?? new ExpectedError("the leader did not answer a forwarded call");
  }
}
