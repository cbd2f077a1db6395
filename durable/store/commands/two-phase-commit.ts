// Pure. Applies the steps of transactions over several shards. A step may be late, repeated, or from a former leader.
//
// Invariants: a key has at most one intent. While it has one, no other mutation changes its value, no purge concerns
// it, and its slot stays here. An attempt is committed exactly if `decide` has written its record.

import { invariant } from "../../../common/invariant.ts";
import { INTENT_BYTES_MAX } from "../../../common/keys/limits.ts";
import { utf8Length } from "../../../common/keys/utf8-length.ts";
import { slotOf } from "../../../routing/slots.ts";
import { ENTRY } from "../codec/entry-codec.ts";
import { isFailure, type Outcome } from "../model/outcomes.ts";
import { intentBytes } from "../model/sizes.ts";
import type { Intent } from "../model/transaction-records.ts";
import { listOf, Row, string } from "../schema/fields.ts";
import { decodeFrame, encodeFrame } from "../schema/framing.ts";
import { type Changes, Draft, type Workspace } from "../state/workspace.ts";
import { commitBranch, comparisonsHold, keysOf, runBranch, type TransactionOperation } from "./transaction.ts";
import type {
  AbortMutation,
  DecideMutation,
  FinishMutation,
  ForgetMutation,
  PrepareMutation,
} from "./transaction-steps.ts";

/** First byte of encoded changes. */
const CHANGES_CODEC_VERSION = 1;
const CHANGES = new Row<Changes>({ rows: listOf(ENTRY), removed: listOf(string), noted: listOf(string) });

const NO_CHANGES: Changes = { rows: [], removed: [], noted: [] };
export const CONFLICT: Outcome = { kind: "conflict" };
export const VOTE_NO: Outcome = { kind: "vote", holds: false, onSuccess: [], onFailure: [] };

/**
 * Runs both branches of a participant's part, stores their changes in an intent, and returns the vote. The caller has
 * checked that this shard owns the keys, and that they are not locked.
 */
export function prepare(work: Workspace, { attempt, transaction, hasElse }: PrepareMutation): Outcome {
  const { transactions } = work.shardMetadata;
  // Refuses a second part of the same attempt, because a shard holds only one intent for each attempt. Two parts may
  // reach this shard if the slot of one has moved here.
  if (transactions.intents.has(attempt.id)) return CONFLICT;
  const holds = comparisonsHold(work, transaction);
  if (!holds && !hasElse) return VOTE_NO;
  const keys = keysOf(transaction);
  const capacityBytes = keys.reduce((left, key) => left - utf8Length(key), INTENT_BYTES_MAX);
  const success = tryBranch(work, holds ? transaction.onSuccess : [], capacityBytes);
  const failure = tryBranch(work, transaction.onFailure, capacityBytes - (success.changes?.byteLength ?? 0));
  const intent: Intent = {
    kind: "intent",
    name: attempt.id,
    attempt,
    slot: transaction.slot,
    stamp: work.nextVersion(),
    preparedMs: work.clockMs,
    keys,
    onSuccess: success.changes,
    onFailure: failure.changes,
    owner: transaction.owner,
  };
  if (!transactions.hasCapacity(intent.owner, intentBytes(intent))) return CONFLICT;
  transactions.set(intent);
  return { kind: "vote", holds, onSuccess: success.results, onFailure: failure.results, stamp: intent.stamp };
}

/** Runs a branch without applying it. Its last result is a failure if it cannot be committed. */
function tryBranch(
  work: Workspace,
  operations: readonly TransactionOperation[],
  capacityBytes: number,
): { readonly results: readonly Outcome[]; readonly changes?: Uint8Array } {
  const draft = new Draft(work);
  const results = runBranch(draft, operations, [], capacityBytes);
  if (results.length === 0 || results.some(isFailure)) return { results };
  const changes = encodeChanges(draft.changes);
  if (changes.byteLength <= capacityBytes) return { results, changes };
  return { results: results.with(-1, { kind: "too_large", bytes: changes.byteLength }) };
}

/**
 * Decides the attempt: applies the coordinator's part, and writes the commit record. The caller has checked the keys as
 * for `prepare`, and that no outcome is stored under the idempotency key.
 */
export function decide(work: Workspace, { attempt, transaction, votes }: DecideMutation): Outcome {
  const { slots, transactions } = work.shardMetadata;
  // Refuses an attempt that began before the abort watermark, or before its slot arrived here. The slot may have left
  // and come back, and the shard that owned it in between may have aborted the attempt.
  if (attempt.since < Math.max(transactions.abortedBefore, slots.arrivedAt(attempt.slot))) return CONFLICT;
  const holds = comparisonsHold(work, transaction);
  if (votes === undefined) return holds ? CONFLICT : commitBranch(work, transaction, false);
  const { participants } = votes;
  const succeeded = holds && votes.holds;
  const outcome = commitBranch(work, transaction, succeeded, succeeded ? votes.onSuccess : votes.onFailure);
  if (outcome.kind !== "transaction") return outcome;
  if (participants.length > 0) {
    transactions.set({ kind: "record", name: attempt.id, slot: attempt.slot, succeeded, participants });
  }
  return outcome;
}

export function finish(work: Workspace, { id, slot, commit }: FinishMutation): Outcome {
  const { slots, transactions } = work.shardMetadata;
  // Only the slot's owner may answer. A former owner would confirm the end of an intent that the new owner still holds.
  if (!slots.owns(slot)) return { kind: "moved" };
  const intent = transactions.intents.get(id);
  // Leaves an intent of another slot alone. The slot of a finished part may have moved to this shard, where another
  // part of the same attempt still has its intent.
  if (intent?.slot !== slot) return { kind: "finished", keys: [] };
  const { rows, removed, noted } = changesOf(intent, commit) ?? NO_CHANGES;
  invariant(slots.refusal(slot) === undefined, "a slot with an intent is not frozen");
  invariant(
    [...rows.map(({ key }) => key), ...removed].every((key) => transactions.locks.get(key) === intent),
    "an intent changes only keys that it has locked",
  );
  for (const row of rows) work.put(row, work.peek(row.slot, row.key));
  for (const key of removed) {
    const present = work.peek(slotOf(key), key);
    if (present !== undefined) work.remove(present);
  }
  for (const key of noted) work.noteChange(key, work.nextVersion());
  transactions.deleteIntent(intent);
  return { kind: "finished", keys: intent.keys };
}

/**
 * Returns the changes to apply when an intent ends, or undefined if it is dropped. Only the intent with the committed
 * stamp is applied. A late duplicate of `prepare` may create a second intent after the first has ended, which would
 * otherwise apply the part twice.
 */
export function changesOf(intent: Intent, commit: FinishMutation["commit"]): Changes | undefined {
  if (commit === undefined || commit.stamp !== intent.stamp) return undefined;
  const bytes = commit.succeeded ? intent.onSuccess : intent.onFailure;
  return bytes === undefined ? NO_CHANGES : decodeChanges(bytes);
}

/**
 * Aborts an attempt by raising the shard's abort watermark, so there are no abort records to delete later. This also
 * aborts older undecided attempts, which are then retried.
 */
export function abort(work: Workspace, { attempt }: AbortMutation): Outcome {
  const { slots, transactions } = work.shardMetadata;
  if (!slots.owns(attempt.slot)) return { kind: "moved" };
  const record = transactions.records.get(attempt.id);
  if (record === undefined && attempt.since >= transactions.abortedBefore) {
    // Takes a new version, so that the next attempt begins at or above the watermark and is not aborted too.
    transactions.set({ kind: "aborts", name: "", revision: Math.min(attempt.since + 1, work.nextVersion()) });
  }
  return { kind: "decision", record };
}

export function forget({ shardMetadata }: Workspace, { ids }: ForgetMutation): Outcome {
  for (const id of ids) shardMetadata.transactions.deleteRecord(id);
  return { kind: "finished", keys: [] };
}

function encodeChanges(changes: Changes): Uint8Array {
  return encodeFrame(CHANGES_CODEC_VERSION, CHANGES.toWire(changes));
}

function decodeChanges(bytes: Uint8Array): Changes {
  return CHANGES.fromWire("changes", decodeFrame("changes", CHANGES_CODEC_VERSION, bytes));
}
