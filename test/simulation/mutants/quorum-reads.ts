// Mutants of strong reads from a majority.

import type { Mutant } from "./mutate.ts";

const RULE = "durable/wire/quorum-read.ts";
const ANSWER = "durable/shard/reads/quorum-path.ts";

export const QUORUM_READS: readonly Mutant[] = [
  {
    name: "minority-answers",
    mistake: "a quorum read accepts the answers of a minority",
    file: RULE,
    find: "<= 0).length < needed) continue;",
    replace: "<= 0).length < needed - 1) continue;",
    workload: "quorum",
  },
  {
    name: "older-log-answers",
    mistake: "a quorum read takes the result of a replica whose log is older than another in its majority",
    file: RULE,
    find: "voters.filter((other) => compareLogs(other.last, last) <= 0).length < needed",
    replace: "voters.length < needed",
    workload: "quorum",
  },
  {
    name: "uncommitted-entry-shown",
    mistake: "a quorum read shows a change that may be uncommitted",
    file: RULE,
    find: "if (!result.isPending) return { result };",
    replace: "return { result };",
    workload: "quorum",
  },
  {
    name: "one-copy-proves-commit",
    mistake: "a quorum read takes an entry for committed that one replica holds",
    file: RULE,
    find: '(state) => state === "released").length >= needed;',
    replace: '(state) => state === "released").length >= 1;',
    workload: "quorum",
  },
  {
    name: "majority-of-former-voters",
    mistake: "a quorum read counts a majority of three voters after the group has grown",
    file: RULE,
    find: "const needed = quorumSize(result.voters.length);",
    replace: "const needed = quorumSize(Math.min(3, result.voters.length));",
    workload: "quorum",
  },
  {
    name: "shown-before-lease-holder-knows",
    mistake: "a quorum read shows an entry of an awake leader, whose lease reads do not show it yet",
    file: "durable/raft/raft-state.ts",
    find: "isEndReleased: this.hasEndOfItsTerm && this.leasesReleased,",
    replace: "isEndReleased: this.hasEndOfItsTerm,",
    workload: "quorum",
  },
  {
    name: "late-copy-proves-commit",
    mistake: "a quorum read takes an entry for committed that a majority has received only in a later term (figure 8)",
    file: "durable/raft/raft-state.ts",
    find: "isEndReleased: this.hasEndOfItsTerm && this.leasesReleased,",
    replace: "isEndReleased: this.leasesReleased,",
    workload: "quorum",
  },
  {
    name: "leader-reads-behind-quorum-read",
    mistake: "a leader serves reads without the entry that it proposed while quiescent, which a quorum read has shown",
    file: "durable/raft/raft-node.ts",
    find: "if (replica.quiescent) leader.readableFrom = entry.index;",
    replace: "",
    workload: "quorum",
  },
  {
    name: "lease-behind-quorum-read",
    mistake: "a woken leader uses its lease before that entry is committed",
    file: "durable/raft/leader-state.ts",
    find: "Math.max(this.leadership.startIndex, this.readableFrom)",
    replace: "this.leadership.startIndex",
    workload: "quorum",
  },
  {
    name: "pending-purge-ignored",
    mistake: "a replica's answer ignores a purge after its commit index",
    file: "durable/shard/reads/tail-states.ts",
    find: "state.apply(decodeBatch(data));",
    replace:
      'state.apply({ ...decodeBatch(data), mutations: decodeBatch(data).mutations.filter(({ kind }) => kind !== "purge") });',
    workload: "quorum",
  },
  {
    name: "quorum-read-ignores-intent",
    mistake: "a replica's answer ignores the intent of a transaction",
    file: ANSWER,
    find: "if (state.shardMetadata.transactions.locks.has(key)) return undefined;",
    replace: "",
    workload: "transactions",
  },
  {
    name: "rebuilding-replica-counts",
    mistake: "a replica that has lost entries answers quorum reads",
    file: ANSWER,
    find: "return access.refusal(request, keys);",
    replace:
      "const refusal = access.refusal(request, keys);\n    return core.status.lost !== undefined && refusal?.status === 'not_leader' ? undefined : refusal;",
    workload: "quorum",
  },
  {
    name: "zombie-answers-quorum-read",
    mistake: "a replaced instance answers quorum reads from memory",
    file: ANSWER,
    find: "ports.storage.assertNotFenced();",
    replace: "",
    workload: "quorum",
  },
  {
    name: "quorum-read-ignores-expiry",
    mistake: "a replica's answer shows a value that has expired since the last log entry",
    file: ANSWER,
    find: "if (changesAfter(sinceMs, stored, { clockMs: untilMs, maxStaleMs })) return undefined;",
    replace: "",
    workload: "quorum",
  },
  {
    name: "quorum-read-expires-by-own-clock",
    mistake: "a replica's answer omits a value that has expired only by that replica's clock",
    file: ANSWER,
    find: "sinceMs: store.clockMs, untilMs };",
    replace: "sinceMs: Math.max(nowMs, store.clockMs), untilMs };",
    workload: "quorum",
  },
];
