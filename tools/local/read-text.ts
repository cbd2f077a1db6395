// Reads the files that a user gives to a launcher.

import { readFileSync } from "node:fs";
import { fileText, NOT_TEXT } from "../../common/file-text.ts";
import { ConfigError } from "./config-error.ts";

/** Returns the text of the file. Throws a `ConfigError` if it is not text, and Node's error if it cannot be read. */
export function readText(file: string): string {
  const text = fileText(readFileSync(file));
  if (text === undefined) throw new ConfigError(`${file} ${NOT_TEXT}`);
  return text;
}
