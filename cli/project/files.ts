// Files of the user's project, and planned changes to them.

import { existsSync, readFileSync, realpathSync } from "node:fs";
import { readFile } from "node:fs/promises";
import path from "node:path";
import { createTwoFilesPatch } from "diff";
import { fileText, NOT_TEXT } from "../../common/file-text.ts";
import { CliError, usageError } from "../exit.ts";
import { ifMissing } from "../files/partial-file.ts";

const CONTEXT_LINES = 2;

/** A planned change of a file. */
export interface Edit {
  readonly file: string;
  /** The present text. Undefined: the file does not exist. */
  readonly before: string | undefined;
  readonly after: string;
  /** Whether the text has a secret: it is never shown, and only the owner may read the file. Default: false. */
  readonly isSecret?: boolean;
}

/** Returns the changed lines, with a few unchanged lines around them. */
export function difference({ before = "", after }: Edit): string {
  const patch = createTwoFilesPatch("", "", before, after, undefined, undefined, { context: CONTEXT_LINES });
  // Removes the first four lines of the patch, which only name the file.
  return patch.split(/\r?\n/).slice(4).join("\n").trimEnd();
}

/**
 * Returns the text of the file, without a byte order mark. Undefined: it does not exist. Throws a usage error if it is
 * not text.
 */
export async function textOf(file: string): Promise<string | undefined> {
  const bytes = await readFile(file).catch(ifMissing);
  return bytes && decoded(file, bytes);
}

/** As `textOf`, for a file that must exist. */
export function readText(file: string): string {
  return decoded(file, readFileSync(file));
}

/** Turns the system's error for a file into undefined. The refusal of a file that is not text is thrown again. */
export function ifUnreadable(error: unknown): undefined {
  if (error instanceof CliError) throw error;
}

function decoded(file: string, bytes: Uint8Array): string {
  const text = fileText(bytes);
  if (text === undefined) throw usageError(`${named(file)} ${NOT_TEXT}`);
  return text;
}

/** Resolves the symbolic links in an absolute path, whose last parts need not exist. */
export function realPathOf(file: string): string {
  if (existsSync(file)) return realpathSync.native(file);
  const parent = path.dirname(file);
  return parent === file ? file : path.join(realPathOf(parent), path.basename(file));
}

/** Returns the path relative to the working directory, or the whole path if the file is outside it. */
export function named(file: string): string {
  const relative = path.relative(process.cwd(), file);
  return relative === "" || relative.startsWith("..") ? file : relative;
}
