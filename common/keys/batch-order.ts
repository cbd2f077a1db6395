// Pure. The two rules for the order of a batch.
//
// A shard runs the reads of a batch after its writes. A read that is listed before a change of its key would therefore
// return the changed value, and the earlier one would be lost. The client and the edge refuse such a batch.
//
// A write is overtaken if it has no outcome, but a later write of its key has one. It must never be applied, whatever
// has kept it back. So the shard does not take it from a repeated batch, and the edge tells the caller not to repeat it.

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

/** Returns the writes of each key that has several, in order. */
export function writesOfRepeatedKeys<Write>(writes: readonly Write[], keyOf: (write: Write) => string): Write[][] {
  const byKey = new Map<string, Write[]>();
  for (const write of writes) {
    const ofKey = byKey.get(keyOf(write));
    if (ofKey === undefined) byKey.set(keyOf(write), [write]);
    else ofKey.push(write);
  }
  return [...byKey.values()].filter(({ length }) => length > 1);
}

/** Returns the overtaken writes among those of one key. */
export function overtakenAmong<Write>(writes: readonly Write[], hasOutcome: (write: Write) => boolean): Write[] {
  const last = writes.findLastIndex((write, at) => at === 0 || hasOutcome(write));
  return writes.filter((write, at) => at < last && !hasOutcome(write));
}
