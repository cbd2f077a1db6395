/** Returns the members whose value is defined. */
export function given<T>(members: Readonly<Record<string, T | undefined>>): [string, T][] {
  return Object.entries(members).filter((pair): pair is [string, T] => pair[1] !== undefined);
}

/** Returns the members that are defined. In a spread, an undefined member would replace a default. */
export function defined<Members extends object>(members: Members): Members {
  return Object.fromEntries(given(members as Readonly<Record<string, unknown>>)) as Members;
}
