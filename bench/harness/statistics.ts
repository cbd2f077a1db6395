// Pure. Statistics for the reports: medians with their range, ratios of two systems within a round, and columns of
// text.

export interface Spread {
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** The middle value, or the mean of the two middle ones. NaN for an empty list. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((one, other) => one - other);
  const upper = sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
  const lower = sorted[Math.ceil(sorted.length / 2) - 1] ?? Number.NaN;
  return (lower + upper) / 2;
}

export function spread(values: readonly number[]): Spread {
  return { median: median(values), min: Math.min(...values), max: Math.max(...values) };
}

/** Returns the percentile by nearest rank: a `share` of 0.99 gives p99. NaN for an empty list. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((one, other) => one - other);
  return sorted[Math.max(0, Math.ceil(sorted.length * share) - 1)] ?? Number.NaN;
}

/**
 * Returns the spread of `values[round] / baseline[round]`. The machine's speed changes from minute to minute by more
 * than the systems differ. Both values of a round come from nearly the same time, so their ratio is comparable.
 */
export function ratioSpread(values: readonly number[], baseline: readonly number[]): Spread {
  if (values.length !== baseline.length) throw new Error("a ratio needs both systems in every round");
  return spread(values.map((value, round) => value / (baseline[round] ?? Number.NaN)));
}

export function sum(values: Iterable<number>): number {
  let total = 0;
  for (const value of values) total += value;
  return total;
}

/** Rounds to three decimals. No run is more precise. */
export function round(value: number): number {
  return Math.round(value * 1_000) / 1_000;
}

export function rounded({ median, min, max }: Spread): Spread {
  return { median: round(median), min: round(min), max: round(max) };
}

/** Pads columns to equal width. With `right`, all columns except the first are aligned right. */
export function align(rows: readonly (readonly string[])[], side?: "right"): string {
  return padded(rows, side)
    .map((row) => row.join("  ").trimEnd())
    .join("\n");
}

function padded(rows: readonly (readonly string[])[], side?: "right"): string[][] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [column, cell] of row.entries()) widths[column] = Math.max(widths[column] ?? 0, [...cell].length);
  }
  return rows.map((row) =>
    row.map((cell, column) => {
      const padding = " ".repeat((widths[column] ?? 0) - [...cell].length);
      return side === "right" && column > 0 ? padding + cell : cell + padding;
    }),
  );
}
