// Mutants of the rule that only evictable values are evicted.

import type { Mutant } from "./mutate.ts";

export const EVICTION: readonly Mutant[] = [
  {
    name: "evicts-kept-value",
    mistake: "the collector chooses its victims among all values of a namespace that has evictable ones",
    file: "durable/shard/admission/kept-data.ts",
    find: 'return eviction === "flagged" ? extras?.isEvictable === true : eviction === "all";',
    replace: 'return eviction !== "none";',
    workload: "full",
  },
  {
    name: "full-shard-evicts-kept-value",
    mistake: "a shard above its budget takes plain values for evictable ones",
    file: "durable/shard/maintenance/evictor.ts",
    find: 'kept.isEvictable(row, "budget")',
    replace: 'kept.isEvictable({ key: row.key, extras: { isEvictable: true } }, "budget")',
    deployment: { workloads: ["capacity"], faults: [] },
  },
  {
    name: "end-user-takes-reserve",
    mistake: "end users may fill a whole limit with kept values",
    file: "durable/shard/admission/shortage.ts",
    find: "const shareBytes = limitBytes * END_USER_SHARE;",
    replace: "const shareBytes = 2 * limitBytes;",
    deployment: { workloads: ["capacity"], faults: [] },
  },
  {
    name: "flag-not-moved",
    mistake: "the rows of a slot arrive at its new owner without their flag",
    file: "durable/store/commands/moves.ts",
    find: "{ ...row.extras, purgeRevision: revision }",
    replace: "{ ...row.extras, isEvictable: undefined, purgeRevision: revision }",
    workload: "reshard",
  },
  {
    name: "append-stays-evictable",
    mistake: "an append or increment leaves the flag of an evictable value",
    file: "durable/store/commands/target.ts",
    find: "const { isEvictable: _, ...own } =",
    replace: "const own =",
    workload: "reshard",
  },
  {
    name: "evictable-count-lost-at-restart",
    mistake: "a replica that starts from a checkpoint counts no evictable keys",
    file: "durable/store/state/usage.ts",
    find: "{ keys, bytes, pinnedBytes, evictableBytes, evictableKeys, recordBytes, recordHours, owner }",
    replace: "{ keys, bytes, pinnedBytes, evictableBytes, evictableKeys: 0, recordBytes, recordHours, owner }",
    workload: "reshard",
  },
];
