// Hand-written mutants: protocol bugs that the simulator must detect. A mutant belongs here if it guards a protocol and a
// few dozen seeds find it. `npm run test:mutation` measures the tests of everything else with generated mutants.

import { BATCHES } from "./batches.ts";
import { COMPACTION } from "./compaction.ts";
import { EDGE_HITS } from "./edge-hits.ts";
import { EVICTION } from "./eviction.ts";
import { FULL_LIMITS } from "./full-limits.ts";
import { IDEMPOTENCY } from "./idempotency.ts";
import { LEADER_LEASES } from "./leader-leases.ts";
import { MEMBERSHIP } from "./membership.ts";
import { MOVES } from "./moves.ts";
import type { Mutant } from "./mutate.ts";
import { PURGES } from "./purges.ts";
import { QUORUM_READS } from "./quorum-reads.ts";
import { RAFT } from "./raft.ts";
import { READ_REPLICAS } from "./read-replicas.ts";
import { RECENT_CHANGES } from "./recent-changes.ts";
import { RECOVERY } from "./recovery.ts";
import { RELAYS } from "./relays.ts";
import { STORAGE_LIMITS } from "./storage-limits.ts";
import { TRANSACTIONS } from "./transactions.ts";

export const MUTANTS_BY_PROTOCOL: Readonly<Record<string, readonly Mutant[]>> = {
  Raft: RAFT,
  "Leader leases and reads": LEADER_LEASES,
  "Quorum reads": QUORUM_READS,
  Membership: MEMBERSHIP,
  "Slot moves": MOVES,
  Transactions: TRANSACTIONS,
  "Purges and fills": PURGES,
  Idempotency: IDEMPOTENCY,
  Batches: BATCHES,
  "Read replicas": READ_REPLICAS,
  "Hits at the edge": EDGE_HITS,
  Relays: RELAYS,
  "Recent changes": RECENT_CHANGES,
  Recovery: RECOVERY,
  "Storage limits": STORAGE_LIMITS,
  Eviction: EVICTION,
  "Full limits": FULL_LIMITS,
  "Periodic compaction": COMPACTION,
};

export const MUTANTS: readonly Mutant[] = Object.values(MUTANTS_BY_PROTOCOL).flat();
