// Stops storing the pages of a URL that vary by a variable whose value differs in each request, such as the ID of a trace.
// Each request would otherwise cause a write that no other request reads. Each isolate decides for itself.

import { LruCache } from "../../common/lru-cache.ts";
import { type Inputs, VARIABLE } from "./rules/inputs.ts";
import { checksumOf } from "./rules/miss-cause.ts";

/** The number of a variable's values for which a URL is stored without a hit. Languages and currencies have fewer. */
export const VALUES_MAX = 20;
/** How long the URL is then passed to the handler. */
export const PASS_MS = 120_000;
/** The most characters of the URLs that are remembered. Each counts as at least `URL_CHARS_MIN`, for its checksums. */
const CHARS_MAX = 512 * 1024;
const URL_CHARS_MIN = 256;

interface Misses {
  /** For each variable: the checksums of the values for which a page was stored since the last hit. */
  readonly values: Map<string, Set<number>>;
  /** The variables that have had too many values, and until when the URL is passed. */
  passed?: { readonly names: readonly string[]; readonly untilMs: number };
}

export class Churn {
  readonly #byUrl = new LruCache<string, Misses>(CHARS_MAX, (_, url) => Math.max(url.length, URL_CHARS_MIN));

  /** Returns the variables because of which the URL is passed, or undefined if it is not. */
  passedFor(url: string): readonly string[] | undefined {
    const passed = this.#byUrl.get(url)?.passed;
    if (passed === undefined || Date.now() < passed.untilMs) return passed?.names;
    this.#byUrl.delete(url);
    return undefined;
  }

  noteHit(url: string): void {
    this.#byUrl.delete(url);
  }

  /** Notes that a variant with these inputs is stored. Returns the variables that have had too many values. */
  noteStore(url: string, inputs: Inputs, names: readonly string[]): readonly string[] {
    const variables = names.filter((name) => name.startsWith(VARIABLE));
    if (variables.length === 0) return [];
    const misses: Misses = this.#byUrl.get(url) ?? { values: new Map() };
    const { values } = misses;
    for (const name of variables)
      values.set(name, (values.get(name) ?? new Set()).add(checksumOf(inputs.textOf(name))));
    const changing = variables.filter((name) => (values.get(name)?.size ?? 0) >= VALUES_MAX);
    if (changing.length > 0) misses.passed ??= { names: changing, untilMs: Date.now() + PASS_MS };
    this.#byUrl.set(url, misses);
    return changing;
  }
}
