// Pure. A stored entry as its reader gets it.

import { bytesOf } from "../../store/commands/target.ts";
import type { Entry } from "../../store/model/entry.ts";
import { isAccessDue, visibleAt } from "../../store/model/lifetime.ts";
import type { ReadEntry, ReadRequest } from "../../wire/protocol.ts";

export function isOmitted(entry: Entry, request: Pick<ReadRequest, "omitValue" | "omitValueOfVersions">): boolean {
  return request.omitValue === true || request.omitValueOfVersions?.includes(entry.version) === true;
}

/**
 * Returns the entry as the reader gets it, or undefined if it has been stale for longer than the reader accepts.
 *
 * `ownMs` is the replica's own clock, which also decides whether an access is due. A follower's `clockMs` lags, so with
 * that alone an access could go unrecorded, and a sliding lifetime would end early.
 */
export function shown(
  entry: Entry,
  isOmitted: boolean,
  maxStaleMs: number | undefined,
  clockMs: number,
  ownMs = clockMs,
): ReadEntry | undefined {
  const read = readEntryOf(entry, isOmitted);
  const { extras } = entry;
  if (extras === undefined) return read;
  // Tells the edge that an access should be recorded, which extends the expiry. An entry that was purged softly stays
  // stale.
  const plain = isAccessDue(entry, Math.max(clockMs, ownMs)) ? { ...read, isAccessDue: true } : read;
  if (extras.staleMs === undefined || clockMs < extras.staleMs) return plain;
  if (visibleAt(entry, clockMs) !== undefined) return { ...plain, stale: "revalidate" };
  return clockMs - extras.staleMs <= (maxStaleMs ?? -1) ? { ...plain, stale: "accepted" } : undefined;
}

function readEntryOf(entry: Entry, isOmitted: boolean): ReadEntry {
  const { version, contentType, value, modifiedMs, expiresMs, extras } = entry;
  const size = bytesOf(entry);
  return { version, contentType, value: isOmitted ? undefined : value, size, modifiedMs, expiresMs, extras };
}
