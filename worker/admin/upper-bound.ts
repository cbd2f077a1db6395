// Pure. Says "at most" beside a figure that may include dead data, for the command line and the console.

/** A shard, a replica or a namespace. Its counters may include expired, purged and moved data until that is reclaimed. */
export interface Counted {
  readonly isUpperBound?: boolean | undefined;
}

export const AT_MOST = "at most ";

type Format = (amount: number) => string;

/** Formats a figure of `source`. One that shows as zero cannot be too high. */
export function atMost(amount: number, format: Format, source: Counted): string {
  const text = format(amount);
  return source.isUpperBound === true && /[1-9]/.test(text) ? `${AT_MOST}${text}` : text;
}

/** Formats the sum of a field. */
export function totalAtMost<Field extends string>(
  sources: readonly (Counted & Readonly<Record<Field, number>>)[],
  field: Field,
  format: Format,
): string {
  const total = sources.reduce((sum, source) => sum + source[field], 0);
  const isUpperBound = sources.some((source) => source.isUpperBound === true && source[field] > 0);
  return atMost(total, format, { isUpperBound });
}
