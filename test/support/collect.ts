// `Array.fromAsync`, which the project's target library lacks.

export async function collect<T, R>(items: AsyncIterable<T>, map: (item: T) => R): Promise<R[]> {
  const all: R[] = [];
  for await (const item of items) all.push(map(item));
  return all;
}
