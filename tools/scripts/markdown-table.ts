// Pure. Formats a Markdown table with columns of equal width, as the pages' formatter does.

export function markdownTable(titles: readonly string[], cells: readonly (readonly string[])[]): string {
  const rows = cells.map((row) => row.map(escaped));
  const widths = titles.map((title, column) => Math.max(title.length, ...rows.map((row) => row[column]?.length ?? 0)));
  const line = (row: readonly string[]) =>
    `| ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(" | ")} |`;
  return [line(titles), line(widths.map((width) => "-".repeat(width))), ...rows.map(line)].join("\n");
}

/** Escapes the characters that Markdown would interpret. In code spans, that is only `|`, which would end the cell. */
function escaped(text: string): string {
  const parts = text.split(/(`[^`]*`)/);
  return parts.map((part) => part.replaceAll(part.startsWith("`") ? /\|/g : /[|<*]/g, "\\$&")).join("");
}
