// Mutants of membership changes.

import type { Mutant } from "./mutate.ts";

export const MEMBERSHIP: readonly Mutant[] = [
  {
    name: "learner-counts",
    mistake: "a learner counts towards the majority",
    file: "durable/raft/leader.ts",
    find: "const index = quorumValue(replica.membership.voters, (id) =>",
    replace: "const index = quorumValue([...replica.membership.voters, ...replica.membership.learners], (id) =>",
  },
  {
    name: "two-changes-at-once",
    mistake: "a membership change starts before the previous one is committed",
    file: "durable/raft/raft-node.ts",
    find: 'if (!replica.isMembershipCommitted) return { ok: false, reason: "the previous change is not committed yet" };',
    replace: "",
    workload: "members",
  },
  {
    name: "new-member-bootstraps",
    mistake: "a replica that joins a running group starts as a voter of the initial configuration",
    file: "durable/shard/host/ownership.ts",
    find: "const isBootstrap = since === createdIn;",
    replace: "const isBootstrap = since >= 0;",
  },
];
