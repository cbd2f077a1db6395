// Mutants of the order of a batch's writes.

import type { Mutant } from "./mutate.ts";

export const BATCHES: readonly Mutant[] = [
  {
    name: "one-increment-lifts-the-order",
    mistake: "the writes of a key may change places if one of them is an increment",
    file: "common/keys/batch-order.ts",
    find: "commutes || positions.length < 2",
    replace: 'positions.some((at) => operations[at]?.kind === "increment") || positions.length < 2',
    deployment: { workloads: ["batches"], faults: [] },
  },
  {
    name: "bounded-increments-commute",
    mistake: "an increment with a bound may run after a later one",
    file: "common/keys/batch-order.ts",
    find: " && !isBounded",
    replace: "",
    deployment: { workloads: ["batches"], faults: [] },
  },
  {
    name: "increments-never-commute",
    mistake: "a new increment is given up because a redelivered one follows it",
    file: "common/keys/batch-order.ts",
    find: "commutes: true",
    replace: "commutes: false",
    deployment: { workloads: ["batches"], faults: [] },
  },
];
