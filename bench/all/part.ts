// The parts of `npm run bench -- --all`. To add one, create a file in `parts/` and list it in `parts/index.ts`.

import type { Rounds } from "../harness/contender.ts";
import type { Stage } from "../harness/stage.ts";
import type { Bar, Findings } from "../harness/targets.ts";

/** How much a run measures. The JSON contains every size. */
export interface Size extends Rounds {
  /** Duration of the soak part, at 70 % of saturation. */
  readonly soakSeconds: number;
  readonly kills: number;
  /** Records of the data set in the failover part. */
  readonly records: number;
  /** Number of keys that the `million` part compares with 10,000. */
  readonly manyKeys: number;
  /** The number of bisections in the search for the highest rate that a path serves in time. */
  readonly bisections: number;
  /** Repetitions of the wake part. Each waits until the objects hibernate. */
  readonly wakes: number;
}

export interface PartResult {
  /** Why the part failed; absent: it finished. */
  readonly failure?: string;
  /** Figures for the JSON, under the part's name. */
  readonly figures: object;
  readonly findings?: Findings;
}

export interface Part {
  readonly id: string;
  readonly title: string;
  readonly bars?: readonly Bar[];
  /** Duration in seconds on an idle machine with two cores. The part starts only if this much time remains. */
  readonly estimate: (size: Size) => number;
  readonly run: (stage: Stage, size: Size) => Promise<PartResult>;
}
