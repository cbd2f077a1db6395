// Pure. What the driver has to do for the core, as plain data. The driver carries it out in this order, in one turn,
// without awaiting: send `requests` → persist `entries` and `hardState` (or check the fence) → send `messages` → apply
// `committed` → advance().
//
// `requests` leave before the local write, so that sender and receivers write to disk at the same time. That is safe,
// because the platform's output gate holds back all that the sender does next until its write is durable. So a candidate
// acts as leader only once its own vote is stored, and a restarted leader begins a new term. `messages` contain granted
// votes and acknowledgements, which must be durable first, so they are sent after the write and the gate holds them back.

import type { LogEntry } from "./log/entry.ts";
import type { HardState, LogReader } from "./log/log-reader.ts";
import type { AppendMessage, Message, VoteMessage } from "./message.ts";

export interface ReadState {
  readonly id: number;
  /** Index that must be applied before the read is answered. */
  readonly index: number;
}

export interface Ready {
  /** Appends, and requests for votes. */
  readonly requests: readonly (AppendMessage | VoteMessage)[];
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
 * The hard state to store before the entries, if that of `ready` makes claims about them. Race: a full storage may take
 * the hard state and refuse the entries. Undefined: there are no such claims, so one write is enough.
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
