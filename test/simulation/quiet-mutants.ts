// Known mistakes of groups that serve lone requests in their sleep. See mutant-list.ts.

import type { Mutant } from "./mutate.ts";

export const QUIET_MUTANTS: readonly Mutant[] = [
  {
    name: "restarted-leader-goes-on-in-its-term",
    mistake: "a leader that lost its memory asks for votes of the term in which it led before",
    file: "durable/raft/transitions.ts",
    find: "replica.raiseTerm(replica.term + 1);",
    replace: "if (!replica.isQuietElection) replica.raiseTerm(replica.term + 1);",
    workload: "quiet",
  },
  {
    name: "votes-confirm-later-reads",
    mistake: "the votes of an election confirm reads that arrived after them",
    file: "durable/raft/replica.ts",
    find: "arrivalTerm < this.term",
    replace: "arrivalTerm <= this.term",
    workload: "quiet",
  },
  {
    name: "quiet-leader-ignores-open-entries",
    mistake:
      "a leader that was elected in its sleep answers reads although entries with values may be committed that it has not applied",
    file: "durable/raft/transitions.ts",
    find: "if (replica.isQuietElection && hasOnlyEmptyEntriesOpen(replica)) {",
    replace: "if (replica.isQuietElection) {",
    workload: "quiet",
  },
  {
    name: "lone-write-on-one-replica",
    mistake: "a sleeping leader acknowledges a write that it alone has stored",
    file: "durable/raft/leader.ts",
    find: "const index = quorumValue(replica.membership.voters, (id) =>\n    id === replica.id ? replica.log.stableIndex",
    replace:
      "const index = quorumValue(replica.membership.voters, (id) =>\n    id === replica.id || replica.asleep ? replica.log.stableIndex",
    workload: "quiet",
  },
];
