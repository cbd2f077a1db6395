// Pure. Estimates what a JSON text would cost to parse, without parsing it. A few megabytes of small arrays would take
// hundreds of megabytes in memory, and block an isolate for seconds.

import { endOfDigits, mayBeInexactAt } from "./json-numbers.ts";

/** The deepest nesting. No useful request needs more, and deeper texts are attempts to overflow the stack. */
export const JSON_DEPTH_MAX = 100;
/**
 * The most arrays, objects and members in one text. A member with a name counts twice, because it costs twice as much.
 * The limit allows the largest batch with every field and every tag. The most expensive text within it, many objects
 * with a unique name each, takes 0.1 s to parse.
 */
export const JSON_MEMBERS_MAX = 100_000;

const SPACE = 0x20;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const COLON = 0x3a;
const [OPEN_ARRAY, CLOSE_ARRAY] = [0x5b, 0x5d];
const [OPEN_OBJECT, CLOSE_OBJECT] = [0x7b, 0x7d];

/**
 * Returns why the UTF-8 text is too expensive to parse, or undefined if it is not. Does not check whether the text is
 * valid JSON.
 */
export function excessOfJson(text: Uint8Array, membersMax = JSON_MEMBERS_MAX): string | undefined {
  const shape = shapeOfJson(text, membersMax);
  return typeof shape === "string" ? shape : undefined;
}

export interface JsonShape {
  /** The number of arrays, objects and members. */
  readonly members: number;
  /** False if a double keeps the value of every number in the arrays and objects. */
  readonly mayBeInexact: boolean;
}

/** Returns the shape of the text, or why it is too expensive to parse. */
export function shapeOfJson(text: Uint8Array, membersMax = JSON_MEMBERS_MAX): JsonShape | string {
  let depth = 0;
  let members = 0;
  let mayBeInexact = false;
  for (let at = 0; at < text.length; at++) {
    const byte = text[at];
    if (byte === QUOTE) at = endOfString(text, at);
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth--;
    else if (byte === COMMA || byte === COLON || byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
      members++;
      if (members > membersMax)
        return `has more than ${membersMax} members; send fewer items, or large JSON values as text`;
      if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth++;
      if (depth > JSON_DEPTH_MAX) return `is nested more than ${JSON_DEPTH_MAX} levels deep`;
      // Looks for a number only where a member begins, so that `membersMax` also limits this work.
      let start = at + 1;
      while ((text[start] ?? QUOTE) <= SPACE) start++;
      const end = endOfDigits(text, start);
      if (end > start) mayBeInexact ||= mayBeInexactAt(text, start, end);
      at = end - 1;
    }
  }
  return { members, mayBeInexact };
}

/** Returns the position of the quote that closes the string at `start`, or the end of the text. */
function endOfString(text: Uint8Array, start: number): number {
  for (let end = text.indexOf(QUOTE, start + 1); end !== -1; end = text.indexOf(QUOTE, end + 1)) {
    let backslashes = 0;
    while (text[end - 1 - backslashes] === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return end;
  }
  return text.length;
}
