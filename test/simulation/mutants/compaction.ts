// Mutants of periodic compaction.

import type { Mutant } from "./mutate.ts";

export const COMPACTION: readonly Mutant[] = [
  {
    name: "compaction-skips-standby",
    mistake: "the health check records the standby's rewrite as done, but never asks for it",
    file: "worker/health-check/compaction.ts",
    find: "this.#rewriteEach(STANDBY_COPY, standby)",
    replace: "this.#rewriteEach(STANDBY_COPY, [])",
    deployment: { workloads: ["erasure"], faults: [] },
  },
  {
    name: "compaction-drops-entry-early",
    mistake: "a rewrite also drops the first log entry after the compaction point",
    file: "durable/persistence/sql-storage.ts",
    find: "const kept = this.entries(this.#snapshot.index + 1, last, Number.POSITIVE_INFINITY);",
    replace: "const kept = this.entries(this.#snapshot.index + 1, last, Number.POSITIVE_INFINITY).slice(1);",
    workload: "compaction",
  },
];
