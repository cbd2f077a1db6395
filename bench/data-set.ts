// Pure. The keys and values of the benchmark. Baselines start with them, and workloads check them. A value has a fixed
// length, and contains its key and a sequence number. So each reply alone shows whether the value is complete, which
// key it belongs to and how old it is. Each write changes the value: SQLite skips a page whose cells stay the same,
// which would make repeated writes look too cheap.

/** Name of the workload and prefix of its keys. */
export const DATA_SET = "data";
export const DATA_SET_KEYS = 10_000;
export const VALUE_BYTES = 100;
export const CONSTANT_TEXT = "x".repeat(VALUE_BYTES);

const KEY_DIGITS = 6;
const SEQUENCE_DIGITS = 10;
const VALUE_PATTERN = new RegExp(`^key-(\\d{${KEY_DIGITS}})#(\\d{${SEQUENCE_DIGITS}})#`);

export function keyName(number: number): string {
  return `key-${String(number).padStart(KEY_DIGITS, "0")}`;
}

/**
 * Returns the value of a key after a write, in ASCII. It is the key and the write's sequence number, repeated to fill
 * the length.
 */
export function valueText(number: number, sequence: number): string {
  const stamp = `#${String(sequence).padStart(SEQUENCE_DIGITS, "0")}`;
  return (keyName(number) + stamp.repeat(VALUE_BYTES / stamp.length + 1)).slice(0, VALUE_BYTES);
}

/**
 * Returns the initial value of a key in a system that starts with the data set. It is the value after one write of each
 * key, in order.
 */
export function startValue(number: number): string {
  return valueText(number, number + 1);
}

/** Returns the sequence number in `text`, or undefined if the text is not a complete value of the key `number`. */
export function sequenceOf(number: number, text: string): number | undefined {
  const match = VALUE_PATTERN.exec(text);
  if (match === null || Number(match[1]) !== number) return undefined;
  const sequence = Number(match[2]);
  return text === valueText(number, sequence) ? sequence : undefined;
}
