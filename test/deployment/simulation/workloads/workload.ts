// A workload is one kind of application. It uses only public interfaces, in namespaces of its own, and judges its results.

import type { SeededRandom } from "../../../support/random.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";

export interface Workload {
  /** Runs once before the first fault. */
  setUp?(visit: Visit): Promise<unknown>;
  /** Handles one request of the traffic. Many run at once, on any edge, and any of them may end early. */
  step(visit: Visit): Promise<unknown>;
  /** Reads back the state. Runs alone, after each round's faults have ended. */
  audit(visit: Visit): Promise<unknown>;
  /** Reports violations to the world. Runs at the end. */
  judge(): void;
}

/** Called before the deployment has started, so it may set variables. */
export type WorkloadFactory = (world: World, random: SeededRandom, isAlone: boolean) => Workload;
