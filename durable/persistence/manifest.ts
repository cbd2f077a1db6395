// The manifest of a checkpoint, as the `meta` table stores it.

import { fromBase64, toBase64 } from "../../common/base64.ts";
import type { StoreState } from "../store/model/entry.ts";
import { EMPTY_STORE_STATE } from "../store/store.ts";
import type { Run } from "./lsm/run-reader.ts";
import type { Segment } from "./lsm/segment.ts";
import type { Rewrite } from "./lsm/tree.ts";
import type { MetaTable } from "./meta-table.ts";
import { intactOrUndefined } from "./port/damage.ts";

export interface Saved {
  /** Log index of the last entry whose effect is in the checkpoint. */
  readonly index: number;
  readonly state: StoreState;
  /** Indexes of the log's membership entries up to `index`, so that a start need not search that part of the log. */
  readonly configs: readonly number[];
}

export const NO_CHECKPOINT: Saved = { index: 0, state: EMPTY_STORE_STATE, configs: [] };

/** The manifest. Keys are in base64. SEGMENTS_MAX keeps it within one row. */
export interface StoredCheckpoint extends Saved {
  readonly runs: readonly {
    readonly segments: readonly (Omit<Segment, "first"> & { readonly first: string })[];
    readonly from?: string | undefined;
    readonly isFrozen?: true | undefined;
  }[];
  /** See `Tree.correction`. It is above 1 if rows are much larger than `accountedBytes` counts. */
  readonly correction?: number | undefined;
  /** See `Tree.rewrite`. */
  readonly rewrite?: Rewrite | undefined;
  /** The size up to which the tree puts off merges for space, while it waits for its rewrite. */
  readonly deferredBytes?: number | undefined;
}

export type ManifestName = "checkpoint" | "quarantined_checkpoint";

/** Reads the manifest with this name. Returns an empty one if none is stored, and undefined if it is damaged. */
export function readManifest(meta: MetaTable, name: ManifestName): StoredCheckpoint | undefined {
  return intactOrUndefined(() => meta.get<StoredCheckpoint>(name) ?? { ...NO_CHECKPOINT, runs: [] });
}

export function storedRunOf({ segments, from, isFrozen }: Run): StoredCheckpoint["runs"][number] {
  return {
    segments: segments.map((segment) => ({ ...segment, first: toBase64(segment.first) })),
    from: from && toBase64(from),
    isFrozen,
  };
}

export function runOf({ segments, from, isFrozen }: StoredCheckpoint["runs"][number]): Run {
  return {
    segments: segments.map((segment) => ({ ...segment, first: fromBase64(segment.first) })),
    from: from === undefined ? undefined : fromBase64(from),
    isFrozen,
  };
}
