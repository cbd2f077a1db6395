// Pure. Formats a Markdown table without padding, so that changing one cell changes one line.

export function markdownTable(titles: readonly string[], cells: readonly (readonly string[])[]): string {
  const rows = [titles, titles.map(() => "---"), ...cells.map((row) => row.map(escaped))];
  return rows.map((row) => `|${row.join("|")}|`).join("\n");
}

/** Escapes the characters that Markdown would interpret. In code spans, that is only `|`, which would end the cell. */
function escaped(text: string): string {
  const parts = text.split(/(`[^`]*`)/);
  return parts.map((part) => part.replaceAll(part.startsWith("`") ? /\|/g : /[|<*]/g, "\\$&")).join("");
}
