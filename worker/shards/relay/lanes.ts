// Decides when a relay calls the shard, and for whom. The callers of a lane share its calls. Platform-free.
//
//   callers wait in a lane ─▶ one call for all of them ─▶ it ends, and `CALL_INTERVAL_MS` pass ─▶ a call for those that wait now
//                                                      ─▶ it hangs: they and all new ones also wait in their spare lanes
//
// Invariant: a call is made only for callers that were in its lane before it left.
// Invariant: a lane has at most one call in flight. It ends with its last caller, so an idle relay has no timer.

import { pause } from "../../../common/time/in-time.ts";
import type { Timers } from "../ports.ts";

/** The shortest time between the starts of two calls of a lane. So a relay makes at most 20 calls a second for it. */
export const CALL_INTERVAL_MS = 50;
/** A call hangs after this time, which is twice the round trip between the most distant regions. */
export const HANG_MS = 500;

export interface InLanes {
  readonly lane: string;
  readonly spareLane: string;
}

export interface LanesDeps<Caller> {
  readonly timers: Timers;
  now(): number;
  /** Makes one call for these callers, oldest first, and removes those that it answers. It must not reject. */
  call(callers: readonly Caller[]): Promise<void>;
}

interface Lane<Caller> {
  readonly callers: Set<Caller>;
  /** The tenant whose request has opened the lane. Undefined: it is a spare lane. */
  readonly opener: string | undefined;
  isHanging: boolean;
}

export class Lanes<Caller extends InLanes> {
  readonly #deps: LanesDeps<Caller>;
  readonly #lanes = new Map<string, Lane<Caller>>();

  constructor(deps: LanesDeps<Caller>) {
    this.#deps = deps;
  }

  /** The tenant that has opened each lane, without the spare lanes. */
  get openers(): readonly string[] {
    return [...this.#lanes.values()].flatMap(({ opener }) => opener ?? []);
  }

  has(name: string): boolean {
    return this.#lanes.has(name);
  }

  /** Adds the caller to its lane. It takes part in each further call of that lane, until it is removed. */
  add(caller: Caller, tenant: string): void {
    this.#enter(caller.lane, [caller], tenant);
    if (this.#lanes.get(caller.lane)?.isHanging) this.#enter(caller.spareLane, [caller]);
  }

  remove(caller: Caller): void {
    for (const name of [caller.lane, caller.spareLane]) this.#lanes.get(name)?.callers.delete(caller);
  }

  /** Lets the callers wait only in their spare lanes. */
  divert(callers: readonly Caller[]): void {
    for (const caller of callers) this.#lanes.get(caller.lane)?.callers.delete(caller);
    this.#enterSpareLanes(callers);
  }

  /** Adds all callers of a spare lane in one step, because the first call of a new lane leaves at once. */
  #enterSpareLanes(all: Iterable<Caller>): void {
    for (const [name, callers] of Map.groupBy(all, ({ spareLane }) => spareLane)) this.#enter(name, callers);
  }

  #enter(name: string, callers: readonly Caller[], opener?: string): void {
    const known = this.#lanes.get(name);
    if (known !== undefined) {
      for (const caller of callers) known.callers.add(caller);
      return;
    }
    const lane = { callers: new Set(callers), opener, isHanging: false };
    this.#lanes.set(name, lane);
    void this.#run(name, lane);
  }

  async #run(name: string, lane: Lane<Caller>): Promise<void> {
    const { call, now, timers } = this.#deps;
    while (lane.callers.size > 0) {
      const leftMs = now();
      const cancel = timers.after(HANG_MS, () => {
        lane.isHanging = true;
        this.#enterSpareLanes(lane.callers);
      });
      await call([...lane.callers]);
      cancel();
      lane.isHanging = false;
      // Caps the pause, because the clock may have been set back.
      const pauseMs = Math.min(CALL_INTERVAL_MS, leftMs + CALL_INTERVAL_MS - now());
      if (pauseMs > 0) await pause(pauseMs, timers);
    }
    this.#lanes.delete(name);
  }
}
