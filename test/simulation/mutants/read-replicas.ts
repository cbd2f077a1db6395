// Mutants of read replicas.

import type { Mutant } from "./mutate.ts";

export const READ_REPLICAS: readonly Mutant[] = [
  {
    name: "read-replica-ignores-bookmark",
    mistake: "a read replica serves a session read without waiting for its bookmark",
    file: "durable/shard/read-replicas/observed-reads.ts",
    find: 'const index = level === "session" || isStrong ? (after?.index ?? 0) : 0;',
    replace: "const index = 0;",
    workload: "readers",
  },
  {
    name: "ships-uncommitted-entries",
    mistake: "a read replica receives uncommitted entries as committed",
    file: "durable/raft/read-replicas/observers.ts",
    find: "const { log, commitIndex, config } = replica;",
    replace: "const { log, config } = replica;\n  const commitIndex = log.lastIndex;",
    workload: "readers",
  },
  {
    name: "fresh-with-entries-missing",
    mistake: "a read replica counts as fresh after receiving only some of the committed entries",
    file: "durable/raft/read-replicas/observing.ts",
    find: "message.instance === replica.instance && replica.commitIndex >= message.commit",
    replace: "message.instance === replica.instance",
    workload: "readers",
  },
  {
    name: "visible-before-lease-holders",
    mistake: "a write is visible before a read replica with a lease has it",
    file: "durable/shard/read-replicas/held-replies.ts",
    find: "return this.settled(shownBy(reply))?.then(() => reply) ?? reply;",
    replace: "return reply;",
    workload: "readers",
  },
  {
    name: "new-leader-ignores-read-leases",
    mistake: "a new leader exposes writes before its predecessor's read leases have expired",
    file: "durable/raft/read-replicas/read-leases.ts",
    find: "mayBeOut ? nowMs + SETTLED_AFTER_MS : Number.NEGATIVE_INFINITY",
    replace: "Number.NEGATIVE_INFINITY",
    workload: "readers",
  },
];
