// Pure. What the parsers of JSONC and TOML have in common.

import { JSON_DEPTH_MAX } from "../../worker/http/json-shape.ts";
import { type Config, isObject } from "./change.ts";

/** The fields of a file, or a clause that says why it cannot be parsed. The clause never quotes a value. */
export type Parsed =
  | { readonly config: Config; readonly problem?: undefined }
  | { readonly config: undefined; readonly problem: string };

const TOO_DEEP = `it is nested more than ${JSON_DEPTH_MAX} levels deep`;

/** Runs a parser, which throws a `SyntaxError` for an invalid text. */
export function parsedBy(parse: () => unknown): Parsed {
  try {
    const value = parse();
    if (isDeeperThan(value, JSON_DEPTH_MAX)) return { config: undefined, problem: TOO_DEEP };
    return isObject(value) ? { config: value } : { config: undefined, problem: "expected an object" };
  } catch (error) {
    // A RangeError means that the parser has overflowed the stack.
    return { config: undefined, problem: error instanceof RangeError ? TOO_DEEP : (error as Error).message };
  }
}

function isDeeperThan(value: unknown, levels: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levels === 0 || Object.values(value).some((each) => isDeeperThan(each, levels - 1));
}

/** A place in a file. Both numbers begin at 1. */
export interface Place {
  readonly line: number;
  readonly column: number;
}

/** Returns the error of a parser that has stopped at `offset`. `start` is the place of the text in its file. */
export function syntaxError(
  text: string,
  offset: number,
  reason: string,
  start: Place = { line: 1, column: 1 },
): SyntaxError {
  const lines = text.slice(0, offset).split("\n");
  const column = (lines.length === 1 ? start.column : 1) + (lines.at(-1) ?? "").length;
  return new SyntaxError(`line ${start.line + lines.length - 1}, column ${column}: ${reason}`);
}
