// Pure. Creates a value at its first use and keeps it. Used for schemas. Creating one takes longer than checking with
// it. Creating all of them would take longer than the rest of a Worker's start.

export function once<T>(make: () => T): () => T {
  let made: { readonly value: T } | undefined;
  return () => {
    made ??= { value: make() };
    return made.value;
  };
}
