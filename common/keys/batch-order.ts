// Pure. The rules for the order of a batch. The client, the edge and the shard all take them from here.
//
// 1. A shard runs the reads of a batch after its writes. A read that is listed before a change of its key would therefore
//    return the changed value, and the earlier one would be lost. The client and the edge refuse such a batch.
// 2. The writes of a key form a sequence, unless they commute. A write of a sequence is overtaken if it has not run, but a
//    later one has. It must never be applied, whatever has kept it back. So the shard does not take it from a repeated
//    batch, and the edge tells the caller not to repeat it. The client repeats only what the edge invites it to.
// 3. A write that only has to be sent again takes the later operations on its key with it. They would otherwise overtake it.

import type { Conditions } from "./conditions.ts";

/** The fields of an operation that decide its order. Only increments have the last four. */
export interface Ordered extends Conditions {
  readonly kind: string;
  readonly key: string;
  readonly isFloat?: boolean | undefined;
  readonly initial?: string | undefined;
  readonly min?: string | undefined;
  readonly max?: string | undefined;
}

/** The positions in a batch of the writes of one key whose order matters. */
export type Sequence = readonly number[];

/** Returns why these operations cannot form a batch, or undefined if they can. A touch does not change the value. */
export function batchOrderProblem(
  operations: readonly { readonly op: string; readonly key: string }[],
): string | undefined {
  const reads = new Map<string, number>();
  for (const [at, { op, key }] of operations.entries()) {
    if (op === "get") reads.set(key, at);
    else if (op !== "touch" && reads.has(key))
      return (
        `operations[${reads.get(key)}] reads a key that operations[${at}] changes, but a batch runs its reads last: ` +
        "to read the earlier value, use a transaction or getAndDelete"
      );
  }
  return undefined;
}

/** Returns a sequence for each key that has several writes, unless these commute. */
export function sequencesOf(operations: readonly Ordered[]): Sequence[] {
  const byKey = new Map<string, { readonly positions: number[]; readonly first: Ordered; commutes: boolean }>();
  for (const [at, write] of operations.entries()) {
    if (write.kind === "get") continue;
    const ofKey = byKey.get(write.key) ?? { positions: [], first: write, commutes: true };
    ofKey.positions.push(at);
    ofKey.commutes &&= onlyAdds(write) && COUNTER_FIELDS.every((field) => write[field] === ofKey.first[field]);
    byKey.set(write.key, ofKey);
  }
  return [...byKey.values()].flatMap(({ positions, commutes }) =>
    commutes || positions.length < 2 ? [] : [positions],
  );
}

/**
 * Increments commute only if they agree on these fields. The one that creates the counter chooses its start, and an integer
 * cannot be added to a fraction. The order may still change the rounding of floats, and whose lifetime a new counter gets.
 */
const COUNTER_FIELDS: readonly (keyof Ordered)[] = ["isFloat", "initial"];
const CONDITIONS: readonly (keyof Conditions)[] = [
  "ifMatch",
  "ifNoneMatch",
  "ifUnmodifiedSinceMs",
  "ifValue",
  "sourceVersion",
];

/**
 * Whether this is an increment without a condition or a bound. A bound at or beyond the safe integers only guards against
 * overflow, and the client sends one with every increment.
 */
function onlyAdds(write: Ordered): boolean {
  const { kind, min, max } = write;
  const isBounded = Number(min) > Number.MIN_SAFE_INTEGER || Number(max) < Number.MAX_SAFE_INTEGER;
  return kind === "increment" && !isBounded && CONDITIONS.every((field) => write[field] === undefined);
}

/** Returns the positions of the overtaken writes. */
export function overtakenIn(sequences: readonly Sequence[], hasRun: (at: number) => boolean): number[] {
  return sequences.flatMap((sequence) => {
    // The first write overtakes nothing, so a new batch needs no lookup for it.
    const last = sequence.findLastIndex((at, index) => index === 0 || hasRun(at));
    return sequence.slice(0, last).filter((at) => !hasRun(at));
  });
}

/** Returns the items that follow a postponed write of their key. Calls `isPostponed` for each other item, in order. */
export function followersIn<Item>(
  items: readonly Item[],
  operationOf: (item: Item) => Ordered,
  isPostponed: (item: Item) => boolean,
): Item[] {
  const postponedKeys = new Set<string>();
  return items.filter((item) => {
    const { kind, key } = operationOf(item);
    if (postponedKeys.has(key)) return true;
    if (isPostponed(item) && kind !== "get") postponedKeys.add(key);
    return false;
  });
}

/** Merges results by position. `sent` has a result for each operation whose result in `known` is undefined, in order. */
export function merged<Known, Sent>(known: readonly (Known | undefined)[], sent: readonly Sent[]): (Known | Sent)[] {
  let next = 0;
  return known.map((result) => {
    const found = result ?? sent[next++];
    if (found === undefined) throw new Error("halo: one item for each operation");
    return found;
  });
}
