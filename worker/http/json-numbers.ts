// Pure. Keeps the value of the numbers in `{"json": …}`. `JSON.parse` turns each number into a double, so a 64-bit
// id, a long decimal or -0 would be stored as another number. Such a number is called inexact here.

/** Node 20 lacks these functions. Only `halo-cache/testing` runs there, and it then rounds. */
const { rawJSON, isRawJSON } = JSON as {
  rawJSON?: (text: string) => object;
  isRawJSON?: (value: unknown) => boolean;
};

const [PLUS, MINUS, POINT, ZERO, NINE, UPPER_E, LOWER_E] = [0x2b, 0x2d, 0x2e, 0x30, 0x39, 0x45, 0x65] as const;
/** A double preserves any 15 digits, unless the exponent is near the end of its range. */
const EXACT_DIGITS_MAX = 15;
/** The longest exponent that is always far from that end, as in `e-99`. */
const EXACT_EXPONENT_CHARS_MAX = 4;
/** The longest number that JavaScript writes, as in `-0.0000012345678901234567`. */
const DOUBLE_CHARS_MAX = 25;

/** Returns the position after the sign, digits and decimal point at `start` of the UTF-8 text. */
export function endOfDigits(text: Uint8Array, start: number): number {
  let at = text[start] === MINUS || text[start] === PLUS ? start + 1 : start;
  for (; at < text.length; at++) {
    const byte = text[at] ?? 0;
    if ((byte < ZERO || byte > NINE) && byte !== POINT) break;
  }
  return at;
}

/**
 * Returns whether the number at `start`, whose digits end at `digitsEnd`, may be inexact. This runs for every number of
 * a body, so it converts only those whose length does not decide.
 */
export function mayBeInexactAt(text: Uint8Array, start: number, digitsEnd: number): boolean {
  const hasExponent = text[digitsEnd] === LOWER_E || text[digitsEnd] === UPPER_E;
  const end = hasExponent ? endOfDigits(text, digitsEnd + 1) : digitsEnd;
  if (digitsEnd - start <= EXACT_DIGITS_MAX && end - digitsEnd <= EXACT_EXPONENT_CHARS_MAX) {
    return text[start] === MINUS && isZero(text, start + 1, digitsEnd);
  }
  if (isSafeInteger(text, start, end)) return false;
  if (end - start > DOUBLE_CHARS_MAX) return true;
  const source: string = Reflect.apply(String.fromCharCode, undefined, text.subarray(start, end));
  return isInexact(source, Number(source));
}

/** Whether the number is an integer of 16 digits below 9e15, such as a time in microseconds. That is less than 2^53. */
function isSafeInteger(text: Uint8Array, start: number, end: number): boolean {
  if (end - start !== EXACT_DIGITS_MAX + 1 || text[start] === NINE) return false;
  for (let at = start; at < end; at++) if ((text[at] ?? 0) < ZERO || (text[at] ?? 0) > NINE) return false;
  return true;
}

function isZero(text: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at++) if (text[at] !== ZERO && text[at] !== POINT) return false;
  return true;
}

/** Returns whether `JSON.stringify(double)` would be another number than `source`, from which it was parsed. */
function isInexact(source: string, double: number): boolean {
  // The caller refuses a body with an infinite number.
  if (!Number.isFinite(double)) return false;
  const written = String(double);
  if (written === source) return false;
  // An integer must not get an exponent, because other languages would then read it as a double.
  if (Object.is(double, -0) || !/[.e]/i.test(source)) return true;
  // Both texts round to the same double, so they cannot differ only by a power of ten.
  return significantDigitsOf(written) !== significantDigitsOf(source);
}

function significantDigitsOf(number: string): string {
  return /^[-0.]*([\d.]*[1-9])?/.exec(number)?.[1]?.replace(".", "") ?? "";
}

/**
 * Like `JSON.parse`, but an inexact number below a member `json` is raw JSON, which `JSON.stringify` writes unchanged.
 * This is several times slower than `JSON.parse`. It is also recursive, so the caller must limit the depth of nesting.
 */
export function parseKeepingNumbers(text: string): unknown {
  if (rawJSON === undefined) return JSON.parse(text);
  const found = JSON.parse(text, (_name, value: unknown, { source = "" }: { source?: string } = {}) =>
    // Parsing `source` as a string copies it. It is a slice of the text, and would keep the whole text in memory.
    typeof value === "number" && isInexact(source, value) ? rawJSON(JSON.parse(`"${source}"`)) : value,
  );
  return roundedOutsideValues(found);
}

/** Turns raw JSON outside the members `json` into doubles, in place. A reviver does not know a number's ancestors. */
function roundedOutsideValues(found: unknown): unknown {
  if (typeof found !== "object" || found === null) return found;
  const members = found as Record<string, unknown>;
  if (isRawJSON?.(found)) return Number(members.rawJSON);
  for (const name of Object.keys(members)) if (name !== "json") members[name] = roundedOutsideValues(members[name]);
  return found;
}
