// Pure. Adds an item to a list between brackets, in JSONC or TOML. All other characters of the file stay as they are,
// comments included.

export interface ListText {
  /** Position of the first character after the opening bracket. */
  readonly start: number;
  /** Position of the closing bracket. */
  readonly end: number;
  /** Start and end of each item. */
  readonly items: readonly { readonly start: number; readonly end: number }[];
}

const COMMENTS = /\/\/.*|#.*|\/\*[\s\S]*?\*\//g;

/**
 * Returns the text with a new last item in the list. `print` formats the item, and gets the indentation of its line.
 * The item gets a line of its own if the closing bracket has one. `isSpaced`: a list in one line has spaces inside its
 * brackets.
 */
export function withItem(text: string, list: ListText, print: (indent: string) => string, isSpaced: boolean): string {
  const last = list.items.at(-1);
  const tailStart = last?.end ?? list.start;
  const tail = text.slice(tailStart, list.end).replace(COMMENTS, (comment) => " ".repeat(comment.length));
  const comma = tail.indexOf(",");
  const before = text.slice(0, tailStart);
  const lineStart = text.lastIndexOf("\n", list.end - 1) + 1;
  const hasOwnLine = lineStart > list.start && text.slice(lineStart, list.end).trim() === "";
  if (hasOwnLine) {
    const indent = last === undefined ? `${indentAt(text, list.end)}${indentUnit(text)}` : indentAt(text, last.start);
    const separator = last === undefined || comma !== -1 ? "" : ",";
    const trailing = comma === -1 ? "" : ",";
    const line = `${indent}${print(indent)}${trailing}${endOfLine(text)}`;
    return `${before}${separator}${text.slice(tailStart, lineStart)}${line}${text.slice(lineStart)}`;
  }
  const item = print(indentAt(text, list.start));
  if (last === undefined) {
    const space = isSpaced ? " " : "";
    const inner = text.slice(list.start, list.end);
    return `${before}${space}${item}${inner.trim() === "" ? space : inner}${text.slice(list.end)}`;
  }
  const at = comma === -1 ? tailStart : tailStart + comma + 1;
  return `${text.slice(0, at)}${comma === -1 ? "," : ""} ${item}${text.slice(at)}`;
}

/** Returns the spaces and tabs at the start of the line that contains `position`. */
export function indentAt(text: string, position: number): string {
  const lineStart = text.lastIndexOf("\n", position - 1) + 1;
  return /^[ \t]*/.exec(text.slice(lineStart))?.[0] ?? "";
}

/** Returns one level of indentation, as in the file's first indented line. Default: two spaces. */
export function indentUnit(text: string): string {
  return /^(\t| {2,8})\S/m.exec(text)?.[1] ?? "  ";
}

export function endOfLine(text: string): string {
  return text.includes("\r\n") ? "\r\n" : "\n";
}

/** Returns `lines` with the line ends of `text`. */
export function withLineEndsOf(text: string | undefined, lines: string): string {
  return lines.replaceAll("\n", endOfLine(text ?? ""));
}
