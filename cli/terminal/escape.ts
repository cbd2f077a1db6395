// Pure. Makes text from a cluster safe for a terminal. Clients choose keys, tags and messages freely. An escape
// sequence in one could move the cursor, rename the window or hide other text; direction marks could reverse a line.

/**
 * Matches control characters (C0, DEL and C1), line and paragraph separators, direction marks, invisible characters and
 * unpaired surrogates.
 */
const UNPRINTABLE =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what this is about
  /[\u0000-\u001f\u007f-\u009f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff\ufff9-\ufffb\ud800-\udfff]/gu;

/**
 * Escapes text for one line, without ambiguity: unsafe characters become `\n`, `\x1b` or `\u{202e}`, and backslashes
 * are doubled.
 */
export function printable(text: string): string {
  return text.replaceAll("\\", "\\\\").replace(UNPRINTABLE, escapeOf);
}

/** Escapes text of several lines, such as a value. Line ends, tabs and backslashes stay. */
export function printableLines(text: string): string {
  return text.replace(UNPRINTABLE, (char) => (char === "\n" || char === "\t" ? char : escapeOf(char)));
}

/** Writes JSON with the same meaning, in which every character that a terminal would interpret is escaped. */
export function printableJson(value: unknown, indent?: number): string {
  const json = JSON.stringify(value, null, indent);
  // JSON.stringify has already escaped the control characters in strings. The line ends that are left belong to the
  // indentation.
  return json.replace(UNPRINTABLE, (char) => (char === "\n" ? char : `\\u${codeOf(char).padStart(4, "0")}`));
}

const NAMED: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

function escapeOf(char: string): string {
  const code = codeOf(char);
  return NAMED[char] ?? (code.length <= 2 ? `\\x${code.padStart(2, "0")}` : `\\u{${code}}`);
}

function codeOf(char: string): string {
  return (char.codePointAt(0) ?? 0).toString(16);
}
