// Pure. Strong reads from a majority of the voters: the messages, and the rule by which an edge accepts a result. After
// Charapko, Ailijiang and Demirbas, "Linearizable Quorum Reads in Paxos" (HotStorage 2019). The proof is in
// durable/REPLICATION.md.

import { quorumSize } from "../../routing/topology/quorum.ts";
import type {
  FillOk,
  FillRequest,
  LogPosition,
  ReadEntry,
  ReadRequest,
  Refusal,
  ServedBy,
  ShardHeader,
} from "./protocol.ts";
import type { ReplicaRole } from "./status.ts";

export interface QuorumReadRequest
  extends ShardHeader,
    Pick<ReadRequest, "maxStaleMs" | "omitValue" | "omitValueOfVersions"> {
  /** From 1 to BATCH_OPERATIONS_MAX keys of this shard. */
  readonly keys: readonly { readonly slot: number; readonly key: string }[];
  /** If the values have more bytes than this, the answer has no result. */
  readonly valueBytesMax: number;
  /**
   * Which reads this replica counts for eviction, hot keys and metrics. With `hits`, it does not count misses, because
   * the edge repeats them at the leader. If the field is absent, it counts no reads, because another replica does.
   */
  readonly counts?: "all" | "hits" | undefined;
  /**
   * Makes the read the first step of a fill of its only key. If the value is missing or stale, the leader runs the fill
   * before it answers. It never waits for another caller's value.
   */
  readonly fill?: Pick<FillRequest, "leaseMs" | "waitMs" | "holder" | "owner"> | undefined;
}

/** The keys as they are after the replica's whole log, including entries that may be uncommitted. */
export interface QuorumResult {
  /** An item for each key, in the same order. `entry` is absent if the key does not exist. */
  readonly items: readonly { readonly kind: "entry"; readonly entry?: ReadEntry | undefined }[];
  /** Whether an entry after the replica's commit index changes one of the keys. */
  readonly isPending: boolean;
  /** Member ids of the voters. They come from a committed membership that no later entry of the log changes. */
  readonly voters: readonly string[];
  readonly clockMs: number;
  /** Its `index` is the replica's commit index. */
  readonly from: ServedBy;
}

/** The answer of a voter that is the live instance, and holds every entry that it has ever acknowledged. */
export interface QuorumAnswer {
  readonly status: "ok";
  readonly member: string;
  /** Index and term of the last entry in the replica's log. */
  readonly last: LogPosition;
  /** What the replica knows about its last entry, if anything. For `released`, see `RaftStatus.isEndReleased`. */
  readonly lastState?: "committed" | "released" | undefined;
  /** Whether the replica holds the leader lease. Its result then covers only committed entries, and needs no majority. */
  readonly hasLease?: true | undefined;
  /**
   * The result of the read. Absent if only the leader can decide, or if the values are too large. The answer then still
   * counts towards a majority.
   */
  readonly result?: QuorumResult | undefined;
  /** The leader's reply to the request's `fill`. It needs no majority. Absent: this replica has not completed the fill. */
  readonly filled?: FillOk | undefined;
  /** For this many milliseconds, strong reads are cheaper at the leader. */
  readonly askLeaderMs: number;
  /**
   * Whether frequent requests keep the group awake. Followers report it too, because a read may finish without the
   * leader's answer.
   */
  readonly isBusy?: true | undefined;
  readonly role: ReplicaRole;
  readonly term: number;
  /** Number of the replica that probably leads `term`. Absent: not known. */
  readonly leader?: number | undefined;
  /** As in `ReplicaTimes`. */
  readonly tookMs?: number | undefined;
}

export type QuorumReadReply = QuorumAnswer | Refusal;

export interface QuorumDecision {
  readonly result: QuorumResult;
  /** The end of the log that `result` reflects, if that entry is proven to be committed. */
  readonly committed?: LogPosition | undefined;
}

/**
 * Returns a result that is linearizable, or undefined if the answers do not prove that for any result.
 *
 * The `answers` must come from distinct replicas, each to a request that was sent after the read began.
 * `isAcknowledged` says whether the edge already knows that an entry is committed.
 */
export function decideQuorumRead(
  answers: readonly QuorumAnswer[],
  isAcknowledged: (position: LogPosition) => boolean,
): QuorumDecision | undefined {
  for (const { hasLease, last, result } of answers) {
    if (result === undefined) continue;
    if (hasLease === true) return { result };
    const needed = quorumSize(result.voters.length);
    const voters = answers.filter(({ member }) => result.voters.includes(member));
    // Skips a result unless its log is at least as new as the logs of a majority. Such a log could win an election, so
    // it has every entry that was committed before the read began (Raft, section 5.4.1).
    if (voters.filter((other) => compareLogs(other.last, last) <= 0).length < needed) continue;
    const states = voters.filter((other) => compareLogs(other.last, last) === 0).map(({ lastState }) => lastState);
    // Counts only voters that have released the last entry, and so received it in the entry's own term. Otherwise a
    // later leader may replace the entry although a majority holds it (Raft, figure 8).
    const isChosen = states.filter((state) => state === "released").length >= needed;
    if (isChosen || states.includes("committed") || isAcknowledged(last)) return { result, committed: last };
    if (!result.isPending) return { result };
  }
  return undefined;
}

/** Positive if the log that ends at `one` is newer than the other. */
function compareLogs(one: LogPosition, other: LogPosition): number {
  return one.term - other.term || one.index - other.index;
}
