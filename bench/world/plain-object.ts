// The rival: one Durable Object that reads or writes a row, on the same simulated platform. It has the same times for calls,
// writes and starts, and the data centre of Halo's first replica. Its Worker repeats a failed call until Halo's deadline.

import { Residence } from "../../test/simulation/residence.ts";
import { edgeName } from "../../test/simulation/world.ts";
import type { Usage } from "../trickle/bill.ts";
import { PLATFORM } from "./map.ts";
import { type Fault, LOST_DATA_CENTRE, Subject } from "./subject.ts";

const OBJECT = "s0r0";
const WORKER = edgeName(0);
export const DEADLINE_MS = 5_000;
const RETRY_MS = 50;

export class PlainObject extends Subject {
  readonly #residence = new Residence(this.world);
  readonly #usage = { calls: 0, billed_seconds: 0, rows: 0, rows_read: 0 };
  /** Fails each call that waits at the output gate. */
  readonly #open = new Set<() => void>();
  #isInMemory = false;
  /** When the last write is durable. The output gate holds every reply until then. */
  #durableMs = 0;
  #stalledUntilMs = 0;
  #downUntilMs = 0;

  get usage(): Usage {
    return { ...this.#usage };
  }

  get(): Promise<boolean> {
    return this.#request(false);
  }

  put(): Promise<boolean> {
    return this.#request(true);
  }

  strike(fault: Fault): void {
    const { loop, platform } = this.world;
    if (fault === "stall") {
      this.#stalledUntilMs = loop.nowMs + PLATFORM.storageStallMs;
      return;
    }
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

  async #request(isWrite: boolean): Promise<boolean> {
    const deadlineMs = this.world.loop.nowMs + DEADLINE_MS;
    const attempts = async (): Promise<boolean> => {
      while (this.world.loop.nowMs < deadlineMs) {
        await this.#travel(WORKER, OBJECT);
        const isOk = await this.#handle(isWrite);
        await this.#travel(OBJECT, WORKER);
        if (isOk) return true;
        await this.#sleep(RETRY_MS);
      }
      return false;
    };
    return await Promise.race([attempts(), this.#sleep(DEADLINE_MS).then(() => false)]);
  }

  async #handle(isWrite: boolean): Promise<boolean> {
    const { loop, platform } = this.world;
    if (loop.nowMs < this.#downUntilMs) return false;
    await this.#start();
    this.#usage.calls++;
    if (isWrite) {
      const billedUntilMs = Math.max(loop.nowMs, this.#durableMs);
      const writtenMs = Math.max(loop.nowMs, this.#stalledUntilMs) + (platform.writeMs() ?? 0);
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
