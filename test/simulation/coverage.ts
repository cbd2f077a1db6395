// What really happened in a run, counted: faults as they took effect, and the rare paths of the protocol. A fault that never
// occurs is a check that cannot fail, so every search prints these figures, and a full search fails if one stays at zero.

import { RESET_FLAG_COMBINATIONS, type ResetFlag } from "./call-errors.ts";
import { REPLICA_FAULT_KINDS } from "./replica-fault-kinds.ts";

const SITUATIONS = [...REPLICA_FAULT_KINDS, "group awake", "group quiescent", "group hibernated"] as const;

export function resetName(flags: readonly ResetFlag[]) {
  return `reset in mid-call with the flags: ${flags.join(", ") || "none"}` as const;
}

/** All that is counted. What one run has none of, another one must have. */
export const COUNTED = [
  // Machines.
  "crash",
  "crash before a persist",
  "crash between a persist and what waits for it",
  "crash after a persist and its messages",
  "death of a new leader",
  "new leader cut off",
  "start of an instance",
  "instance on SQLite",
  "freeze",
  "call held up by a freeze",
  "slow object",
  "call held up by a slow object",
  "deploy-wide restart",
  "edge restart",
  "call shed as overloaded",
  "read answered from NearCache",
  "source of an awaited slot roused",
  "reads that travelled together",
  "silence of all clients",
  "leap of minutes",
  "leap of hours",
  // The platform.
  "object created",
  "object started on its host",
  "object started cold",
  "object hibernated",
  "call refused for its depth",
  "call waited for other open calls",
  "storage stalled",
  "storage back after a whole stall",
  "data centre lost",
  "data centre lost with several replicas",
  "old and new code side by side",
  "write refused by a full database",
  "write refused for the day's quota",
  // Half-broken replicas.
  "faulty replica in a storm",
  "write failed in broken storage",
  "call of a faulty replica failed",
  "call to a faulty replica failed",
  "call to a faulty replica hung",
  "call rejected by a faulty or busy replica",
  ...RESET_FLAG_COMBINATIONS.map(resetName),
  ...SITUATIONS.map((situation) => `progress with a faulty leader: ${situation}` as const),
  ...SITUATIONS.map((situation) => `progress with a faulty follower: ${situation}` as const),
  "progress with a faulty replica after an idle time",
  "busy leader stayed the leader",
  "recovery from lost calls",
  // Zombies.
  "zombie",
  "call reached a zombie",
  "zombie answered a read from memory",
  // Network.
  "partition",
  "one-way cut",
  "candidate gone mute",
  "replies to a candidate held back",
  "leader cut off as it goes to sleep",
  "message lost",
  "message met a cut",
  "message refused",
  "message delivered twice",
  "straggler",
  "message of the seed's slow kind held up",
  "message held up by a clogged link",
  "message of a newer protocol",
  "request of a newer protocol",
  // Members.
  "leader cut off as it changes the members",
  "new leader left with half of the voters",
  // Elections.
  "election won",
  "election won by transfer",
  "election won by a late vote",
  "leadership given up without a newer term",
  "transfer asked for",
  "vote refused for a lease",
  "group put to sleep",
  "replica woken",
  "object hibernated after the last request",
  // Logs.
  "log truncated",
  "log compacted",
  "checkpoint",
  "unsaved checkpoint dropped at the start",
  "checkpoint in slices",
  "snapshot part sent",
  "snapshot installed",
  // Periodic compaction.
  "periodic collection ended",
  "periodic collection interrupted",
  "periodic collection begun again",
  "periodic rewrite of a voter",
  "periodic rewrite of a standby or read replica",
  "periodic rewrite on SQLite",
  "periodic rewrite interrupted",
  // Limits in bytes.
  "write refused for the isolate's memory",
  "replica above its share of the isolate",
  "checkpoint due for the isolate's memory",
  "entry evicted from the isolate's cache",
  "request waited for the edge's memory",
  "request shed for the edge's memory",
  "log entry with over half of its bytes used",
  "get left out of a batch for its size",
  "read left out of a shared call",
  "page of a scan ended for its size",
  // Damage.
  "stored row altered",
  "damaged log cut off",
  "replica begun anew after damage",
  // Reads.
  "lease read",
  "read after a round with a majority",
  "strong read of a sleeping group",
  "quorum read",
  "quorum read that fell back",
  "quorum read of an entry that no replica has applied",
  "quorum answer with an uncommitted change",
  "quorum answer under a lease",
  "leader elected in its sleep",
  "bounded read of a follower",
  "eventual read of a follower",
  "read of a read replica",
  "read of a read replica that waited",
  "read refused by a read replica",
  "expired entry hidden from a read",
  // Writes.
  "write stored",
  "key deleted",
  "precondition failed",
  "write with an unknown fate",
  "unknown write that took effect",
  "idempotent write sent again",
  "remembered outcome told again",
  // Commands of the data model.
  "increment done",
  "increment refused at its bound",
  "value exchanged",
  "entry touched",
  "entry made stale by a touch",
  "stale value served in its window",
  "access of a sliding entry written down",
  "transaction done",
  "transaction done else",
  "transaction failed whole",
  "batch done",
  "lock acquired",
  "lock refused",
  "lock renewed",
  "lock lost",
  "lock released",
  "request allowed",
  "request over its limit",
  "request without a cost",
  "command with boundary values applied",
  "fill granted",
  "fill held by another",
  "fill stored",
  "fill stored after a collision",
  "fill given back",
  "fill refused",
  "hard purge done",
  "soft purge done",
  "value stored in parts",
  "incomplete upload refused",
  "value read in parts",
  "scan done",
  "dead rows reclaimed",
  "living rows evicted",
  "value evicted beside kept ones",
  "value evicted after its slot has moved",
  "plain value evicted under evict: true",
  "evictable value stored in parts",
  "purges forgotten",
  // Transactions over shards.
  "replica struck in a transaction",
  "edge killed in a transaction",
  "shard cut off from the others",
  "transaction sent again through another edge",
  "transaction with an unknown fate",
  "weak read of several keys of transactions",
  // Routing.
  "request for a key of another shard refused",
  "request shed by a replica",
  // Health.
  "replica pinged by an edge",
  "call forwarded by a follower",
  // Slots that move.
  "move of a slot planned",
  "move of a slot called off",
  "slot moved",
  "evictable row copied to another shard",
  "move settled as called off",
  "shard added",
  "shard drained",
  "shard removed",
  "chosen slots moved",
  "plan called off",
  "purge acknowledged by all shards",
  "move refused for want of room",
  "move cancelled by its source",
  "target given up",
  // The home.
  "standby visited",
  "home lost",
  "lost home returned",
  "object of a lost home refused a call",
] as const;

export type Counted = (typeof COUNTED)[number];

export type Counts = Readonly<Partial<Record<Counted, number>>>;

export class Coverage {
  readonly counts: Partial<Record<Counted, number>> = {};

  count(what: Counted, times = 1): void {
    if (times > 0) this.counts[what] = (this.counts[what] ?? 0) + times;
  }
}

export interface CoverageRow {
  readonly what: Counted;
  readonly times: number;
  /** Runs in which it happened at least once. */
  readonly runs: number;
}

export function coverageTable(runs: readonly Counts[]): readonly CoverageRow[] {
  return COUNTED.map((what) => {
    const times = runs.map((counts) => counts[what] ?? 0);
    return { what, times: times.reduce((sum, some) => sum + some, 0), runs: times.filter((some) => some > 0).length };
  });
}

/** Number of runs in a full search. In a shorter one, the rarest rows stay at zero by chance. */
export const FULL_SEARCH_RUNS = 500;

/** The rows that a full search has left at zero. A shorter search has no gaps. */
export function coverageGaps(runs: readonly Counts[]): readonly Counted[] {
  if (runs.length < FULL_SEARCH_RUNS) return [];
  return coverageTable(runs).flatMap(({ what, times }) => (times === 0 ? [what] : []));
}
