// Mutants of leader leases and the consistency levels of reads.

import type { Mutant } from "./mutate.ts";

export const LEADER_LEASES: readonly Mutant[] = [
  {
    name: "obeys-transfer-of-earlier-term",
    mistake: "a follower obeys a leadership transfer from an earlier term",
    file: "durable/raft/raft-node.ts",
    find: 'message.kind === "timeout_now" && message.term === replica.term',
    replace: 'message.kind === "timeout_now"',
    workload: "leases",
  },
  {
    name: "lease-kept-after-stepping-down",
    mistake: "a leader keeps its lease after it steps down",
    file: "durable/raft/transitions.ts",
    find: "replica.leaderState = undefined;",
    replace: "",
  },
  {
    name: "lease-kept-when-quiescent",
    mistake: "a leader keeps its lease after its group has quiesced",
    file: "durable/raft/leader-state.ts",
    find: "if (this.leaseForfeited || replica.quiescent) return 0;",
    replace: "if (this.leaseForfeited) return 0;",
    workload: "leases",
  },
  {
    name: "lease-outlives-promise",
    mistake: "the leader's lease lasts longer than its followers' promises",
    file: "durable/raft/leader-state.ts",
    find: "return sentAtMs + grantedMs * (1 - CLOCK_DRIFT_MAX);",
    replace: "return sentAtMs + 2 * grantedMs * (1 - CLOCK_DRIFT_MAX);",
  },
  {
    name: "read-index-without-round",
    mistake: "a strong read without a lease skips the quorum round",
    file: "durable/raft/leader.ts",
    find: "if (leader.leaseHeld(replica)) {",
    replace: "if (replica.commitIndex >= leader.readableFrom) {",
    workload: "quiet",
  },
  {
    name: "read-ignores-uncommitted-tail",
    mistake: "a leader elected while quiescent serves reads although entries in its log may be committed",
    file: "durable/raft/transitions.ts",
    find: "if (replica.quiescent && replica.commitIndex === log.lastIndex)",
    replace: "if (replica.quiescent)",
    workload: "quiet",
  },
  {
    name: "reply-names-uncommitted-index",
    mistake: "a reply names the last index of the log instead of the applied index",
    file: "durable/shard/mechanisms/request-guard.ts",
    find: "index: appliedIndex,",
    replace: "index: core.status.lastIndex,",
  },
  {
    name: "near-cache-ignores-bound",
    mistake: "the near cache ignores how stale an entry already was when it was cached",
    file: "worker/near-cache/serving.ts",
    find: "return ageOf(cached, lookup) <= boundOf(lookup);",
    replace: "return nowMs - cached.startedMs <= EVENTUAL_MS;",
  },
  {
    name: "expiry-by-own-clock",
    mistake: "a follower expires entries by its own clock",
    file: "durable/shard/mechanisms/shard-clock.ts",
    find: "countedOn(reading, nowMs)",
    replace: "nowMs",
  },
];
