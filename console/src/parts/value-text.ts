// Pure. Turns a value into text to show and edit, or into a hex dump.

import type { Value } from "./entry.ts";

/** The most characters to show. Browsers are slow with longer text. */
const TEXT_CHARS_MAX = 64 * 1_024;
const DUMP_BYTES_MAX = 4_096;
const DUMP_LINE_BYTES = 16;

export interface ShownValue {
  readonly text: string;
  readonly note: string | undefined;
  /** Whether the text is the complete value. */
  readonly isEditable: boolean;
}

export function shownText(value: Value): ShownValue {
  if ("base64" in value) return dump(Uint8Array.from(atob(value.base64), (char) => char.charCodeAt(0)));
  const { text } = value;
  if (text.length <= TEXT_CHARS_MAX) return { text, note: undefined, isEditable: true };
  return { text: text.slice(0, TEXT_CHARS_MAX), note: "Truncated for display.", isEditable: false };
}

function dump(bytes: Uint8Array): ShownValue {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, DUMP_BYTES_MAX); at += DUMP_LINE_BYTES) {
    const line = [...bytes.subarray(at, at + DUMP_LINE_BYTES)];
    const hex = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const text = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex.padEnd(3 * DUMP_LINE_BYTES - 1)}  ${text}`);
  }
  const isAll = bytes.length <= DUMP_BYTES_MAX;
  return {
    text: lines.join("\n"),
    note: `Binary data${isAll ? "" : ", truncated for display"}.`,
    isEditable: false,
  };
}
