// Marks the tables of a page for the rules in theme/style.css, which keep them readable on a narrow screen.

import type { MarkdownRenderer } from "vitepress";

type Token = ReturnType<MarkdownRenderer["parse"]>[number];

interface Cell {
  readonly token: Token;
  readonly text: string;
}

/** A cell with more characters than this is prose, which needs a wide column. */
const PROSE_LENGTH = 50;
/** A column is readable if it has room for its longest word, and for this many characters of a longer text. */
const LINE_LENGTH = 16;
/** The padding of a column, and the width of a phone, in characters. */
const [PADDING, PHONE_WIDTH] = [3, 40];

/** Gives the class `wide` to each table that does not fit a phone, and gives each cell the heading of its column. */
export function markTables(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push("tables", ({ tokens }) => {
    for (const [index, token] of tokens.entries()) {
      if (token.type === "table_open") mark(token, rowsOf(tokens.slice(index)));
    }
  });
  // Replaces VitePress's rule for tables, which would drop the class `wide`.
  markdown.renderer.rules.table_open = (tokens, index, options, _env, renderer) => {
    tokens[index]?.attrSet("tabindex", "0");
    return renderer.renderToken(tokens, index, options);
  };
}

/** Returns the rows of the first table in `tokens`, beginning with its headings. */
function rowsOf(tokens: readonly Token[]): readonly (readonly Cell[])[] {
  const rows: Cell[][] = [];
  for (const [index, token] of tokens.entries()) {
    if (token.type === "table_close") break;
    if (token.type === "tr_open") rows.push([]);
    if (token.type !== "th_open" && token.type !== "td_open") continue;
    rows.at(-1)?.push({ token, text: (tokens[index + 1]?.children ?? []).map(({ content }) => content).join("") });
  }
  return rows;
}

function mark(table: Token, rows: readonly (readonly Cell[])[]): void {
  const [headings = [], ...body] = rows;
  let width = 0;
  for (const [column, heading] of headings.entries()) {
    const cells = body.flatMap((row) => row[column] ?? []);
    for (const { token, text } of cells) {
      if (heading.text !== "") token.attrSet("data-heading", heading.text);
      if (text.length > PROSE_LENGTH) token.attrJoin("class", "prose");
    }
    width += PADDING + Math.max(...[heading, ...cells].map(({ text }) => widthOf(text)));
  }
  if (width > PHONE_WIDTH) table.attrJoin("class", "wide");
}

function widthOf(text: string): number {
  if (text.length > PROSE_LENGTH) return PHONE_WIDTH;
  return Math.max(Math.min(text.length, LINE_LENGTH), ...text.split(" ").map((word) => word.length));
}
