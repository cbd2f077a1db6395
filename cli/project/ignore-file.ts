// Pure. Files in the format of .gitignore, which Wrangler's .assetsignore has too.

import path from "node:path";
import { endOfLine } from "./list-text.ts";

/**
 * Returns the text with a pattern for `file` at its end, where no other line can override it. Returns the text
 * unchanged if it surely ignores the file. `file`: a path with slashes, relative to the ignore file.
 */
export function ignoring(text: string, file: string): string {
  const pattern = `/${file.replaceAll(/[\\*?[\]]| $/g, "\\$&")}`;
  const decisive = text.split(/\r?\n/).findLast((line) => {
    if (line.startsWith("!")) return mayInclude(line.slice(1), file);
    return line === pattern || [path.posix.basename(file), `/${file}`].some((name) => matches(line, name));
  });
  if (decisive !== undefined && !decisive.startsWith("!")) return text;
  const newLine = endOfLine(text);
  return `${text}${text === "" || text.endsWith("\n") ? "" : newLine}${pattern}${newLine}`;
}

/**
 * Whether a negated pattern may apply to the file. It assumes so if the pattern has special characters other than `*`.
 */
function mayInclude(pattern: string, file: string): boolean {
  const last = path.posix.basename(pattern.trim());
  return !isSimple(last) || matches(last, path.posix.basename(file));
}

function matches(pattern: string, name: string): boolean {
  return isSimple(pattern) && new RegExp(`^${pattern.replaceAll(".", "\\.").replaceAll("*", "[^/]*")}$`).test(name);
}

function isSimple(pattern: string): boolean {
  return /^[\w./*-]+$/.test(pattern);
}
