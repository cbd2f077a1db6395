// Reads a JSON array one item at a time, so that the array may be larger than the memory. It only finds the commas
// between the items. `JSON.parse` checks everything else.

import { firstJsonError } from "../project/jsonc.ts";
import { type Place, syntaxError } from "../project/parsed.ts";

/** The deepest nesting. KV's 1,024 bytes of metadata allow 512 levels, and some thousands overflow the stack. */
const DEPTH_MAX = 1_000;

/**
 * Throws a `SyntaxError` if the text is not one whole array, and a `RangeError` for an item that is too long or too
 * deep. A `SyntaxError` names the line and the column. It never quotes the text, which may have secrets.
 */
export async function* jsonItems(texts: AsyncIterable<string>, itemCharsMax: number): AsyncGenerator<unknown> {
  const splitter = new ArraySplitter();
  for await (const text of texts) {
    for (const item of splitter.split(text)) yield parseItem(item, splitter.start);
    if (splitter.rest.length > itemCharsMax) throw new RangeError(`an item exceeds ${itemCharsMax} characters`);
  }
  if (!splitter.isClosed) throw errorIn(splitter.rest, splitter.start);
}

function parseItem(item: string, start: Place): unknown {
  try {
    return JSON.parse(item);
  } catch {
    throw errorIn(`${item}]`, start);
  }
}

/** Returns the error in the rest of an array, which begins with an item at `start`. */
function errorIn(rest: string, start: Place): SyntaxError {
  // After a comma, the parser demands an item.
  const head = "[0,";
  const { offset, reason } = firstJsonError(head + rest) ?? { offset: head.length, reason: "invalid JSON" };
  return syntaxError(rest, offset - head.length, reason, start);
}

class ArraySplitter {
  /** The start of an item that continues in the next text. */
  rest = "";
  /** The place at which the current item begins. */
  start: Place = { line: 1, column: 1 };
  isClosed = false;
  /** The place of the next character. */
  #line = 1;
  #column = 1;
  #hasItems = false;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** Yields the items that end in this text. */
  *split(text: string): Generator<string> {
    let start = 0;
    for (let at = 0; at < text.length; at++) {
      const char = text.charAt(at);
      this.#pass(char);
      if (this.#depth === 0) this.#takeOutside(char);
      else if (this.#endsItem(char)) {
        const item = this.rest + text.slice(start, at);
        this.#hasItems ||= char === "," || item.trim() !== "";
        if (this.#hasItems) yield item;
        this.rest = "";
      } else continue;
      start = at + 1;
      this.start = { line: this.#line, column: this.#column };
    }
    this.rest += text.slice(start);
  }

  #pass(char: string): void {
    if (char === "\n") this.#line++;
    this.#column = char === "\n" ? 1 : this.#column + 1;
  }

  #takeOutside(char: string): void {
    if (char === "[" && !this.isClosed) this.#depth = 1;
    else if (!" \t\r\n".includes(char)) throw syntaxError("", 0, "there is text outside the array", this.start);
  }

  #endsItem(char: string): boolean {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (char === '"') this.#isInString = !this.#isInString;
    else if (this.#isInString) this.#isEscaped = char === "\\";
    else if (char === "[" || char === "{") this.#depth++;
    else if (char === "]" || (char === "}" && this.#depth > 1)) this.isClosed = --this.#depth === 0;
    else return char === "," && this.#depth === 1;
    if (this.#depth > DEPTH_MAX) throw new RangeError(`it is nested more than ${DEPTH_MAX} levels deep`);
    return this.isClosed;
  }
}
