// The entry file of the user's Worker. Only the user changes it: these functions find out which lines it still needs.
// They match text and do not follow imports, so each result says which answer it gives when the text does not tell.

import { readFile } from "node:fs/promises";
import path from "node:path";
import { projectRoot } from "../../local/project.ts";
import type { Configuration } from "./configuration.ts";
import { valueIn } from "./environments.ts";

/** Matches paths in folders that a build writes. */
const BUILT = /(^|\/)(\.[\w-]+|node_modules|dist|build|out)\//;
const SCRIPT = /\.[cm]?[jt]sx?$/;
const FROM_PACKAGE = String.raw`from\s*["']halo-cache/worker["']`;
/** Matches a string, as group 1, or a comment. */
const STRING_OR_COMMENT = /("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`)|\/\/[^\n]*|\/\*.*?\*\//gs;

export interface Entry {
  /** The path of the entry file, as in the configuration. */
  readonly main: string;
  /** The text of the file, without comments. Empty: there is no file. */
  readonly code: string;
  /** Why the user cannot add Halo's classes to the file, as a clause. Undefined: the user can. */
  readonly obstacle: string | undefined;
  /** Whether the whole Worker is Halo, with its routes, its console and its health check. */
  readonly isHalo: boolean;
  readonly exportsClasses: boolean;
  /** The name of a class in the file that clashes with one of Halo's classes. Undefined: no name clashes. */
  readonly ownClass: string | undefined;
  /**
   * The Worker's `scheduled` handler. `none`: there is none. `halo`: it is Halo's. `calls-halo`: it is the user's, and
   * calls Halo's. `own`: it is the user's, or the file does not show whether there is one.
   */
  readonly scheduled: "none" | "halo" | "calls-halo" | "own";
  /** The path below which the Worker serves Halo's HTTP API; undefined: it serves none. */
  readonly basePath: string | undefined;
}

/** Reads the entry file of the environment. `classes`: the names that it must export. */
export async function readEntry(
  { file, config }: Configuration,
  classes: readonly string[],
  environment?: string,
): Promise<Entry> {
  const main = String(valueIn(config, environment, "main") ?? "");
  const entry = path.resolve(path.dirname(file), main);
  const text = main === "" ? undefined : await readFile(entry, "utf8").catch(() => undefined);
  const code = (text ?? "").replaceAll(STRING_OR_COMMENT, "$1");
  const isHalo =
    entry === path.join(projectRoot, "worker/index.ts") ||
    main.endsWith("halo-cache/dist/worker.js") ||
    new RegExp(String.raw`export\s*\{[^}]*\bdefault\s*(?:,[^}]*)?\}\s*${FROM_PACKAGE}`).test(code);
  const exportsClasses = isHalo || classes.every((name) => code.includes(name));
  const isUnbundled = valueIn(config, environment, "no_bundle") === true && !exportsClasses;
  return {
    main,
    code,
    isHalo,
    exportsClasses,
    obstacle: isHalo ? undefined : obstacleIn(main, text === undefined ? undefined : code, isUnbundled),
    ownClass: isHalo ? undefined : classes.find((name) => new RegExp(String.raw`class\s+${name}\b`).test(code)),
    scheduled: isHalo ? "halo" : scheduledIn(code),
    basePath: isHalo ? "" : /\bcreateHandler\(\s*\{[^}]*\bbasePath:\s*["'`]([^"'`]*)/.exec(code)?.[1],
  };
}

/** `code`: undefined if the file does not exist. */
function obstacleIn(main: string, code: string | undefined, isUnbundled: boolean): string | undefined {
  if (main === "") return "this Worker has no entry file";
  if (code !== undefined && !SCRIPT.test(main)) return `the entry file ${main} is not JavaScript or TypeScript`;
  if (code === undefined || BUILT.test(path.posix.normalize(main))) return `a build writes the entry file ${main}`;
  if (/\baddEventListener\s*\(/.test(code) && !/\bexport\s+default\b|\bexport\s*\{[^}]*\bdefault\b/.test(code))
    return `the entry file ${main} has the Service Worker format, and is no ES module`;
  return isUnbundled ? `with no_bundle, the entry file ${main} cannot import a package` : undefined;
}

function scheduledIn(code: string): Entry["scheduled"] {
  const imported = String.raw`\bimport\s+(?:\*\s*as\s+)?(\w+)\s*(?:,\s*\{[^}]*\}\s*)?${FROM_PACKAGE}`;
  const created = String.raw`\b(\w+)\s*=\s*createHandler\(`;
  const named = String.raw`\bimport\s*\{[^}]*\bscheduled\b(?:\s+as\s+(\w+))?[^}]*\}\s*${FROM_PACKAGE}`;
  const matches = (pattern: string) => [...code.matchAll(new RegExp(pattern, "g"))];
  // The expressions by which the file can refer to Halo's handler.
  const handlers = [
    ...matches(`${imported}|${created}`).map(([, one, other]) => String.raw`${one ?? other}\.scheduled`),
    ...matches(named).map(([, alias]) => alias ?? "scheduled"),
  ];
  const body = code.replaceAll(new RegExp(named, "g"), "");
  const has = (pattern: string) => new RegExp(pattern).test(body);
  if (handlers.some((name) => has(String.raw`\bscheduled\s*:\s*${name}\s*[,}]`))) return "halo";
  if (handlers.includes("scheduled") && has(String.raw`[{,]\s*scheduled\s*[,}]`)) return "halo";
  // `scheduled(…) {` declares the user's own method.
  if (handlers.some((name) => has(String.raw`\b${name}\b(?!\s*:|\([^)]*\)\s*[:{])`))) return "calls-halo";
  // Any other default export, and a spread, may bring a handler from another file.
  const isLiteral = /\bexport\s+default\s*\{(?!.*\.\.\.)/s.test(code);
  return isLiteral && !/\bscheduled\b/.test(code) ? "none" : "own";
}
