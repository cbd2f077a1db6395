// Known mistakes about distance, each as a change of one snippet of production code (see mutate.ts): who is far away counts as dead.

import type { Mutant } from "./mutate.ts";

const ANSWER_TIMER = "routing/health/answer-timer.ts";
const ELECTION = "durable/raft/election.ts";
const CALL_ROUND = "worker/shards/call/call-round.ts";
const GROUP_WAKER = "durable/shard/leadership/group-waker.ts";
const LEADER_STATE = "durable/raft/leader-state.ts";
const PROBE = "durable/shard/leadership/leader-probe.ts";

export const FAR_MUTANTS: readonly Mutant[] = [
  {
    name: "fixed-patience",
    mistake: "an edge takes 250 ms of silence for death, wherever the replica is",
    file: ANSWER_TIMER,
    find: "return Math.min(timeoutMs, Math.max(TIMEOUT_MS_MAX, this.#leastMs));",
    replace: "return Math.min(timeoutMs, this.#leastMs);",
    workload: "far",
  },
  {
    name: "patience-is-the-mean",
    mistake: "an edge waits for as long as answers take in the mean, so that every other one is late",
    file: ANSWER_TIMER,
    find: "Math.max(this.#leastMs, this.#meanMs + Math.max(grainMs, DEVIATIONS * deviationMs)) * this.#backoff;",
    replace: "Math.max(this.#leastMs, this.#meanMs) * this.#backoff;",
    workload: "far",
  },
  {
    name: "hedges-as-if-near",
    mistake: "a read is sent to a second replica before the answer of a distant one can be there",
    file: CALL_ROUND,
    find: "const travelMs = ROUND_TRIP_MARGIN * member.roundTripMs;",
    replace: "const travelMs = 0;",
    workload: "far",
  },
  {
    name: "believes-the-edge",
    mistake: "a replica in a sleeping group takes its leader for dead because an edge says so",
    file: PROBE,
    find: "return isMissing && core.heardMs <= startedMs;",
    replace: "return core.heardMs <= startedMs;",
    workload: "far",
  },
  {
    name: "accusation-wakes-sleepers",
    mistake: "replicas that sleep without a leader elect one because an edge misses it, though no client needs any",
    file: GROUP_WAKER,
    find: "if (leader === undefined && core.asleep) return;",
    replace: "if (leader === undefined && core.asleep) this.#wake();",
    workload: "far",
  },
  {
    name: "campaigns-against-the-winner",
    mistake: "a voter that has not heard yet of the leader it has voted for campaigns against it, and helps others to",
    file: ELECTION,
    find: "    replica.suspectsLeader = true;\n    replica.winnerDueMs = replica.nowMs + leaderAnswerMs(replica.config);\n",
    replace: "",
    workload: "far",
  },
  {
    name: "silence-is-death",
    mistake: "a follower campaigns because its leader, whom no client needs, has sent nothing for a while",
    file: "durable/raft/election-timer.ts",
    find: "if (replica.leader !== undefined) {",
    replace: "if (replica.leader === replica.id) {",
    workload: "far",
  },
  {
    name: "misses-answers-to-nothing",
    mistake: "a leader steps down because no member has answered for a while, although it has asked none",
    file: LEADER_STATE,
    find: "const sinceMs = voter === id ? undefined : this.progress.get(voter)?.unansweredSinceMs;",
    replace: "const sinceMs = voter === id ? undefined : this.progress.get(voter)?.ackedSentAtMs;",
    workload: "far",
  },
];
