// Pure. The stores that the benchmark compares. Each is a service of the same three processes.

export const STORES = ["apart", "together", "plain"] as const;
export type Store = (typeof STORES)[number];

export const TITLES: Readonly<Record<Store, string>> = {
  apart: "Halo, replicas in three processes",
  together: "Halo, replicas in one process",
  plain: "One Durable Object",
};

export const PROCESSES = [0, 1, 2] as const;

export function byStore<T>(valueFor: (store: Store) => T): Record<Store, T> {
  return { apart: valueFor("apart"), together: valueFor("together"), plain: valueFor("plain") };
}

/** Where the objects of a store run. */
export interface Placement {
  /** The process of each voter, by the number of its replica. The plain object counts as one voter. */
  readonly processes: readonly number[];
  /** The number of the replica that takes the writes. */
  readonly leader: number;
}

/**
 * Checks that killing the process `victim` would measure what the store's title says. Returns the problem, or undefined
 * if there is none.
 */
export function placementProblem(store: Store, { processes, leader }: Placement, victim: number): string | undefined {
  const expected = store === "apart" ? PROCESSES.length : 1;
  if (new Set(processes).size !== expected) return `${TITLES[store]}: the objects are in processes ${processes}`;
  if (processes[leader] === victim) return undefined;
  return `${TITLES[store]}: process ${processes[leader]} takes the writes, not process ${victim}`;
}
