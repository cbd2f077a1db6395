// Limits for moving a slot to another shard.

/**
 * Size of one chunk in bytes. Chunks fit into a log entry of the target beside other writes, and do not delay
 * heartbeats.
 */
export const CHUNK_BYTES_TARGET = 512 * 1024;
/** Maximum number of rows, removals and records in one chunk, so that applying it takes little time. */
export const CHUNK_ITEMS_MAX = 512;
/** Maximum number of items in the last chunk, which is sent while the slot is frozen. */
export const LAST_ITEMS_MAX = 64;
/**
 * Maximum number of changed keys and records that wait to be sent. With more, the slot is written faster than it can be
 * sent, and the move restarts later.
 */
export const CHANGED_MAX = 20_000;
/** Number of rows read in one step, which takes a few milliseconds. */
const PAGE_ROWS = 256;

/** The limits of a chunk and of a step. Simulations use smaller ones, so that a few rows make several chunks. */
export interface MoveLimits {
  readonly chunkBytesTarget: number;
  readonly chunkItemsMax: number;
  readonly pageRows: number;
}

export const DEFAULT_MOVE_LIMITS: MoveLimits = {
  chunkBytesTarget: CHUNK_BYTES_TARGET,
  chunkItemsMax: CHUNK_ITEMS_MAX,
  pageRows: PAGE_ROWS,
};

/** When a source gives up a target. Both limits must be reached. */
export interface GiveUpLimits {
  readonly silentMs: number;
  /** Number of failed rounds of attempts. */
  readonly rounds: number;
}
