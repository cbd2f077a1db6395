// Pure. Candidates: objects that a placement search creates to see where they run, before one of them replaces a replica.
// An object's name contains its generation, and an ordinary generation is not known before the change is published. So
// candidates have generations of their own, above all ordinary ones.
//
// Invariant: a shard never lists the same replica number and generation twice. Each generation has an earliest epoch in
// which it can be listed, and that epoch rises with every object that a replica number gets.

import { FIRST_GENERATION, type ReplicaPlacement } from "./topology.ts";

/** The most candidates for one replica in one epoch. */
export const CANDIDATES_MAX = 32;

const FIRST_CANDIDATE = 1_000_000_000;

/**
 * Returns the generation of a candidate. `epoch` is the topology's epoch when the candidate is created. `number` is at
 * least 0 and less than CANDIDATES_MAX.
 */
export function candidateGeneration(epoch: number, number: number): number {
  return FIRST_CANDIDATE + epoch * CANDIDATES_MAX + number;
}

/** Whether the object with this generation may replace `replica` in the topology that follows `epoch`. */
export function isCandidateFor(
  replica: Pick<ReplicaPlacement, "generation">,
  generation: number,
  epoch: number,
): boolean {
  const earliest = earliestEpochOf(generation);
  return generation >= FIRST_CANDIDATE && earliest > earliestEpochOf(replica.generation) && earliest <= epoch + 1;
}

/** Whether the object with this generation is a candidate that a shard may list when it is added in `epoch`. */
export function isCandidateIn(generation: number, epoch: number): boolean {
  return Number.isInteger(generation) && generation >= FIRST_CANDIDATE && earliestEpochOf(generation) <= epoch;
}

/** The first epoch whose topology can list an object with this generation. */
export function earliestEpochOf(generation: number): number {
  if (generation < FIRST_CANDIDATE) return generation - FIRST_GENERATION;
  return Math.floor((generation - FIRST_CANDIDATE) / CANDIDATES_MAX) + 1;
}
