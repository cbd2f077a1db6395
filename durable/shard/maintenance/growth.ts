// Pure. Decides when a shard has grown enough for a whole pass of garbage collection. A leader that hibernates between
// its requests finishes no pass by itself, and forgets how large the shard was after the last pass. So a pass is due at
// fixed sizes, each a quarter above the one before. Dead data cannot accumulate without reaching the next size. A
// larger shard, whose passes cost more, makes fewer of them.

/** The first size. Less dead data than this is not worth a pass. */
const FIRST_STEP_BYTES = 1024 * 1024;
const STEP_FACTOR = 1.25;

/** Whether a shard reaches one of these sizes when it grows from `fromBytes` to `toBytes`. */
export function reachesNextStep(fromBytes: number, toBytes: number): boolean {
  let stepBytes = FIRST_STEP_BYTES;
  while (stepBytes <= fromBytes) stepBytes *= STEP_FACTOR;
  return toBytes >= stepBytes;
}
