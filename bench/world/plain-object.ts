// The rival: one Durable Object that reads or writes a row, on the same simulated platform. It has the same times for calls,
// writes and starts, and the data centre of Halo's first replica. Its Worker repeats a failed call until Halo's deadline.

import { Residence } from "../../test/simulation/residence.ts";
import { edgeName } from "../../test/simulation/world.ts";
import { HANG_MS_MAX } from "../../test/support/network.ts";
import type { Usage } from "../trickle/bill.ts";
import { PLATFORM } from "./map.ts";
import { ERROR_SHARE, FAULT_MS, type Fault, LOST_DATA_CENTRE, Subject } from "./subject.ts";

const OBJECT = "s0r0";
export const DEADLINE_MS = 5_000;
const RETRY_MS = 50;

export class PlainObject extends Subject {
  readonly #residence = new Residence(this.world);
  readonly #usage = { calls: 0, billed_seconds: 0, rows: 0, rows_read: 0 };
  /** For each call that waits at the output gate, a function that fails the call. */
  readonly #open = new Set<() => void>();
  #isInMemory = false;
  /** When the last write is durable. The output gate holds every reply until then. */
  #durableMs = 0;
  #fault: { readonly name: Fault; readonly untilMs: number } = { name: "none", untilMs: 0 };
  /** The key whose reads fail until its next PUT. The fault `damaged` hits a key's row, as the object has no log. */
  #damagedKey: string | undefined;
  #downUntilMs = 0;

  get usage(): Usage {
    return { ...this.#usage };
  }

  get(key: string): Promise<boolean> {
    return this.#request(key, false);
  }

  put(key: string): Promise<boolean> {
    return this.#request(key, true);
  }

  /** Starts the fault. `outbound` has no effect, because the object makes no calls. */
  strike(fault: Fault): void {
    const { keys, loop, platform } = this.world;
    this.#fault = { name: fault, untilMs: loop.nowMs + FAULT_MS };
    if (fault === "damaged") this.#damagedKey = this.random.pick(keys);
    if (fault !== "reset" && fault !== "deploy" && fault !== "data_centre") return;
    if (fault === "data_centre") {
      if (platform.dataCentreOf(OBJECT) !== LOST_DATA_CENTRE) return;
      this.#downUntilMs = loop.nowMs + PLATFORM.relocateAfterMs;
      platform.relocate(OBJECT);
    }
    this.#isInMemory = false;
    this.#durableMs = 0;
    this.#residence.leaveHost();
    for (const fail of this.#open) fail();
  }

  #has(fault: Fault): boolean {
    return this.#fault.name === fault && this.world.loop.nowMs < this.#fault.untilMs;
  }

  async #request(key: string, isWrite: boolean): Promise<boolean> {
    const worker = edgeName(this.drawIsolate().number);
    const deadlineMs = this.world.loop.nowMs + DEADLINE_MS;
    const attempts = async (): Promise<boolean> => {
      while (this.world.loop.nowMs < deadlineMs) {
        await this.#travel(worker, OBJECT);
        const isOk = await this.#handle(key, isWrite);
        await this.#travel(OBJECT, worker);
        if (isOk) return true;
        await this.#sleep(RETRY_MS);
      }
      return false;
    };
    return await Promise.race([attempts(), this.#sleep(DEADLINE_MS).then(() => false)]);
  }

  async #handle(key: string, isWrite: boolean): Promise<boolean> {
    const { loop, platform } = this.world;
    if (this.#has("hang")) return await this.#sleep(HANG_MS_MAX).then(() => false);
    if (loop.nowMs < this.#downUntilMs || this.#has("rejecting")) return false;
    if (this.#has("errors") && this.random.chance(ERROR_SHARE)) return false;
    await this.#start();
    this.#usage.calls++;
    if (isWrite ? this.#has("read_only") : key === this.#damagedKey) return false;
    if (isWrite) {
      if (key === this.#damagedKey) this.#damagedKey = undefined;
      const billedUntilMs = Math.max(loop.nowMs, this.#durableMs);
      const writtenMs = (this.#has("stall") ? this.#fault.untilMs : loop.nowMs) + (platform.writeMs() ?? 0);
      this.#durableMs = Math.max(this.#durableMs, writtenMs);
      this.#usage.billed_seconds += (this.#durableMs - billedUntilMs) / 1_000;
      this.#usage.rows++;
    } else this.#usage.rows_read++;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const fail = () => resolve(false);
    this.#open.add(fail);
    loop.at(this.#durableMs, () => resolve(true));
    return await promise.finally(() => this.#open.delete(fail));
  }

  async #start(): Promise<void> {
    const { loop } = this.world;
    const residence = this.#residence;
    const idleMs = loop.nowMs - Math.max(residence.activeMs ?? 0, this.#durableMs);
    if (idleMs >= PLATFORM.hibernateAfterMs) this.#isInMemory = false;
    while (!this.#isInMemory) {
      const delayMs = residence.startDelayMs();
      if (delayMs > 0) await this.#sleep(delayMs);
      else this.#isInMemory = true;
    }
    residence.started();
  }

  #travel(from: string, to: string): Promise<void> {
    return this.#sleep(this.world.platform.messageMs(from, to));
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.loop.after(ms, resolve));
  }
}
