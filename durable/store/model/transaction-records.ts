// Pure. What a shard stores about transactions over several shards. These records are shard metadata, so checkpoints
// and snapshots contain them. durable/shard/transactions/README.md explains the protocol.

/** Identifies one attempt to commit a transaction. */
export interface Attempt {
  /** Unique in the cluster: the coordinator's shard, its term, and a number. */
  readonly id: string;
  /** Slot of the transaction's first key. Its owner decides the attempt, and has its record. */
  readonly slot: number;
  /** Revision of the coordinator's shard when the attempt began. */
  readonly since: number;
}

/** A participant's promise to apply either branch of its part. It locks the keys of the part. */
export interface Intent {
  readonly kind: "intent";
  /** Id of the attempt. */
  readonly name: string;
  readonly attempt: Attempt;
  /** Slot of the first key of the part. */
  readonly slot: number;
  /**
   * The revision at which the intent was created. It distinguishes this intent from a second one of the same attempt,
   * which a late duplicate of `prepare` may create.
   */
  readonly stamp: number;
  /** The shard's clock when the intent was made. */
  readonly preparedMs: number;
  /** All keys that the part compares, reads or changes. */
  readonly keys: readonly string[];
  /** What each branch changes, as `encodeChanges` returns it. Absent: the branch is empty, or fails. */
  readonly onSuccess?: Uint8Array | undefined;
  readonly onFailure?: Uint8Array | undefined;
  /** Id of the caller's token: see shares.ts. Absent: an administrator. */
  readonly owner?: string | undefined;
}

/** Identifies an intent. Its slot cannot move while the intent exists, so the slot's owner always holds it. */
export type Participant = Pick<Intent, "slot" | "stamp">;

/** Records that an attempt is committed. It is kept until every participant has logged the end. */
export interface CommitRecord {
  readonly kind: "record";
  /** Id of the attempt. */
  readonly name: string;
  readonly slot: number;
  /** Whether all comparisons held. */
  readonly succeeded: boolean;
  readonly participants: readonly Participant[];
}

/** The abort watermark: an attempt is aborted if it began before `revision` and has no commit record. */
export interface AbortRecord {
  readonly kind: "aborts";
  readonly name: string;
  readonly revision: number;
}

export type TransactionRecord = Intent | CommitRecord | AbortRecord;
