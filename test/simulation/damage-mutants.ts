// Known mistakes in what a replica does about altered storage, each as a change of one snippet of production code (see mutate.ts).
// They are searched for in worlds in which stored rows are altered.

import type { Mutant } from "./mutate.ts";

const workload = "rot";

export const DAMAGE_MUTANTS: readonly Mutant[] = [
  {
    name: "log-row-not-checked",
    mistake: "a row of the log is taken for what was written, whatever its checksum says",
    file: "durable/raft/log/log-row.ts",
    find: "return logRowChecksum(entry, commitIndex) === checksum ? entry : undefined;",
    replace: "return entry;",
    workload,
  },
  {
    name: "votes-for-less-than-it-lost",
    mistake: "a replica that has lost acknowledged entries votes for a candidate that has only what it has left",
    file: "durable/raft/log/log.ts",
    find: "if (!this.#reachesLost(lastIndex, lastTerm)) return false;",
    replace: "",
    workload,
  },
  {
    name: "leads-without-what-it-lost",
    mistake: "a replica that has lost acknowledged entries stands for election",
    file: "durable/raft/election.ts",
    find: "if (replica.log.lost !== undefined) {",
    replace: "if (replica.nowMs < 0) {",
    workload,
  },
];
