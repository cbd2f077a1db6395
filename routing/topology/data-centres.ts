// Pure. Chooses the data centres of a shard's voters. Voters that share a data centre or an isolate fail together.

import { quorumSize } from "./quorum.ts";

/**
 * The number of objects that a placement search compares for each voter, including the voter's present object. With the
 * published distribution of objects over data centres, nearly every shard then finds its best placement.
 */
export const OBJECTS_PER_VOTER = 9;

/** The gain in latency that is worth copying a shard to a new object. Smaller gains are within the error of measurement. */
const REPLACEMENT_MS = 2;

export interface Located {
  readonly dataCentre: string;
  /** Random id of the object's isolate. Absent: not known. */
  readonly isolate?: string | undefined;
}

/** The round trip in milliseconds between two objects, by their data centres, which may be the same. */
export type RoundTripMs = (from: string, to: string) => number;

/**
 * Returns one object for each voter. `options`: for each voter, its present object and then its candidates. The first
 * voter is the preferred leader.
 *
 * The result has the fewest voters in one data centre, then the most data centres, then the most isolates, then the
 * lowest latency. The latency of the preferred leader counts as much as the mean of all voters, any of which may lead
 * after a failover.
 */
export function choosePlacement<T extends Located>(
  options: readonly (readonly T[])[],
  roundTripMs: RoundTripMs,
): readonly T[] {
  // Keeps only the first of each voter's equivalent objects, which is the present object if that is among them. Objects
  // in one data centre are equivalent, unless one of them shares an isolate with another voter.
  const distinct = options.map((objects) => {
    const taken = options.flatMap((others) => (others === objects ? [] : (others[0]?.isolate ?? [])));
    const isTaken = ({ isolate }: T) => isolate !== undefined && taken.includes(isolate);
    const isLike = (one: T, other: T) => one.dataCentre === other.dataCentre && isTaken(one) === isTaken(other);
    return objects.filter((object) => object === objects.find((other) => isLike(object, other)));
  });
  let best: { readonly voters: readonly T[]; readonly cost: readonly number[] } | undefined;
  for (const voters of combinations(distinct)) {
    const latencies = quorumRoundTripsMs(voters, roundTripMs);
    const meanMs = latencies.reduce((sum, ms) => sum + ms, 0) / voters.length;
    const replacements = voters.filter((voter, at) => voter !== options[at]?.[0]).length;
    const cost = [...crowdingOf(voters), (latencies[0] ?? 0) + meanMs + replacements * REPLACEMENT_MS];
    if (best === undefined || isLower(cost, best.cost)) best = { voters, cost };
  }
  if (best === undefined) throw new Error("every voter has its present object");
  return best.voters;
}

/** Whether each voter has a data centre of its own. */
export function areApart(voters: readonly Located[]): boolean {
  return new Set(voters.map(({ dataCentre }) => dataCentre)).size === voters.length;
}

/** Whether `voters` are better spread over data centres and isolates than `others`, so that fewer fail together. */
export function isFurtherApart(voters: readonly Located[], others: readonly Located[]): boolean {
  return isLower(crowdingOf(voters), crowdingOf(others));
}

/** The most voters in one data centre, and the negated numbers of data centres and of isolates. Lower is better. */
function crowdingOf(voters: readonly Located[]): readonly number[] {
  const dataCentres = voters.map(({ dataCentre }) => dataCentre);
  const sizes = [...new Set(dataCentres)].map((one) => countOf(one, dataCentres));
  const isolates = new Set(voters.map(({ isolate }, at) => isolate ?? at));
  return [Math.max(...sizes), -sizes.length, -isolates.size];
}

/** For each voter, the round trip to its nearest majority. A write waits that long if this voter leads. */
export function quorumRoundTripsMs(voters: readonly Located[], roundTripMs: RoundTripMs): readonly number[] {
  return voters.map((from, own) => {
    const times = voters.map((to, at) => (at === own ? 0 : roundTripMs(from.dataCentre, to.dataCentre)));
    return times.sort((one, other) => one - other)[quorumSize(voters.length) - 1] ?? 0;
  });
}

/**
 * Returns the data centre whose loss would leave a shard of several voters without a majority, or undefined if none is
 * known. `dataCentres` has the data centre of each voter, or null where it is unknown.
 */
export function dataCentreOfMajority(dataCentres: readonly (string | null)[]): string | undefined {
  if (dataCentres.length === 1) return undefined;
  const isMajority = (one: string | null) => countOf(one, dataCentres) >= quorumSize(dataCentres.length);
  return dataCentres.find(isMajority) ?? undefined;
}

function countOf<T>(one: T, all: readonly T[]): number {
  return all.filter((other) => other === one).length;
}

/**
 * Yields every way to pick one item from each list. Later lists vary first, so that among placements of equal cost, one
 * that leaves the preferred leader in place comes first.
 */
function* combinations<T>([first, ...others]: readonly (readonly T[])[]): Generator<readonly T[]> {
  if (first === undefined) return yield [];
  for (const one of first) for (const rest of combinations(others)) yield [one, ...rest];
}

/** Compares lexicographically. */
function isLower(one: readonly number[], other: readonly number[]): boolean {
  const difference = one.map((value, at) => value - (other[at] ?? 0)).find((each) => each !== 0);
  return difference !== undefined && difference < 0;
}
