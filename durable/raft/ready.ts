// Pure. What the driver has to do for the core, as plain data. The driver carries it out in this order, in one turn,
// without awaiting: send `requests` → persist `entries` and `hardState` (or check the fence) → send `messages` → apply
// `committed` → advance().
//
// The invariant: nothing of a term leaves a replica before that term and its vote are durable. The platform's output gate
// holds back all that is sent after a write until the write is durable. Only `requests` leave before the write, so that
// leader and followers write to disk at the same time. They are appends of a term that is stored already, and a
// restarted leader begins a new term, so an entry that its leader has lost is never confused with another.

import type { LogEntry } from "./log/entry.ts";
import type { HardState, LogReader } from "./log/log-reader.ts";
import type { AppendMessage, Message } from "./message.ts";

export interface ReadState {
  readonly id: number;
  /** Index that must be applied before the read is answered. */
  readonly index: number;
}

export interface Ready {
  readonly requests: readonly AppendMessage[];
  readonly hardState?: HardState | undefined;
  /** Entries to persist, without gaps. They replace everything in the stored log from `entries[0].index` on. */
  readonly entries: readonly LogEntry[];
  /**
   * Whether the driver must access storage although there is nothing to persist. The access proves that this is the
   * live instance. A vote, an acknowledgement or a lease in this ready() relies on that.
   */
  readonly mustCheckFence: boolean;
  readonly messages: readonly Message[];
  /** Entries to apply, directly after those applied before. */
  readonly committed: readonly LogEntry[];
  readonly readStates: readonly ReadState[];
  /** Members that need compacted entries. Send each a snapshot, then call `snapshotFinished`. */
  readonly snapshotsNeeded: readonly string[];
}

/**
 * Returns a hard state to store before the entries of `ready`, without the fields that make claims about them. A full
 * storage may accept the hard state and refuse the entries, and those claims would then be false. Returns undefined if
 * there are no such claims, so that one write is enough.
 */
export function interimHardState(
  { hardState, entries: [first] }: Ready,
  stored: Pick<LogReader, "hardState" | "lastIndex">,
): HardState | undefined {
  if (hardState === undefined || first === undefined) return undefined;
  const { commit = 0, storedInTerm, lost, ...rest } = hardState;
  // A commit index beyond the end of the log is harmless, unless it covers entries that are about to be replaced.
  const commitsReplaced = first.index <= Math.min(commit, stored.lastIndex);
  const hasClaims = commitsReplaced || (storedInTerm?.index ?? 0) >= first.index || lost !== stored.hardState.lost;
  return hasClaims ? { ...rest, lost: stored.hardState.lost } : undefined;
}
