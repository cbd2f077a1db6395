// Pure. Adds up the calls that edges report to one replica. The counts are in memory only: each sweep takes them, and
// stores the sum in the record that it writes anyway. So a replica that restarts loses ten minutes of them at most.

import { addedCalls, agedTraffic, type CallsByOrigin, type Traffic } from "../../../routing/regions/traffic.ts";

export class TrafficCount {
  #traffic: Traffic;

  constructor(nowMs: number) {
    this.#traffic = { sinceMs: nowMs, calls: {} };
  }

  add(calls: CallsByOrigin): void {
    this.#traffic = { ...this.#traffic, calls: addedCalls(this.#traffic.calls, calls) };
  }

  /** Returns the counts. Undefined: there were no calls. `isTaken`: the caller keeps them, and this begins anew. */
  read(nowMs: number, isTaken = false): Traffic | undefined {
    const traffic = agedTraffic(this.#traffic, nowMs);
    this.#traffic = isTaken ? { sinceMs: nowMs, calls: {} } : traffic;
    return Object.keys(traffic.calls).length === 0 ? undefined : traffic;
  }
}
