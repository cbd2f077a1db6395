// Known mistakes about read replicas, each as a change of one snippet of production code (see mutate.ts).

import type { Mutant } from "./mutate.ts";

const OBSERVERS = "durable/raft/read-replicas/observers.ts";
const OBSERVING = "durable/raft/read-replicas/observing.ts";
const READ_LEASES = "durable/raft/read-replicas/read-leases.ts";
const HELD_REPLIES = "durable/shard/read-replicas/held-replies.ts";
const OBSERVED_READS = "durable/shard/read-replicas/observed-reads.ts";

export const READER_MUTANTS: readonly Mutant[] = [
  {
    name: "reader-ignores-the-bookmark",
    mistake: "a read replica answers a session read without what the session has seen",
    file: OBSERVED_READS,
    find: 'const index = level === "session" || isStrong ? (after?.index ?? 0) : 0;',
    replace: "const index = 0;",
    workload: "readers",
  },
  {
    name: "news-before-the-majority",
    mistake: "a read replica gets entries as committed that only the leader has",
    file: OBSERVERS,
    find: "const { log, commitIndex, config } = replica;",
    replace: "const { log, config } = replica;\n  const commitIndex = log.lastIndex;",
    workload: "readers",
  },
  {
    name: "fresh-as-of-the-arrival",
    mistake: "a read replica takes its data for as fresh as the message that has just come, however long it travelled",
    file: OBSERVING,
    find: "Math.max(replica.freshAsOfMs, message.freshAsOfMs);",
    replace: "replica.nowMs;",
    workload: "readers",
  },
  {
    name: "eventual-means-for-ever",
    mistake: "a read replica that its leader has forgotten goes on answering from what it has",
    file: OBSERVED_READS,
    find: "Math.min(boundMs, OBSERVED_AGE_MS_MAX) : OBSERVED_AGE_MS_MAX;",
    replace: "Math.min(boundMs, OBSERVED_AGE_MS_MAX) : Number.POSITIVE_INFINITY;",
    workload: "readers",
  },
  {
    name: "fresh-with-entries-missing",
    mistake: "a read replica takes itself for fresh although only the first part of the news has come",
    file: OBSERVING,
    find: "message.instance === replica.instance && replica.commitIndex >= message.commit",
    replace: "message.instance === replica.instance",
    workload: "readers",
  },
  {
    name: "shown-before-every-holder-has-it",
    mistake: "a leader shows a write that a read replica with a lease does not have yet",
    file: HELD_REPLIES,
    find: "return this.settled(shownBy(reply))?.then(() => reply) ?? reply;",
    replace: "return reply;",
    workload: "readers",
  },
  {
    name: "one-holder-for-all",
    mistake: "a write is shown as soon as one read replica has it, although others with a lease lack it",
    file: READ_LEASES,
    find: "    const held = this.#held.get(holder);\n    if (held !== undefined) held.index",
    replace: "    for (const held of this.#held.has(holder) ? this.#held.values() : []) held.index",
    workload: "readers",
  },
  {
    name: "new-leader-knows-no-leases",
    mistake: "a new leader shows writes although leases of the last leader are not over",
    file: READ_LEASES,
    find: "mayBeOut ? nowMs + SETTLED_AFTER_MS : Number.NEGATIVE_INFINITY",
    replace: "Number.NEGATIVE_INFINITY",
    workload: "readers",
  },
  {
    name: "lease-that-outlasts",
    mistake: "a read replica uses its lease for longer than the leader waits",
    file: OBSERVING,
    find: "message.freshAsOfMs + HELD_LEASE_MS",
    replace: "message.freshAsOfMs + 2 * HELD_LEASE_MS",
    workload: "readers",
  },
  {
    name: "lease-with-entries-missing",
    mistake:
      "a leader takes an entry for received because the read replica got a lease with it, although the news was lost",
    file: READ_LEASES,
    find: "index: held?.index ?? index",
    replace: "index",
    workload: "readers",
  },
  {
    name: "holder-shows-it-first",
    mistake: "a read replica shows a write before the other read replicas have it",
    file: HELD_REPLIES,
    find: "return leaderState?.readLeases.settledIndex(nowMs) ?? settledIndex;",
    replace: "return leaderState?.readLeases.settledIndex(nowMs) ?? Number.POSITIVE_INFINITY;",
    workload: "readers",
  },
  {
    name: "purge-that-passes-holders-by",
    mistake: "a purge is acknowledged although read replicas still show what it has deleted",
    file: HELD_REPLIES,
    find: 'this.#everywhere.includes(mutation.scope.namespace) ? "all" : []',
    replace: "[]",
    workload: "readers",
  },
];
