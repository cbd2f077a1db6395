// Lets a write wait while the leader evicts values for it. A cache is full in normal operation, and every value that is
// larger than the free space needs an eviction first. Refusing all those writes would use up the clients' retry budgets.
// Platform-free.

import { VALUE_BYTES_MAX } from "../../../common/keys/limits.ts";
import { pause } from "../../../common/time/in-time.ts";
import type { KeyMutation } from "../../store/command.ts";
import type { Ports } from "../host/replica-options.ts";
import type { Services } from "../mechanisms/services.ts";

/** The longest wait for eviction. It stays below the 250 ms of silence after which an edge takes a replica for dead. */
const EVICTION_WAIT_MS = 150;
/** Pause between two checks: about the time to commit an eviction. */
export const CHECK_INTERVAL_MS = 25;
/** Maximum number of waiting writes and batches, and of their bytes. Further writes are refused at once. */
export const EVICTION_WAITERS_MAX = 16;
const WAITING_BYTES_MAX = 2 * VALUE_BYTES_MAX;
/**
 * Replaces EVICTION_WAITERS_MAX while a woken leader collects garbage (pass-schedule.ts). Refusing the burst of
 * writes that woke it could use up the client's retry budget, and the client would never learn whether the shard is
 * full.
 */
const COLLECTION_WAITERS_MAX = 1_024;

type EvictionWaitDeps = Ports<"timers"> & Services<"core" | "driver" | "admission" | "passes">;

export class EvictionWait {
  readonly #deps: EvictionWaitDeps;
  #waiting = 0;
  #bytes = 0;

  constructor(deps: EvictionWaitDeps) {
    this.#deps = deps;
  }

  get heldBytes(): number {
    return this.#bytes;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Resolves to true if the mutations should be admitted again, and to false if eviction is still behind. `bytes`: the size
   * of their whole request, which stays in memory meanwhile.
   */
  async wait(mutations: readonly KeyMutation[], bytes: number, deadlineMs: number): Promise<boolean> {
    const isOver = await this.#wait(mutations, bytes, deadlineMs);
    if (!isOver) this.#deps.passes.noteSentAway();
    return isOver;
  }

  async #wait(mutations: readonly KeyMutation[], bytes: number, deadlineMs: number): Promise<boolean> {
    const { admission, core, driver, passes, ports } = this.#deps;
    const waitersMax = passes.isWaiting(ports.timers.now()) ? COLLECTION_WAITERS_MAX : EVICTION_WAITERS_MAX;
    if (this.#waiting >= waitersMax || this.#bytes + bytes > WAITING_BYTES_MAX) return false;
    const endMs = Math.min(deadlineMs, ports.timers.now() + EVICTION_WAIT_MS);
    const givesTurns = this.#waiting < EVICTION_WAITERS_MAX;
    this.#waiting += 1;
    this.#bytes += bytes;
    try {
      while (ports.timers.now() + CHECK_INTERVAL_MS < endMs) {
        // Starts a turn, at whose end garbage collection runs. Only the first waiters do so, which is enough.
        if (givesTurns) driver.backgroundTurn();
        await pause(CHECK_INTERVAL_MS, ports.timers);
        if (core.status.role !== "leader" || !mutations.some((one) => admission.awaitsEviction(one))) return true;
      }
      return false;
    } finally {
      this.#waiting -= 1;
      this.#bytes -= bytes;
    }
  }
}
