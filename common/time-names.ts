// Pure. Durations end in `Ms` and instants in `At` (docs/reference/times.md, "Units"). Other libraries have other names and
// units, so the error for an unknown name says which name and unit Halo has.

const stemOf = (name: string) => name.replace(/(?:At)?(?:Ms|Millis|Milliseconds|Secs?|Seconds)?$/, "").toLowerCase();

/**
 * Suggests which of `names` to use in place of the unknown `name`, and in which unit. Returns undefined if `name`
 * resembles none of the durations and instants in `names`.
 */
export function timeHint(name: string, names: readonly string[]): string | undefined {
  // These are the names of a lifetime in Redis and in Workers KV.
  const stem = /^(?:[ep]x|expirationTtl)$/i.test(name) ? "ttl" : stemOf(name);
  const meant = names.find((other) => /(?:Ms|At)$/.test(other) && stemOf(other) === stem);
  return meant && `use ${meant}, in milliseconds${meant.endsWith("At") ? " since the Unix epoch" : ""}`;
}
