// The application of the scenarios with load: 70% strong GETs, 10% PUTs and 20% rate limits, without retries.

import type { Halo } from "../../client/index.ts";
import { limitCapacity } from "../../test/support/platform/capacity.ts";
import { runTraffic, type Second } from "../../test/support/platform/traffic.ts";
import type { Stage } from "./scenario.ts";

const KEYS = 20_000;
const STORED_KEYS = 2_000;
const VALUE = "v".repeat(300);
/**
 * The number of isolates that send the load, before scaling. It is scaled like the load, because each isolate has its
 * own limit of calls in flight.
 */
const ISOLATES = 40;

interface RunOptions {
  /** The share of the requests that increment one key. */
  readonly hotShare?: number;
  /** Whether to end early. */
  readonly isOver?: (counts: readonly Second[]) => boolean;
}

export class Application {
  readonly #stage: Stage;
  readonly #scale: number;
  readonly #clients: readonly Halo[];

  private constructor(stage: Stage, scale: number, isolates: number) {
    this.#stage = stage;
    this.#scale = scale;
    this.#clients = Array.from({ length: Math.ceil(isolates / scale) }, (_, isolate) =>
      stage.deployment.client({ retry: { attemptsMax: 1 } }, undefined, isolate),
    );
  }

  /** Limits the capacity of the objects, and stores some values. `isolates` is the number before scaling. */
  static async start(stage: Stage, scale: number, isolates = ISOLATES): Promise<Application> {
    limitCapacity(stage.deployment, scale);
    const entries = Array.from({ length: STORED_KEYS }, (_, at) => [`value:${at}`, VALUE] as const);
    await stage.deployment.client().setMany(entries);
    return new Application(stage, scale, isolates);
  }

  /** Sends requests for `seconds`. `perSecond` returns the rate of each second, before scaling. */
  run(
    seconds: number,
    perSecond: (second: number) => number,
    { hotShare = 0, isOver }: RunOptions = {},
  ): Promise<readonly Second[]> {
    const scaled = (second: number) => perSecond(second) / this.#scale;
    return runTraffic(this.#stage.time, seconds, scaled, () => this.#send(hotShare), isOver);
  }

  #send(hotShare: number): Promise<unknown> {
    const halo = this.#clients[Math.floor(Math.random() * this.#clients.length)] as Halo;
    if (Math.random() < hotShare) return halo.increment("hot");
    const [kind, key] = [Math.random(), Math.floor(Math.random() * KEYS)];
    if (kind < 0.7) return halo.get(`value:${key}`);
    if (kind < 0.8) return this.#stage.ledger.write(halo.namespace("ledger"));
    return halo.rateLimit(`ip:${key}`, { limit: 100, windowMs: 60_000 });
  }
}
