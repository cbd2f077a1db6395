// Pure. Load-balancing policies: the order in which to ask replicas that can all answer. The caller leaves out
// replicas that are down, and passes in measurements and randomness.

import type { Region } from "../regions/region.ts";
import { regionRoundTripMs } from "../regions/region-distance.ts";

export interface Candidate {
  readonly name: string;
  readonly region: Region;
  /** Share of the requests, for policies with weights. Default: the weight of its region. */
  readonly weight?: number | undefined;
  /** Recent mean latency. Absent: not measured recently. */
  readonly latencyMs?: number | undefined;
  /** Number of calls in flight. Default: 0. */
  readonly inFlight?: number | undefined;
}

/** Shares of the requests by region. A missing region has weight 1. */
export type RegionWeights = ReadonlyMap<Region, number>;

const EQUAL_WEIGHTS: RegionWeights = new Map();

export interface LoadBalancer {
  /** Returns each candidate once, in the order in which to ask them. `random` is in [0, 1). */
  order<C extends Candidate>(candidates: readonly C[], random: number): readonly C[];
  /** Forgets all candidates except these. Must be called with the names in each new topology, to bound the memory. */
  retain?(names: ReadonlySet<string>): void;
}

/**
 * Takes the candidates in turn. Remembers for each candidate when it last came first. A single counter would be shared
 * by several shards and by lists of changing length, and could give every turn to the same replica.
 */
export class RoundRobin implements LoadBalancer {
  readonly #lastTurns = new Map<string, number>();
  #turn = 0;

  order<C extends Candidate>(candidates: readonly C[]): readonly C[] {
    const ordered = sortBy(candidates, ({ name }) => this.#lastTurns.get(name) ?? 0);
    if (ordered[0] !== undefined) this.#lastTurns.set(ordered[0].name, ++this.#turn);
    return ordered;
  }

  retain(names: ReadonlySet<string>): void {
    forgetOthers(this.#lastTurns, names);
  }
}

/**
 * nginx's smooth weighted round robin: weights 5, 1, 1 result in a a b a c a a, rather than a a a a a b c. Stores a
 * credit per candidate; after each call for the same list the credits add up to 0.
 */
export class SmoothWeightedRoundRobin implements LoadBalancer {
  readonly #credits = new Map<string, number>();
  readonly #weights: RegionWeights;

  /** `weights`: used for candidates without a weight of their own. */
  constructor(weights: RegionWeights = EQUAL_WEIGHTS) {
    this.#weights = weights;
  }

  order<C extends Candidate>(candidates: readonly C[]): readonly C[] {
    let totalWeight = 0;
    for (const { name, region, weight = this.#weights.get(region) ?? 1 } of candidates) {
      totalWeight += weight;
      this.#credits.set(name, this.#creditOf(name) + weight);
    }
    const ordered = sortBy(candidates, ({ name }) => -this.#creditOf(name));
    const [head] = ordered;
    if (head !== undefined) this.#credits.set(head.name, this.#creditOf(head.name) - totalWeight);
    return ordered;
  }

  retain(names: ReadonlySet<string>): void {
    forgetOthers(this.#credits, names);
  }

  #creditOf(name: string): number {
    return this.#credits.get(name) ?? 0;
  }
}

/** Assumed latency of a replica without measurements. Low, so that it is asked and measured. */
const UNMEASURED_LATENCY_MS = 1;
/**
 * Assumed latency of a replica whose first request is in progress. High, so that no second request is sent before the
 * first one returns.
 */
const UNMEASURED_BUSY_MS = 60_000;

/**
 * Picks two candidates at random and asks the less loaded one first. This is nearly as good as always asking the least
 * loaded one. But isolates with outdated measurements do not all rush to the same replica (Mitzenmacher 2001). Load is
 * latency times queue length.
 */
export class PowerOfTwoChoices implements LoadBalancer {
  order<C extends Candidate>(candidates: readonly C[], random: number): readonly C[] {
    const count = candidates.length;
    if (count < 2) return [...candidates];
    // One random number selects an ordered pair of different candidates.
    const draw = Math.floor(random * count * (count - 1));
    const first = draw % count;
    const second = (first + 1 + Math.floor(draw / count)) % count;
    const isChosen = (index: number) => index === first || index === second;
    const chosen = candidates.filter((_, index) => isChosen(index));
    return [...sortBy(chosen, loadOf), ...candidates.filter((_, index) => !isChosen(index))];
  }
}

function loadOf({ latencyMs, inFlight = 0 }: Candidate): number {
  const expectedMs = latencyMs ?? (inFlight === 0 ? UNMEASURED_LATENCY_MS : UNMEASURED_BUSY_MS);
  // Counts a latency of at least 1 ms. With 0 ms, the product would ignore the queue length.
  return Math.max(expectedMs, UNMEASURED_LATENCY_MS) * (inFlight + 1);
}

/** Asks the nearest candidate first: by measured latency, or by distance if there is no measurement. */
export class Nearest implements LoadBalancer {
  readonly #from: () => Region;

  constructor(from: () => Region) {
    this.#from = from;
  }

  order<C extends Candidate>(candidates: readonly C[]): readonly C[] {
    return sortBy(candidates, ({ latencyMs, region }) => latencyMs ?? regionRoundTripMs(this.#from(), region));
  }
}

function forgetOthers(table: Map<string, number>, names: ReadonlySet<string>): void {
  for (const name of table.keys()) if (!names.has(name)) table.delete(name);
}

/** Returns a sorted copy, lowest rank first. Candidates of equal rank keep their order. */
function sortBy<C>(candidates: readonly C[], rankOf: (candidate: C) => number): C[] {
  return candidates.toSorted((one, other) => rankOf(one) - rankOf(other));
}
