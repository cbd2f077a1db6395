// Pure. The inputs of a page: what its handler has read besides the request's URL and fields, such as the Worker's version,
// a variable of earlier middleware, or the visitor's country. Only the middleware sees them.
//
// Invariant: a page is stored as the variant for the values of all its inputs, and only a digest of those values is stored.

import type { Head } from "./fields.ts";

/** The input whose value is the Worker's version. */
export const VERSION = "worker:version";
/** Begins the name of each input that is a variable. */
export const VARIABLE = "var:";

/** The inputs of one request. Cache-Status shows their names, which differ from those of the keyed fields. */
export interface Inputs {
  /** Returns a text that two requests share only if the input has the same value in both. */
  textOf(name: string): string;
  /** Returns what the handler has read so far for a response with this head. */
  readFor(head: Head): Reads;
}

export interface Reads {
  readonly names: readonly string[];
  /** Why no variant can hold the response, as a token for Cache-Status. It is one of `INPUT_VETOES`. */
  readonly veto?: (typeof INPUT_VETOES)[number] | undefined;
}

/**
 * `location`: the handler has read more of the visitor's location than the country. `variable`: it has read a variable
 * that has no text. `stream-helper`: its body may end after an error as if it were complete.
 */
export const INPUT_VETOES = ["location", "variable", "stream-helper"] as const;

/** Returns the value of each named input. A request without inputs has none, and so matches no page that has some. */
export function inputFields(inputs: Inputs | undefined, names: readonly string[] = []): [string, string][] {
  return inputs === undefined ? [] : names.map((name) => [name, inputs.textOf(name)]);
}
