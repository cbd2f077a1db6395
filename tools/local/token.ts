// The token of a local cluster. It is created once and stored beside the data, so that copied commands still work after
// a restart.

import { randomBytes } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import path from "node:path";
import { readText } from "./read-text.ts";

const TOKEN_BYTES = 24;

export function newToken(): string {
  return randomBytes(TOKEN_BYTES).toString("base64url");
}

/** Returns the token in the directory's file `token`. Creates the file if it is missing. */
export async function keptToken(directory: string): Promise<string> {
  const file = path.join(directory, "token");
  try {
    const kept = readText(file).trim();
    if (kept !== "") return kept;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
  const token = newToken();
  await mkdir(directory, { recursive: true });
  // Only the owner of the file can read it.
  await writeFile(file, `${token}\n`, { mode: 0o600 });
  return token;
}
