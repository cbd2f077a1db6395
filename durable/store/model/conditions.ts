// Pure. Checks the preconditions of a mutation against the current entry: first those of RFC 9110 section 13.1, in the
// order of section 13.2.2, then Halo's own.

import type { Conditions, VersionMatch } from "../../../common/keys/conditions.ts";
import { isModifiedSince } from "../../../common/keys/conditions.ts";
import type { Entry, StoredRow } from "./entry.ts";
import { visibleAt } from "./lifetime.ts";
import type { Comparison } from "./mutation.ts";
import { valueSize } from "./sizes.ts";

/**
 * Whether a mutation's conditions hold for an entry at `nowMs`. `kept` is undefined if the entry does not exist. `load`
 * reads the entry's value, and is called only if the value has the size of `ifValue`.
 *
 * A value that is too stale for a plain read counts as absent, except for lists of versions and for `sourceVersion`. So
 * a caller that has read the stale value can replace exactly that version, and a write with an older `sourceVersion`
 * still fails.
 */
export function conditionsHold<Row extends StoredRow>(
  conditions: Conditions & Pick<Comparison, "ifExists">,
  kept: Row | undefined,
  nowMs: number,
  load: (row: Row) => Entry,
): boolean {
  const { ifMatch, ifNoneMatch, ifUnmodifiedSinceMs, ifValue, sourceVersion } = conditions;
  const current = visibleAt(kept, nowMs);
  if (conditions.ifExists === true && current === undefined) return false;
  if (ifMatch !== undefined && !matches(ifMatch, kept, current)) return false;
  if (ifUnmodifiedSinceMs !== undefined && current !== undefined && isModifiedSince(current, ifUnmodifiedSinceMs))
    return false;
  if (ifNoneMatch !== undefined && matches(ifNoneMatch, kept, current)) return false;
  if (ifValue !== undefined && !(current !== undefined && isSameValue(current, ifValue, load))) return false;
  const known = kept?.extras?.sourceVersion;
  return sourceVersion === undefined || known === undefined || sourceVersion > known;
}

function matches(match: VersionMatch, kept: StoredRow | undefined, current: StoredRow | undefined): boolean {
  return match === "any" ? current !== undefined : kept !== undefined && match.includes(kept.version);
}

/**
 * Whether the entry's value equals `expected`. This is never so for a value in parts, which is larger than `expected`
 * can be.
 */
function isSameValue<Row extends StoredRow>(row: Row, expected: Uint8Array, load: (row: Row) => Entry): boolean {
  if (row.extras?.parts !== undefined || valueSize(row) !== expected.byteLength) return false;
  return load(row).value.every((byte, at) => byte === expected[at]);
}
