// Reads a JSON array one item at a time, so that the array may be larger than the memory. It only finds the commas
// between the items. `JSON.parse` checks everything else.

/** The deepest nesting. KV's 1,024 bytes of metadata allow 512 levels, and some thousands overflow the stack. */
const DEPTH_MAX = 1_000;

/**
 * Throws a `SyntaxError` if the text is not one whole array, and a `RangeError` for an item that is too long or too
 * deep.
 */
export async function* jsonItems(texts: AsyncIterable<string>, itemCharsMax: number): AsyncGenerator<unknown> {
  const splitter = new ArraySplitter();
  for await (const text of texts) {
    for (const item of splitter.split(text)) yield JSON.parse(item);
    if (splitter.rest.length > itemCharsMax) throw new RangeError(`an item exceeds ${itemCharsMax} characters`);
  }
  if (!splitter.isClosed) throw new SyntaxError("the array is incomplete");
}

class ArraySplitter {
  /** The start of an item that continues in the next text. */
  rest = "";
  isClosed = false;
  #hasItems = false;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** Yields the items that end in this text. */
  *split(text: string): Generator<string> {
    let start = 0;
    for (let at = 0; at < text.length; at++) {
      const char = text.charAt(at);
      if (this.#depth === 0) {
        this.#takeOutside(char);
        start = at + 1;
      } else if (this.#endsItem(char)) {
        const item = this.rest + text.slice(start, at);
        this.#hasItems ||= char === "," || item.trim() !== "";
        if (this.#hasItems) yield item;
        this.rest = "";
        start = at + 1;
      }
    }
    this.rest += text.slice(start);
  }

  #takeOutside(char: string): void {
    if (char === "[" && !this.isClosed) this.#depth = 1;
    else if (!" \t\r\n".includes(char)) throw new SyntaxError("there is text outside the array");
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
