// Pure. A number with its noun, for the command line and the console.

const GROUPED = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });

export function formatCount(count: number): string {
  return GROUPED.format(count);
}

/** Formats a number with its noun, such as `1 shard` or `1,024 slots`. `nouns`: the plural, if it is not noun + s. */
export function plural(count: number, noun: string, nouns = `${noun}s`): string {
  return `${formatCount(count)} ${count === 1 ? noun : nouns}`;
}
