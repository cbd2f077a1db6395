// Pure. Incarnations of a cluster. A cluster that has lost its home for good continues in the next incarnation, with
// the data of its standbys. Each incarnation has epochs, generations and log positions far above those of the
// incarnation before. So every object has a new name, and any message or data from the lost home is older than anything
// of the new one. The incarnation is a variable, so that each isolate and each object starts with it, even if the
// Directory is lost too.

import type { Region } from "../regions/region.ts";

export interface Incarnation {
  /** From 1. */
  readonly number: number;
  /** Region with the standbys from which this incarnation began. Undefined in the first incarnation. */
  readonly from: Region | undefined;
  /** Shards whose data the operator has given up. They begin empty, and their standbys are never asked. */
  readonly abandoned: readonly number[];
}

export const FIRST_INCARNATION: Incarnation = { number: 1, from: undefined, abandoned: [] };

/** Number of topology epochs in an incarnation. */
const EPOCHS_PER_INCARNATION = 2 ** 20;

/** The last epochs of an incarnation are reserved for completing moves and removals that have already begun. */
const EPOCHS_RESERVED = 2 ** 14;

/** The highest incarnation. Its generations have nine digits, and its log positions and versions have 15. */
export const INCARNATIONS_MAX = 200;

/**
 * How far log indexes, terms and versions jump with a new incarnation, because the lost home may have issued values
 * that no standby has seen. At a million a second, the lost home would need 12 days to issue this many.
 *
 * Fill tokens contain a revision modulo 2^39 (fill-token.ts). The added 2^31 keeps every multiple of the stride, up to
 * INCARNATIONS_MAX, far from a multiple of 2^39. So a token of a lost home never looks like a recent one.
 */
export const INCARNATION_STRIDE = 2 ** 40 + 2 ** 31;

/**
 * Returns the value with which a log index, term or revision continues in `incarnation`. `copied` is its value in the
 * standby, and is raised to at least the start of the lost incarnation's range. It may be far below that, if the
 * standby is empty, or belongs to a new shard that had not yet received its first slot.
 */
export function continuedIn(incarnation: number, copied: number): number {
  return Math.max(copied, (incarnation - 2) * INCARNATION_STRIDE) + INCARNATION_STRIDE;
}

/** The epoch of the topology that follows from the variables of an incarnation. */
export function firstEpochOf(incarnation: number): number {
  return (incarnation - 1) * EPOCHS_PER_INCARNATION;
}

/** Number of the incarnation to which `epoch` belongs. */
export function incarnationNumberOf(epoch: number): number {
  return Math.floor(epoch / EPOCHS_PER_INCARNATION) + 1;
}

/**
 * Whether a topology change may be published as `epoch`. Epochs must stay within their incarnation, because object
 * names are derived from them.
 */
export function isEpochAvailable(epoch: number): boolean {
  return epoch % EPOCHS_PER_INCARNATION < EPOCHS_PER_INCARNATION - EPOCHS_RESERVED;
}

/** The first epoch of the incarnation to which `epoch` belongs. */
export function incarnationStartOf(epoch: number): number {
  return epoch - (epoch % EPOCHS_PER_INCARNATION);
}
