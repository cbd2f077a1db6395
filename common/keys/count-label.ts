// Pure. Labels by which a value or a read says how it counts for the hit ratio (durable/wire/hit-counts.ts). A read has
// its label in the header Halo-Count. A value has it in its content type, so the stored format needs no field for it.

/** A read with this label does not count, and neither does a read that finds a value with it. */
export const UNCOUNTED = "none";
/** A read that finds a value with this label counts as a miss. */
export const MISS = "miss";
/** Joins a label to a further part. A read with both also counts for a value that has only the first. */
export const NARROWER = "x";

const PARAMETER = "; halo-count=";

/** Returns the content type of bytes with this label. */
export function labelledType(label: string | undefined): string | undefined {
  return label && `application/octet-stream${PARAMETER}${label}`;
}

/**
 * Returns true if the read counts as a hit, false if it counts as a miss, and undefined if it does not count. A value
 * with a label other than UNCOUNTED or MISS counts only for reads with the same label.
 */
export function countsAsHit(found: { readonly contentType: string } | undefined, label?: string): boolean | undefined {
  if (label === UNCOUNTED) return undefined;
  if (found === undefined) return false;
  const at = found.contentType.indexOf(PARAMETER);
  if (at < 0) return true;
  const own = found.contentType.slice(at + PARAMETER.length);
  return own === MISS ? false : own === label || label?.startsWith(own + NARROWER) || undefined;
}
