// The test Halo runs the code of the Worker, which uses functions of ES2024 that Node 20 lacks.

function groupBy<Item, Key>(items: Iterable<Item>, keyOf: (item: Item, index: number) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const [index, item] of [...items].entries()) {
    const key = keyOf(item, index);
    const group = groups.get(key) ?? [];
    group.push(item);
    groups.set(key, group);
  }
  return groups;
}

function withResolvers<Value>(): PromiseWithResolvers<Value> {
  let settle!: Omit<PromiseWithResolvers<Value>, "promise">;
  const promise = new Promise<Value>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { promise, ...settle };
}

function groupIntoObject<Item>(items: Iterable<Item>, keyOf: (item: Item, index: number) => PropertyKey): object {
  return Object.assign(Object.create(null), Object.fromEntries(groupBy(items, keyOf)));
}

/** Adds each of these functions that the runtime lacks. */
export function addMissingFunctions(): void {
  const functions = [
    [Map, "groupBy", groupBy],
    [Object, "groupBy", groupIntoObject],
    [Promise, "withResolvers", withResolvers],
  ] as const;
  for (const [owner, name, value] of functions)
    if (!(name in owner)) Object.defineProperty(owner, name, { value, writable: true, configurable: true });
}
