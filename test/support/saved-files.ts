// A text as editors, shells and archivers save it.

import { gzipSync } from "node:zlib";

type Saved<Content> = readonly (readonly [name: string, save: (text: string) => Content])[];

/** Saves a text as Notepad does if the user chooses "UTF-8 with BOM". */
export const onWindows = (text: string): string => `\uFEFF${text.replaceAll("\n", "\r\n")}`;

/** Changes that keep the meaning of a text that ends with a line break. */
export const HARMLESS: Saved<string> = [
  ["a byte order mark", (text) => `\uFEFF${text}`],
  ["CRLF", (text) => text.replaceAll("\n", "\r\n")],
  ["a final blank line", (text) => `${text}\n`],
  ["no final line break", (text) => text.slice(0, -1)],
  ["a mark, CRLF and blank lines", (text) => onWindows(`${text}\n \n`)],
];

/** Forms that are refused. The text must have a letter such as "ä". */
export const NOT_UTF8: Saved<Uint8Array<ArrayBuffer>> = [
  ["Windows-1252", (text) => Buffer.from(text, "latin1")],
  ["UTF-16", (text) => Buffer.from(`\uFEFF${text}`, "utf16le")],
  ["UTF-16 that is also valid UTF-8", (text) => Buffer.from(text.replaceAll(/[^\n -~]/g, "a"), "utf16le")],
  ["gzip", (text) => new Uint8Array(gzipSync(text))],
];
