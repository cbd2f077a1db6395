// Pure. The mutations that move slots from shard to shard. Only replicas propose them.

import type { Entry, IdempotencyRecord } from "../entry.ts";
import type { ShardPosition } from "../mutation.ts";
import type { CommitRecord } from "../transactions/records.ts";

/** Records the slots that the shard owns before its first move. Only the first such mutation has an effect. */
export interface BootstrapSlotsMutation {
  readonly kind: "bootstrap_slots";
  /** The slots, as a bitmap: see slots.ts. */
  readonly slots: Uint8Array;
  readonly idempotency?: undefined;
}

/** Identifies one attempt to move a slot. */
export interface MoveId {
  readonly slot: number;
  /** Epoch of the topology that planned the move. */
  readonly move: number;
  /** Number of the attempt, given by the source's log. */
  readonly attempt: number;
}

/**
 * One step of a move, in the log of the source or of the target. When it is applied, slots.ts decides whether the
 * slot's state allows it.
 */
export type MoveStep =
  /** Source: starts an attempt. The outcome contains its number. */
  | { readonly step: "begin"; readonly slot: number; readonly move: number; readonly to: number }
  /** Source: stops all changes of the slot. */
  | ({ readonly step: "freeze" } & MoveId)
  /** Source: allows changes again. The move may begin again later. */
  | ({ readonly step: "thaw" } & MoveId)
  /** Source: gives the slot away. This step decides the move. */
  | ({ readonly step: "out" } & MoveId)
  /** Source: cancels the move for good, unless it was already decided. */
  | { readonly step: "call_off"; readonly slot: number; readonly move: number }
  /** Target: discards what it still has of the slot, and starts to accept rows. */
  | ({ readonly step: "import"; readonly from: number } & MoveId)
  /**
   * Target: confirms that all rows have arrived. Refused if the target counts other numbers of chunks or rows, or has
   * another digest.
   */
  | ({ readonly step: "seal"; readonly chunks: number; readonly rows: number; readonly digest: number } & MoveId)
  /**
   * Target: takes the slot over. New versions continue after the source's `revision`. The target's clock does not
   * advance to the source's clock, because entries of the target would then expire early. `past`: positions in the logs
   * of all earlier owners. `records`: the commit records of the slot; absent: it has none.
   */
  | ({
      readonly step: "own";
      readonly revision: number;
      readonly past: readonly ShardPosition[];
      readonly records?: readonly CommitRecord[] | undefined;
    } & MoveId)
  /** Target: rejects this move, and deletes what has arrived. */
  | { readonly step: "drop"; readonly slot: number; readonly move: number };

export type MoveMutation = MoveStep & { readonly kind: "move"; readonly idempotency?: undefined };

/** A chunk of a slot's rows on the way from source to target, with the remembered outcomes of its mutations. */
export interface ImportMutation extends MoveId {
  readonly kind: "import";
  /** Number of the chunk in its attempt, from 1. Chunks are applied in order, and each only once. */
  readonly chunk: number;
  readonly rows: readonly Entry[];
  /** Keys of rows that an earlier chunk contained, and that the source has deleted since. */
  readonly removals: readonly string[];
  readonly records: readonly IdempotencyRecord[];
  readonly idempotency?: undefined;
}

/** Mutations that move slots. */
export type SlotMutation = BootstrapSlotsMutation | MoveMutation | ImportMutation;
