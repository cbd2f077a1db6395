// The user's Wrangler configuration: finds it, reads it, and changes its text. The result is parsed again and must mean
// exactly what was wanted. If it does not, the file stays as it is and the user adds the lines.

import path from "node:path";
import { isDeepStrictEqual } from "node:util";
import { usageError } from "../exit.ts";
import { writeText } from "../files/partial-file.ts";
import { CF_NAME, cfLines, isCf } from "./cf-lines.ts";
import { type Change, type Config, changed } from "./change.ts";
import { withoutComments } from "./entry.ts";
import { ifUnreadable, named, textOf } from "./files.ts";
import { changeJsonc, readJsonc } from "./jsonc.ts";
import type { Parsed } from "./parsed.ts";
import { changeToml, readToml } from "./toml.ts";

/** The names of Wrangler's configuration files, in the order in which Wrangler looks for them. */
const NAMES = ["wrangler.json", "wrangler.jsonc", "wrangler.toml"];
/** The configuration that `halo-cache init --beside` writes. */
export const BESIDE_CONFIGURATION = path.join("halo", "wrangler.jsonc");

export interface Configuration {
  readonly file: string;
  readonly text: string;
  /** The parsed text. It is undefined if the text cannot be parsed, or is a program (see cf.ts). */
  readonly config: Config | undefined;
  /** Why the text cannot be parsed. Absent: it can, or it is a program. */
  readonly problem?: string | undefined;
  /** Whether the file does not exist yet. Default: false. */
  readonly isNew?: boolean;
}

/**
 * Returns the configuration in the file `given`, or else the one in the working directory, or undefined if there is
 * none. It never returns a Wrangler file that cloudflare.config.ts has replaced.
 */
export async function findConfiguration(given: string | undefined): Promise<Configuration | undefined> {
  if (given === undefined) {
    let found = await cfWorkerIn(".");
    for (const name of NAMES) found ??= await read(name);
    return found;
  }
  await refuseObsolete(given);
  const found = await read(given);
  if (found === undefined) throw usageError(`there is no file ${given}`);
  return found;
}

/** Throws a usage error for a Wrangler file that `cf migrate` has left behind. No deployment reads it. */
export async function refuseObsolete(file: string): Promise<void> {
  const current = NAMES.includes(path.basename(file)) ? await cfWorkerIn(path.dirname(file)) : undefined;
  if (current !== undefined)
    throw usageError(`${named(path.resolve(file))} is obsolete: ${named(current.file)} configures this Worker`);
}

/**
 * Returns the folder's cloudflare.config.ts if it may define a Worker. A file that neither mentions a Worker nor could
 * import one is ignored, because it only selects an account.
 */
export async function cfWorkerIn(directory: string): Promise<Configuration | undefined> {
  const found = await read(path.join(directory, CF_NAME));
  return /worker|\b(?:from|import\()\s*["'](?!cf\/config|node:|dotenv)/i.test(withoutComments(found?.text ?? ""))
    ? found
    : undefined;
}

async function read(name: string): Promise<Configuration | undefined> {
  const file = path.resolve(name);
  const text = await textOf(file);
  return text === undefined ? undefined : { file, text, ...(isCf(file) ? { config: undefined } : parse(file, text)) };
}

/** Throws a usage error with the parser's reason if the configuration cannot be parsed. */
export function assertParsed({ file, problem }: Configuration): void {
  if (problem !== undefined) throw usageError(`${named(file)} cannot be parsed: ${problem}`);
}

/**
 * Returns the Wrangler files in a folder that this user can read. Throws a usage error for one that is not text, because
 * Wrangler may still deploy it.
 */
export async function configurationsIn(directory: string): Promise<readonly Configuration[]> {
  const found = NAMES.map((name) => read(path.join(directory, name)).catch(ifUnreadable));
  return (await Promise.all(found)).filter((each) => each !== undefined);
}

export function isToml(file: string): boolean {
  return file.endsWith(".toml");
}

function parse(file: string, text: string): Parsed {
  return isToml(file) ? readToml(text) : readJsonc(text);
}

/** Returns the text with all changes, or undefined if this program cannot make them in this file. */
export function editedText({ file, text, config }: Configuration, changes: readonly Change[]): string | undefined {
  if (config === undefined) return undefined;
  const wanted = changed(config, changes);
  if (wanted === undefined) return undefined;
  const after = changes.reduce(isToml(file) ? changeToml : changeJsonc, text);
  return isDeepStrictEqual(plain(parse(file, after).config), plain(wanted)) ? after : undefined;
}

/**
 * Returns the configuration as plain JSON, so that it can be compared. The TOML parser also creates prototypes, dates
 * and big integers.
 */
function plain(config: Config | undefined): unknown {
  const printed = JSON.stringify(config, (_key, value) => (typeof value === "bigint" ? `${value}` : value));
  return printed === undefined ? undefined : JSON.parse(printed);
}

/** Returns the changes as lines in the file's format, for users who add them by hand. */
export function linesFor(file: string, changes: readonly Change[]): string {
  if (isCf(file)) return cfLines(changes).join("\n");
  if (isToml(file)) return changes.reduce(changeToml, "").trim();
  return changes.reduce(changeJsonc, "{\n}\n").trim().split("\n").slice(1, -1).join("\n");
}

/**
 * Returns the changes as one line, for a message. TOML allows no key on the line of a table header, so the result names
 * the table after the key.
 */
export function lineFor(file: string, changes: readonly Change[]): string {
  const lines = linesFor(file, changes);
  const text = isToml(file) ? lines.replace(/^(\[[^[\n].*\])\n(.+)$/, "$2 in the table $1") : lines;
  return text.replaceAll(/\s+/g, " ").trim();
}

export async function writeConfiguration({ file }: Configuration, text: string): Promise<void> {
  await writeText(file, text);
}
