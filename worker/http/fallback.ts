// Pure. The header with which a caller says that it has a fallback (../shards/client/shard-circuits.ts).

/** Returns how many milliseconds the caller waits. The header is a hint, so an invalid value counts as none. */
export function fallbackMsOf(headers: { get(name: string): string | null }): number | undefined {
  const text = headers.get("Halo-Fallback-After");
  return text !== null && /^\d{1,9}$/.test(text) ? Number(text) : undefined;
}
