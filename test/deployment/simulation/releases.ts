// The code that a simulated deployment runs. A run has hundreds of requests and a few megabytes of data. So most runs scale
// down the thresholds at which Halo grows, evicts, takes checkpoints, compacts and forgets recent changes.
// Most also lower the threshold at which the reads of a shard go to relays. Nothing else differs from the shipped bundle.

import { CROWDED_MS } from "../../../worker/shards/crowded-shards.ts";
import { RELAYS } from "../../../worker/shards/relay-protocol.ts";
import { OBJECT_CALLS_PER_SECOND } from "../../support/platform/capacity.ts";
import { type Edit, type Release, releaseWith, THIS_RELEASE } from "../../support/platform/isolate.ts";
import { NEXT_RELEASE_EDITS } from "../../support/platform/next-release.ts";

/** The factor by which an object's capacity, and the autopilot's rates, are divided. */
export const LOAD_SCALE = 20;

const SCALED_DOWN: readonly Edit[] = [
  ["OBJECT_CALLS_PER_SECOND = 1e3", `OBJECT_CALLS_PER_SECOND = ${OBJECT_CALLS_PER_SECOND / LOAD_SCALE}`],
  ["STORAGE_BYTES_MIN = 64 * 1024 * 1024", "STORAGE_BYTES_MIN = 1024"],
  ["dirtyKeys: 8192", "dirtyKeys: 48"],
  ["entriesKept: 512", "entriesKept: 8"],
  ["quiescentEntriesMax: 128", "quiescentEntriesMax: 16"],
  ["JOURNAL_CHANGES_MAX = 512", "JOURNAL_CHANGES_MAX = 4"],
  ["KNOWN_CHANGES_MAX = 1024", "KNOWN_CHANGES_MAX = 6"],
  // Read replicas then miss compactions, and leftovers need several collections. Neither may break a promise.
  ["options.schedule ?? COMPACTION_SCHEDULE", "{ periodMs: 2e3, retryMs: 8e3, keepLogMs: 1e3 }"],
];

/** A run with small values has a 64th of the smallest real budget, and of a part of a large value. */
export const SMALL_BUDGET_BYTES = 2 ** 20;
export const SMALL_PART_BYTES = 2 ** 14;

const SMALL_VALUES: readonly Edit[] = [
  ["VALUE_BYTES_MAX = 1024 * 1024", `VALUE_BYTES_MAX = ${SMALL_PART_BYTES}`],
  ["OVERDRAFT_BYTES = 8 * 1024 * 1024", `OVERDRAFT_BYTES = ${8 * SMALL_PART_BYTES}`],
  ["NAMESPACE_OUTCOME_BYTES_MIN = 1024 * 1024", `NAMESPACE_OUTCOME_BYTES_MIN = ${SMALL_PART_BYTES}`],
  // A pass over a few hundred rows then takes long enough to delay a write.
  ["SLICE_ROWS = 256", "SLICE_ROWS = 16"],
];

/** The relays of a region in a run with low thresholds for crowds. An edge needs a second one if the first is slow. */
export const FEW_RELAYS = 2;
/** In such a run, a shard is crowded while it gets this many reads in two seconds, even from one isolate. */
const CROWD_CALLS = 3;
/**
 * Replicas mark their shards only at the start of each period. Otherwise the first mark would be renewed until the traffic
 * ends. This way about a third of the reads are direct, and edges enter and leave the funnel under faults.
 */
const MARKING_MS = 10_000;
const MARKING_PERIOD_MS = 2 * MARKING_MS + CROWDED_MS;

/** These edits add only the mark `isCrowded`. Which flows are hot, and so are shed or held back, stays the same. */
const SMALL_CROWDS: readonly Edit[] = [
  [`RELAYS = ${RELAYS}`, `RELAYS = ${FEW_RELAYS}`],
  // All isolates begin with the same relay, so that the few of a run share calls.
  ["Math.floor(random() * width)", "0"],
  // Small values are set apart too.
  ["bytes > TOGETHER_BYTES_MAX && !get", "bytes > 2e3 && !get"],
  [
    "#inFlow(flow, request, serve, { calls = 1, keys = 1 } = {}) {",
    `#readsMs = [];
    #inFlow(flow, request, serve, size) {
      const served = this.#inShippedFlow(flow, request, serve, size);
      if (request.hints?.isolate === undefined || this.#nowMs % ${MARKING_PERIOD_MS} >= ${MARKING_MS}) return served;
      this.#readsMs = [this.#nowMs, ...this.#readsMs].slice(0, ${CROWD_CALLS});
      if (!(this.#nowMs - this.#readsMs[${CROWD_CALLS - 1}] < 2e3)) return served;
      const withMark = (ready) => ({ ...ready, isCrowded: true });
      return served instanceof Promise ? served.then(withMark) : withMark(served);
    }
    #inShippedFlow(flow, request, serve, { calls = 1, keys = 1 } = {}) {`,
  ],
];

interface Thresholds {
  readonly isScaledDown: boolean;
  readonly hasSmallCrowds: boolean;
  readonly hasSmallValues?: boolean;
}

const releases = new Map<string, Release>([["false false false false", THIS_RELEASE]]);

export function releaseOf(
  { isScaledDown, hasSmallCrowds, hasSmallValues = false }: Thresholds,
  isNext: boolean,
): Release {
  const name = `${isScaledDown} ${hasSmallCrowds} ${hasSmallValues} ${isNext}`;
  const edits = [
    ...(isScaledDown ? SCALED_DOWN : []),
    ...(hasSmallCrowds ? SMALL_CROWDS : []),
    ...(hasSmallValues ? SMALL_VALUES : []),
    ...(isNext ? NEXT_RELEASE_EDITS : []),
  ];
  const release = releases.get(name) ?? releaseWith(...edits);
  releases.set(name, release);
  return release;
}
