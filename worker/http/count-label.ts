// Pure. The header with which a read says how it counts for the hit ratio (common/keys/count-label.ts).

/** Returns the label of a request. The header is a hint, so an invalid value is ignored. */
export function countLabelOf(headers: { get(name: string): string | null }): string | undefined {
  const text = headers.get("Halo-Count");
  return text !== null && /^[\w-]{1,32}$/.test(text) ? text : undefined;
}
