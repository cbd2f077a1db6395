// Mutants of Raft: elections, log replication and snapshots.

import type { Mutant } from "./mutate.ts";

export const RAFT: readonly Mutant[] = [
  {
    name: "vote-not-persisted",
    mistake: "the term is persisted without the vote",
    file: "durable/shard/driver.ts",
    find: "this.#storage.saveHardState(interim ?? ready.hardState)",
    replace: "this.#storage.saveHardState({ ...(interim ?? ready.hardState), vote: undefined })",
    workload: "elections",
  },
  {
    name: "votes-twice",
    mistake: "a replica votes for two candidates in one term",
    file: "durable/raft/election.ts",
    find: "const mayVote = replica.vote === undefined || replica.vote === message.from;",
    replace: "const mayVote = true;",
  },
  {
    name: "votes-for-outdated-log",
    mistake: "a replica votes without comparing logs (Raft, section 5.4.1)",
    file: "durable/raft/log/log.ts",
    find: "return lastTerm > this.#lastTerm || (lastTerm === this.#lastTerm && lastIndex >= this.#lastIndex);",
    replace: "return lastTerm >= 0 && lastIndex >= 0;",
  },
  {
    name: "half-is-a-majority",
    mistake: "half of the voters count as a majority",
    file: "routing/topology/quorum.ts",
    find: "return Math.floor(voters / 2) + 1;",
    replace: "return Math.max(1, Math.floor(voters / 2));",
  },
  {
    name: "log-truncated-past-commit",
    mistake: "a delayed append truncates committed entries",
    file: "durable/raft/follower.ts",
    find: "(entry) => entry.index > replica.commitIndex && log.term(entry.index) !== entry.term,",
    replace: "(entry) => entry.index > 0,",
  },
  {
    name: "counts-what-was-sent",
    mistake: "the response to one append acknowledges every entry sent so far",
    file: "durable/raft/leader.ts",
    find: "if (progress.maybeUpdate(message.index)) maybeCommit(replica, leader);",
    replace: "if (progress.maybeUpdate(Math.max(message.index, progress.next - 1))) maybeCommit(replica, leader);",
  },
  {
    name: "delayed-append-truncates",
    mistake: "a delayed append truncates later entries that were already acknowledged",
    file: "durable/raft/follower.ts",
    find: "(entry) => entry.index > replica.commitIndex && log.term(entry.index) !== entry.term,",
    replace: "(entry) => entry.index > replica.commitIndex,",
  },
  {
    name: "commits-unmatched-entries",
    mistake: "a follower commits entries that it has not matched against the leader's log",
    file: "durable/raft/follower.ts",
    find: "replica.commitTo(Math.min(message.commit, lastNew));",
    replace: "replica.commitTo(Math.min(message.commit, log.lastIndex));",
  },
  {
    name: "skips-log-matching",
    mistake: "a follower does not check the term of the previous entry",
    file: "durable/raft/follower.ts",
    find: "log.term(message.prevIndex) === message.prevTerm;",
    replace: "log.term(message.prevIndex) !== undefined;",
  },
  {
    name: "acknowledges-before-persisting",
    mistake: "a follower acknowledges entries before it persists them",
    file: "durable/shard/driver.ts",
    find: "if (ready.entries.length > 0) this.#storage.appendLog(ready.entries, this.core.status.commitIndex);",
    replace:
      "if (ready.entries.length > 0) queueMicrotask(() => this.#storage.appendLog(ready.entries, this.core.status.commitIndex));",
  },
  {
    name: "zombie-acknowledges",
    mistake: "a replaced instance of an object acknowledges an append",
    file: "durable/raft/follower.ts",
    find: 'replica.outbox.requireFenceCheck();\n  replica.outbox.send({\n    kind: "append_reply",',
    replace: 'replica.outbox.send({\n    kind: "append_reply",',
  },
  {
    name: "snapshot-parts-in-any-order",
    mistake: "the last part of a snapshot completes it although earlier parts are missing",
    file: "durable/shard/maintenance/snapshot-stream.ts",
    find: 'if (ahead >= PARTS_IN_FLIGHT_MAX || (part.isLast && ahead > 0)) return "out_of_order";',
    replace: "",
    workload: "snapshots",
  },
  {
    name: "snapshot-of-two-states",
    mistake: "a snapshot stream continues after a checkpoint has changed the tables",
    file: "durable/shard/maintenance/checkpoints.ts",
    find: 'core.status.term === term && core.status.role === "leader" && storage.checkpointIndex === index;',
    replace: 'core.status.term === term && core.status.role === "leader";',
    workload: "snapshots",
  },
  {
    name: "restarted-leader-reuses-term",
    mistake: "a restarted leader campaigns in the term that it led before",
    file: "durable/raft/transitions.ts",
    find: "replica.raiseTerm(replica.term + 1);",
    replace: 'if (kind !== "quiescent") replica.raiseTerm(replica.term + 1);',
    workload: "quiet",
  },
  {
    name: "idle-leader-commits-alone",
    mistake: "the leader of an idle group acknowledges a write that only it has stored",
    file: "durable/raft/leader.ts",
    find: "const index = quorumValue(replica.membership.voters, (id) =>\n    id === replica.id ? replica.log.stableIndex",
    replace:
      "const index = quorumValue(replica.membership.voters, (id) =>\n    id === replica.id || replica.quiescent ? replica.log.stableIndex",
    workload: "quiet",
  },
];
