// Where the platform keeps an object that is not in memory, which decides how long its next start takes. A new object must be
// created. One that has hibernated or was reset is still on its host. After a longer idle time it has left the host, and starts cold.

import type { Coverage } from "./coverage.ts";
import type { EventLoop } from "./event-loop.ts";
import type { Platform, StartKind } from "./platform.ts";

const START_NAMES = {
  create: "object created",
  wake: "object started on its host",
  coldStart: "object started cold",
} as const;

interface Surroundings {
  readonly loop: EventLoop;
  readonly platform: Platform;
  readonly coverage: Coverage;
}

export class Residence {
  /** When the object's last event began. Undefined: it has never run. */
  activeMs: number | undefined;
  readonly #world: Surroundings;
  #hasLeftHost = false;
  /** When the start that is under way ends. */
  #readyMs: number | undefined;

  constructor(world: Surroundings) {
    this.#world = world;
  }

  /** Begins a start, unless one is under way. Returns the time until it ends. */
  startDelayMs(slowdown = 1): number {
    const { loop, platform, coverage } = this.#world;
    if (platform.profile === undefined) return 0;
    if (this.#readyMs === undefined) {
      const kind = this.#startKind(platform.profile.evictAfterMs);
      coverage.count(START_NAMES[kind]);
      this.#readyMs = loop.nowMs + slowdown * platform.startMs(kind);
    }
    const delayMs = this.#readyMs - loop.nowMs;
    return delayMs > 0 ? delayMs + platform.resumeMs() : 0;
  }

  started(): void {
    this.activeMs = this.#world.loop.nowMs;
    this.#readyMs = undefined;
    this.#hasLeftHost = false;
  }

  /** The next start is cold. One that is under way begins again. */
  leaveHost(): void {
    this.#hasLeftHost = true;
    this.#readyMs = undefined;
  }

  #startKind(evictAfterMs: number): StartKind {
    if (this.activeMs === undefined) return "create";
    return this.#hasLeftHost || this.#world.loop.nowMs - this.activeMs > evictAfterMs ? "coldStart" : "wake";
  }
}
