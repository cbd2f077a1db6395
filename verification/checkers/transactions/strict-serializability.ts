// Pure. Checks transactions for strict serializability, as Elle does (Kingsbury and Alvaro 2020, sections 3 to 5).
//
// Every value is a list, and transactions append unique elements. So a read shows the order of all earlier writes of
// its key. These orders say which transaction depends on which. With the order in real time, they must form no cycle.

import type { Violation } from "../violation.ts";
import { type Attempt, describeAttempt, momentsOf } from "./attempt.ts";
import { type Dependency, type Edge, findCycle } from "./dependency-graph.ts";

/** A transaction, or a single strong read or write. */
export interface ListTransaction extends Attempt {
  /** The list that was read from each key, before the transaction's own append. Ignored unless it took effect. */
  readonly reads: Readonly<Record<string, readonly string[]>>;
  /** The element that was appended to each key. No other transaction appends the same element to that key. */
  readonly appends: Readonly<Record<string, string>>;
}

interface Read {
  readonly key: string;
  readonly list: readonly string[];
  readonly by: ListTransaction;
}

/** The transaction that appended each element, by key and then by element. */
type Writers = ReadonlyMap<string, ReadonlyMap<string, ListTransaction>>;

/**
 * Returns the anomalies of the history. `weakReads`: reads below `strong`, each answered by one shard. They may be old,
 * but must show committed writes only, and each transaction wholly or not at all.
 */
export function checkStrictSerializability(
  history: readonly ListTransaction[],
  weakReads: readonly ListTransaction[] = [],
): readonly Violation[] {
  const writers = writersOf(history);
  const observed = readsOf([...history, ...weakReads].filter(({ outcome }) => outcome === "ok"));
  const longest = new Map<string, Read>();
  for (const read of observed) {
    if (read.list.length > (longest.get(read.key)?.list.length ?? -1)) longest.set(read.key, read);
  }
  const anomalies = [
    ...[...longest.values()].flatMap((read) => checkElements(read, writers)),
    ...observed.flatMap((read) => checkPrefix(read, longest.get(read.key) ?? read)),
    ...weakReads.flatMap((read) => checkWhole(read, writers)),
  ];
  // Skips the search for cycles. It needs the order of each key's writes, which may not exist after these anomalies.
  if (anomalies.length > 0) return anomalies;
  const orders = new Map(
    [...longest].map(([key, { list }]) => [key, list.flatMap((element) => writers.get(key)?.get(element) ?? [])]),
  );
  const seen = new Set([...orders.values()].flat());
  const committed = history.filter((one) => one.outcome === "ok" || seen.has(one));
  const dependencies = dependenciesOf(committed, orders);
  const cycle = findCycle(dependencies) ?? findCycle([...dependencies, ...realTimeOrderOf(committed)]);
  if (cycle === undefined) return [];
  const evidence = cycle.map(({ from, kind, key }) => `${describe(from)}; precedes the next by ${kind} ${key ?? ""}`);
  return [{ checker: CHECKER, message: `${nameOf(cycle)}: a cycle of dependencies`, evidence }];
}

const CHECKER = "strict serializability";

function anomaly(message: string, ...evidence: readonly ListTransaction[]): Violation[] {
  return [{ checker: CHECKER, message, evidence: evidence.map(describe) }];
}

function writersOf(history: readonly ListTransaction[]): Writers {
  const writers = new Map<string, Map<string, ListTransaction>>();
  for (const transaction of history) {
    for (const [key, element] of Object.entries(transaction.appends)) {
      const ofKey = writers.get(key) ?? new Map<string, ListTransaction>();
      if (ofKey.has(element)) throw new RangeError(`two transactions append ${element} to ${key}`);
      writers.set(key, ofKey.set(element, transaction));
    }
  }
  return writers;
}

function readsOf(transactions: readonly ListTransaction[]): readonly Read[] {
  return transactions.flatMap((by) => Object.entries(by.reads).map(([key, list]) => ({ key, list, by })));
}

function checkElements({ key, list, by }: Read, writers: Writers): Violation[] {
  const earlier = new Set<string>();
  for (const element of list) {
    const writer = writers.get(key)?.get(element);
    if (writer === undefined) return anomaly(`garbage read: no transaction appended ${element} to ${key}`, by);
    if (writer.outcome === "fail") return anomaly(`G1a: ${key} has ${element} of a failed transaction`, writer, by);
    if (earlier.has(element)) return anomaly(`duplicate write: ${key} has ${element} twice`, writer, by);
    earlier.add(element);
  }
  return [];
}

function checkPrefix({ key, list, by }: Read, longest: Read): Violation[] {
  const own = by.appends[key];
  if (own !== undefined && list.includes(own)) return anomaly(`future read: ${key} has ${own} before its append`, by);
  const at = list.findIndex((element, place) => element !== longest.list[place]);
  if (at < 0) return [];
  return anomaly(`incompatible order: element ${at} of ${key} is ${list[at]} and ${longest.list[at]}`, by, longest.by);
}

/** Finds fractured reads (Bailis et al. 2014, section 3.1). */
function checkWhole(reader: ListTransaction, writers: Writers): Violation[] {
  const shown = new Map(Object.entries(reader.reads).map(([key, list]) => [key, new Set(list)]));
  for (const [key, elements] of shown) {
    for (const writer of [...elements].flatMap((element) => writers.get(key)?.get(element) ?? [])) {
      const missing = Object.entries(writer.appends).find(([other, its]) => shown.get(other)?.has(its) === false);
      if (missing !== undefined) {
        return anomaly(`fractured read: a transaction is in ${key}, but not in ${missing[0]}`, writer, reader);
      }
    }
  }
  return [];
}

/**
 * Returns the dependencies between transactions. `orders` lists, for each key, the writers of the longest list that was
 * read.
 */
function dependenciesOf(
  committed: readonly ListTransaction[],
  orders: ReadonlyMap<string, readonly ListTransaction[]>,
): Edge<ListTransaction>[] {
  const edges: Edge<ListTransaction>[] = [];
  const reads = Map.groupBy(readsOf(committed), ({ key }) => key);
  const writers = writersOf(committed);
  for (const [key, order] of orders) {
    const add = (from: ListTransaction | undefined, kind: Dependency, to: ListTransaction) => {
      if (from !== undefined && from !== to) edges.push({ from, to, kind, key });
    };
    // An append that no read shows comes after the longest list. So a lost write closes a cycle, too.
    const ordered = new Set(order);
    const unread = [...(writers.get(key)?.values() ?? [])].filter((writer) => !ordered.has(writer));
    const writersAt = (place: number) => (place < order.length ? order.slice(place, place + 1) : unread);
    for (const [at, writer] of order.entries()) for (const next of writersAt(at + 1)) add(writer, "write-write", next);
    for (const { list, by } of reads.get(key) ?? []) {
      add(order[list.length - 1], "write-read", by);
      for (const next of writersAt(list.length)) add(by, "read-write", next);
    }
  }
  return edges;
}

/**
 * Returns edges from each transaction to those that were called after it returned. Edges that follow transitively from
 * others are left out, so each transaction gets at most one incoming edge for each concurrent client.
 */
function realTimeOrderOf(committed: readonly ListTransaction[]): Edge<ListTransaction>[] {
  const predecessors = new Map<ListTransaction, readonly ListTransaction[]>();
  const latest = new Set<ListTransaction>();
  for (const { attempt, isCall } of momentsOf(committed)) {
    if (isCall) predecessors.set(attempt, [...latest]);
    else {
      for (const earlier of predecessors.get(attempt) ?? []) latest.delete(earlier);
      latest.add(attempt);
    }
  }
  return [...predecessors].flatMap(([to, all]) => all.map((from) => ({ from, to, kind: "real time" as const })));
}

/** The cycle's name in Adya's thesis, with Elle's suffix. */
function nameOf(cycle: readonly Edge<ListTransaction>[]): string {
  const count = (wanted: Dependency) => cycle.filter(({ kind }) => kind === wanted).length;
  const name = [count("write-read") === 0 ? "G0" : "G1c", "G-single"][count("read-write")] ?? "G2";
  return count("real time") === 0 ? name : `${name}-realtime`;
}

function describe(transaction: ListTransaction): string {
  const reads = Object.entries(transaction.reads).map(
    ([key, list]) => `reads ${key} up to ${list.at(-1) ?? "nothing"}`,
  );
  const appends = Object.entries(transaction.appends).map(([key, element]) => `appends ${element} to ${key}`);
  return describeAttempt(transaction, [...reads, ...appends].join(", "));
}
