// Pure. The rules for the prefix of a purge, an export and an import. A restore is undone by a purge of the same prefix,
// so they agree. The edge enforces the rules, and the console and the CLI show a refusal in advance.

/** Returns why a purge does not take this prefix, or undefined if it does. */
export function purgePrefixProblem(prefix: string): string | undefined {
  return starProblem(prefix, "purge all keys instead");
}

/**
 * Returns why an export or an import does not take this prefix, or undefined if it does. An empty prefix usually comes
 * from an unset variable, and would select the keys of all tenants.
 */
export function backupPrefixProblem(prefix: string): string | undefined {
  const cureForAll = "omit the prefix to select all keys";
  return prefix === "" ? `the prefix is empty: ${cureForAll}` : starProblem(prefix, cureForAll);
}

/**
 * A final star is nearly always meant as a wildcard. Taken literally, it would match nothing, and a purge or an export
 * would still succeed.
 */
function starProblem(prefix: string, cureForAll: string): string | undefined {
  let end = prefix.length;
  while (prefix[end - 1] === "*") end--;
  if (end === prefix.length) return undefined;
  const cure = end === 0 ? cureForAll : `write ${JSON.stringify(prefix.slice(0, end))} instead`;
  return `${JSON.stringify(prefix)} ends with a star, but a prefix has no wildcards: ${cure}`;
}
