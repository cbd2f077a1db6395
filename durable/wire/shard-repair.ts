// Pure. An operator's repair of a shard that no intact replica can restore (object/shard-repair.ts).

/**
 * What the operator allows a repair to lose. `nothing`: it fails unless it restores every write. `unreadable`: the keys
 * in damaged blocks, and the writes from a damaged log entry on. `everything`: also the whole shard, if neither the
 * replica nor the standby has a usable checkpoint.
 */
export const ACCEPTED_LOSSES = ["nothing", "unreadable", "everything"] as const;
export type AcceptedLoss = (typeof ACCEPTED_LOSSES)[number];

export interface ShardRepairRequest {
  readonly to: string;
  readonly accept: AcceptedLoss;
  /** The highest term and log index that any voter of the shard has reported. The repaired log continues after them. */
  readonly term: number;
  readonly index: number;
}

export interface ShardRepairResult {
  /** The checkpoint with which the repair began. `none`: the shard is empty. */
  readonly source: "standby" | "replica" | "none";
  readonly keys: number;
  /** The slots that may have lost keys, in ascending order. */
  readonly lostSlots: readonly number[];
  /** Number of entries at the end of the log whose writes are undone. */
  readonly lostEntries: number;
}

export type ShardRepairReply =
  /** Call again with the same request. */
  | { readonly status: "working" }
  /** A repair has already finished. It may be the caller's own, whose reply was lost. */
  | { readonly status: "intact" }
  /** Nothing was changed. */
  | { readonly status: "refused"; readonly reason: string }
  | ({ readonly status: "repaired" } & ShardRepairResult);
