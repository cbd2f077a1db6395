// The code that a simulated deployment runs. A run has hundreds of requests and a few megabytes of data. So most runs scale
// down the thresholds at which Halo grows, evicts, takes checkpoints and forgets recent changes.
// Nothing else differs from the shipped bundle.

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
];

const releases = new Map<string, Release>([["false false", THIS_RELEASE]]);

export function releaseOf(isScaledDown: boolean, isNext: boolean): Release {
  const name = `${isScaledDown} ${isNext}`;
  const edits = [...(isScaledDown ? SCALED_DOWN : []), ...(isNext ? NEXT_RELEASE_EDITS : [])];
  const release = releases.get(name) ?? releaseWith(...edits);
  releases.set(name, release);
  return release;
}
