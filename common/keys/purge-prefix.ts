// Pure. The rule for the prefix of a purge. The edge enforces it, and the console shows its refusal in advance.

/**
 * Returns why a purge does not take this prefix, or undefined if it does. A final star is nearly always meant as a
 * wildcard. Taken literally, it would match nothing, and the purge would still succeed.
 */
export function purgePrefixProblem(prefix: string): string | undefined {
  let end = prefix.length;
  while (prefix[end - 1] === "*") end--;
  if (end === prefix.length) return undefined;
  const cure = end === 0 ? "purge all keys instead" : `write ${JSON.stringify(prefix.slice(0, end))} instead`;
  return `${JSON.stringify(prefix)} ends with a star, but a prefix has no wildcards: ${cure}`;
}
