// What the comparison measures: a store in the simulator, asked by a Worker in its home region.

import type { SwarmConfig } from "../../test/simulation/swarm.ts";
import { Trace } from "../../test/simulation/trace.ts";
import { World } from "../../test/simulation/world.ts";
import type { SeededRandom } from "../../test/support/random.ts";
import type { Usage } from "../trickle/bill.ts";
import { PLATFORM } from "./map.ts";

export const HOME = "weur";
/** The data centre that is lost: the one with the most objects. */
export const LOST_DATA_CENTRE = "IAD";

/** How long the faults from `errors` to `stall` last. */
export const FAULT_MS = PLATFORM.storageStallMs;
/** The share of all calls that `errors` breaks. */
export const ERROR_SHARE = 0.05;

/**
 * The faults from `read_only` to `reset` strike the object that takes the writes. bench/README.md, "Faults",
 * describes each one.
 */
export const FAULTS = [
  "none",
  "errors",
  "read_only",
  "damaged",
  "outbound",
  "hang",
  "rejecting",
  "stall",
  "reset",
  "deploy",
  "data_centre",
] as const;
export type Fault = (typeof FAULTS)[number];

/** One request. A failed one counts with the time until it failed. */
export interface Timing {
  readonly isOk: boolean;
  readonly ms: number;
  readonly endedMs: number;
}

export abstract class Subject {
  readonly world: World;
  readonly random: SeededRandom;
  abstract readonly usage: Usage;
  /** When each isolate of the Worker last had a request. */
  readonly #usedMs: number[];

  constructor(config: SwarmConfig, isolates: number) {
    this.#usedMs = new Array(isolates).fill(0);
    this.world = new World(config, new Trace({ keepsText: false }));
    this.world.isStormy = false;
    this.world.network.isCalm = true;
    this.random = this.world.random.fork("users");
  }

  /** A strong read. Resolves with whether it has succeeded. */
  abstract get(key: string): Promise<boolean>;
  abstract put(key: string): Promise<boolean>;
  abstract strike(fault: Fault): void;

  /**
   * Picks a random isolate for a request. An isolate counts as new if it was idle for longer than an object stays on
   * its host. If the Worker has only one isolate, that isolate is never replaced.
   */
  protected drawIsolate(): { readonly number: number; readonly isNew: boolean } {
    if (this.#usedMs.length === 1) return { number: 0, isNew: false };
    const { nowMs } = this.world.loop;
    const number = this.random.below(this.#usedMs.length);
    const isNew = nowMs - (this.#usedMs[number] ?? 0) > PLATFORM.evictAfterMs;
    this.#usedMs[number] = nowMs;
    return { number, isNew };
  }

  /** Advances virtual time. Throws if a checker has found a violation. */
  async run(seconds: number): Promise<void> {
    const { checks, loop } = this.world;
    await loop.run(loop.nowMs + seconds * 1_000);
    const [violation] = checks.violations;
    if (violation !== undefined) throw new Error(`${violation.checker}: ${violation.message}`);
  }

  /**
   * Schedules `count` requests, whether or not earlier ones have been answered. `gapMs` gives the time before each. The
   * returned list fills as virtual time goes on.
   */
  send(count: number, gapMs: (at: number) => number, request: (at: number) => Promise<boolean>): readonly Timing[] {
    const { loop } = this.world;
    const timings: Timing[] = [];
    const next = (at: number): void => {
      if (at >= count) return;
      loop.after(gapMs(at), async () => {
        const startedMs = loop.nowMs;
        next(at + 1);
        const isOk = await request(at);
        timings.push({ isOk, ms: loop.nowMs - startedMs, endedMs: loop.nowMs });
      });
    };
    next(0);
    return timings;
  }

  /** Creates the objects, and lets the traffic of their creation end. */
  async warmUp(): Promise<void> {
    for (const key of this.world.keys) void this.put(key);
    await this.run(6);
  }
}
