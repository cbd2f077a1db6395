// Measures the time for which the platform bills an object's memory: while a timer is pending, or a call to another object
// is under way. Otherwise the object could hibernate, and costs nothing from the first moment. The few milliseconds in
// which the object computes are not measured, because the platform's clock stands still meanwhile. Platform-free.

import type { ReplicaTimers } from "../../../common/time/port.ts";
import type { ReplicaTransport } from "../host/ports.ts";

export class ActivityMeter {
  readonly #timers: ReplicaTimers;
  #activeMs = 0;
  /** Number of pending timers and calls. */
  #pending = 0;
  /** When `#pending` last rose from zero. */
  #sinceMs = 0;

  constructor(timers: ReplicaTimers) {
    this.#timers = timers;
  }

  get activeMs(): number {
    return this.#activeMs + (this.#pending === 0 ? 0 : Math.max(0, this.#timers.now() - this.#sinceMs));
  }

  /** The same timers, watched by this meter. */
  get timers(): ReplicaTimers {
    return {
      now: () => this.#timers.now(),
      after: (ms, run) => {
        const end = this.#begin();
        const cancel = this.#timers.after(ms, () => {
          end();
          run();
        });
        return () => {
          end();
          cancel();
        };
      },
    };
  }

  /** The same transport, watched by this meter. */
  transport(transport: ReplicaTransport): ReplicaTransport {
    return {
      send: (message) => this.#during(transport.send(message)),
      sendSnapshotPart: (part) => this.#during(transport.sendSnapshotPart(part)),
      ping: (to) => this.#during(transport.ping(to)),
    };
  }

  #during<T>(call: Promise<T>): Promise<T> {
    const end = this.#begin();
    call.then(end, end);
    return call;
  }

  /** Starts a billed interval, and returns the function that ends it. Calling that function again has no effect. */
  #begin(): () => void {
    if (this.#pending === 0) this.#sinceMs = this.#timers.now();
    this.#pending += 1;
    let isPending = true;
    return () => {
      if (!isPending) return;
      isPending = false;
      // Reads `activeMs` before the count drops, because it includes the current interval only while something is
      // pending.
      const { activeMs } = this;
      this.#pending -= 1;
      if (this.#pending === 0) this.#activeMs = activeMs;
    };
  }
}
