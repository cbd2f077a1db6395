// The safety properties, checked after every turn of a replica. Each write sets the same key, so a read shows the newest
// write of a log. A read needs no step: in each state, every majority and every leader with a lease is asked.

import type { LogEntry } from "../../../../durable/raft/log/entry.ts";
import { decideQuorumRead, type QuorumAnswer } from "../../../../durable/wire/quorum-read.ts";
import type { View } from "./core-adapter.ts";

export class Violation extends Error {}

/** What has happened so far, as far as the properties depend on it. */
export interface History {
  /** By term. */
  readonly leaders: readonly (string | undefined)[];
  /** The entries that a replica has committed or a quorum read has shown. A client may know of each. */
  readonly chosen: readonly LogEntry[];
  /** The highest term when `chosen` last grew. */
  readonly chosenTerm: number;
  /** A quorum read that has one answer, and may get the others in any later state. `floor`: see `checkRead`. */
  readonly slowRead?: { readonly first: View; readonly floor: number } | undefined;
}

export const NO_HISTORY: History = { leaders: [], chosen: [], chosenTerm: 0 };

/** Returns the history with the present state, in which `changed` has just had a turn. Throws a `Violation`. */
export function checkTurn(before: History, changed: View, views: readonly View[]): History {
  let history = before;
  if (changed.isLeader && history.leaders[changed.term] !== changed.id) {
    const other = history.leaders[changed.term];
    if (other !== undefined)
      throw new Violation(`election safety: ${other} and ${changed.id} lead term ${changed.term}`);
    history = { ...history, leaders: Object.assign([...history.leaders], { [changed.term]: changed.id }) };
  }
  for (const other of views) checkLogMatching(changed, other);
  history = choose(history, changed, changed.commitIndex, views);
  if (changed.isLeader && changed.term >= history.chosenTerm) {
    const missing = history.chosen.find((entry) => !isSame(entry, changed.disk.log[entry.index - 1]));
    if (missing !== undefined) throw new Violation(`lost write: leader ${changed.id} lacks entry ${missing.index}`);
  }
  return history;
}

/** Returns the history with what reads show in the present state. Throws a `Violation`. */
export function checkReads(before: History, views: readonly View[], nowMs: number): History {
  let history = before;
  const voters = views.filter(({ id, voters }) => voters.includes(id));
  const { slowRead } = history;
  for (const answering of subsetsOf(voters)) {
    history = checkRead(history, answering, newestWrite(history.chosen), views);
    if (slowRead === undefined || answering.some(({ id }) => id === slowRead.first.id)) continue;
    history = checkRead(history, [slowRead.first, ...answering], slowRead.floor, views);
  }
  for (const { id, commitIndex, leaseUntilMs } of views) {
    if (nowMs < leaseUntilMs && commitIndex < newestWrite(history.chosen))
      throw new Violation(
        `stale read: ${id} holds a lease, and has not committed write ${newestWrite(history.chosen)}`,
      );
  }
  return history;
}

export function beginSlowRead(history: History, first: View): History {
  return { ...history, slowRead: { first, floor: newestWrite(history.chosen) } };
}

/** `floor`: the index of the newest write that a client could know of when the read began. */
function checkRead(history: History, answering: readonly View[], floor: number, views: readonly View[]): History {
  const answers = answering.map(answerOf);
  const decision = decideQuorumRead(answers, ({ index, term }) => history.chosen[index - 1]?.term === term);
  const source = decision && answering[answers.findIndex(({ result }) => result === decision.result)];
  if (source === undefined) return history;
  const shown = newestWrite(source.disk.log);
  if (shown < floor)
    throw new Violation(`stale read: a quorum read of ${answering.map(({ id }) => id)} misses write ${floor}`);
  return choose(history, source, decision?.committed?.index ?? shown, views);
}

const ANSWERS = new WeakMap<View, QuorumAnswer>();

/** As in durable/shard/reads/quorum-path.ts, with the fields that the decision reads. */
function answerOf(view: View): QuorumAnswer {
  const known = ANSWERS.get(view);
  if (known !== undefined) return known;
  const { id, commitIndex, disk, isEndReleased, voters } = view;
  const tail = disk.log.slice(commitIndex);
  const result = { isPending: newestWrite(tail) > 0, voters };
  const answer = {
    member: id,
    last: { index: disk.log.length, term: disk.log.at(-1)?.term ?? 0 },
    lastState: tail.length === 0 ? "committed" : isEndReleased ? "released" : undefined,
    result: tail.some(({ kind }) => kind === "config") ? undefined : result,
  } as QuorumAnswer;
  ANSWERS.set(view, answer);
  return answer;
}

/** Notes that the log of a replica is final up to `index`. */
function choose(history: History, { id, disk: { log } }: View, index: number, views: readonly View[]): History {
  const replaced = history.chosen.find((entry, at) => at < index && !isSame(entry, log[at]));
  if (replaced !== undefined) throw new Violation(`lost write: ${id} has replaced committed entry ${replaced.index}`);
  if (index <= history.chosen.length) return history;
  return { ...history, chosen: log.slice(0, index), chosenTerm: Math.max(...views.map(({ term }) => term)) };
}

/** Two logs with an entry of the same index and term are equal up to it (Raft, section 5.3). */
function checkLogMatching(one: View, other: View): void {
  const [log, otherLog] = [one.disk.log, other.disk.log];
  const last = log.findLastIndex(({ term }, at) => otherLog[at]?.term === term);
  const different = log.find((entry, at) => at <= last && !isSame(entry, otherLog[at]));
  if (different !== undefined)
    throw new Violation(`log matching: ${one.id} and ${other.id} differ at entry ${different.index}`);
}

/** The checksum covers the index, the term and the data. */
function isSame(one: LogEntry, other: LogEntry | undefined): boolean {
  return one.checksum === other?.checksum;
}

/** The index of the last write among the entries, or 0. */
export function newestWrite(entries: readonly LogEntry[]): number {
  return entries.findLast(({ kind }) => kind === "batch")?.index ?? 0;
}

function subsetsOf([first, ...others]: readonly View[]): readonly (readonly View[])[] {
  return first === undefined ? [[]] : subsetsOf(others).flatMap((subset) => [subset, [first, ...subset]]);
}
