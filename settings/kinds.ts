// Pure. Kinds of values that a variable can hold. A kind parses the variable's text and describes what it expects.

import * as z from "zod/mini";
import { validate } from "../common/validate.ts";

export type Read<T> =
  | { readonly ok: true; readonly value: T }
  /** `problem`: a more precise description of the mistake. Absent: the text simply is not what the kind expects. */
  | { readonly ok: false; readonly problem?: string };

export interface Kind<T> {
  /** Completes the sentence "expected …". */
  readonly expected: string;
  /** A shorter form of `expected` for the settings reference. Default: `expected`. */
  readonly summary?: string;
  /** Parses the text of a variable, which has no spaces around it. */
  read(text: string): Read<T>;
}

const WRONG = { ok: false } as const;

export interface Range {
  /** The unit in the plural, as in "milliseconds". Absent: a plain number. */
  readonly unit?: string;
  readonly min: number;
  readonly max: number;
  /**
   * Gives 0 a special meaning. `means` describes that meaning in words, and `value` is what the setting returns for 0.
   */
  readonly zero?: { readonly means: string; readonly value: number };
}

/** Accepts only digits, so neither "1e3" nor "1GB". */
export function integer({ unit, min, max, zero }: Range): Kind<number> {
  const expected = `a whole number${ofUnit(unit)} from ${min} to ${max}`;
  return {
    expected: zero === undefined ? expected : `0 for ${zero.means}, or ${expected}`,
    summary: zero === undefined ? `${min}–${max}` : `${min}–${max}, or 0 for ${zero.means}`,
    read: (text) => {
      if (zero !== undefined && text === "0") return { ok: true, value: zero.value };
      const value = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
      return value >= min && value <= max ? { ok: true, value } : WRONG;
    },
  };
}

function ofUnit(unit: string | undefined): string {
  return unit === undefined ? "" : ` of ${unit}`;
}

export function choice<const T extends string>(choices: readonly T[]): Kind<T> {
  return {
    expected: `one of ${choices.join(", ")}`,
    read: (text) => {
      const value = choices.find((one) => one === text);
      return value === undefined ? WRONG : { ok: true, value };
    },
  };
}

/** Accepts one of a few numbers. */
export function among(numbers: readonly number[]): Kind<number> {
  const { expected, read } = choice(numbers.map(String));
  return {
    expected,
    read: (text) => {
      const found = read(text);
      return found.ok ? { ok: true, value: Number(found.value) } : found;
    },
  };
}

export function matching(pattern: RegExp, expected: string): Kind<string> {
  return { expected, read: (text) => (pattern.test(text) ? { ok: true, value: text } : WRONG) };
}

/** Reads an empty variable as undefined. */
export function optional<T>(kind: Kind<T>): Kind<T | undefined> {
  return { ...kind, read: (text) => (text === "" ? { ok: true, value: undefined } : kind.read(text)) };
}

/** Accepts items separated by commas. An empty variable is an empty list. */
export function list<T>(item: Kind<T>, expected: string): Kind<readonly T[]> {
  return {
    expected,
    read: (text) => {
      const values: T[] = [];
      for (const part of text === "" ? [] : text.split(",")) {
        const read = item.read(part.trim());
        if (!read.ok) return { ok: false, problem: `${quoted(part.trim())} is not ${item.expected}` };
        values.push(read.value);
      }
      return { ok: true, value: values };
    },
  };
}

/** Accepts JSON that matches the schema from `build`. The schema is built lazily, only if the variable is set. */
export function json<T>(build: () => z.ZodMiniType<T>, expected: string): Kind<T> {
  const schema = z.lazy(build);
  return {
    expected,
    read: (text) => {
      let document: unknown;
      try {
        document = JSON.parse(text);
      } catch {
        return { ok: false, problem: `it is not JSON; expected ${expected}` };
      }
      const read = validate(schema, document);
      return read.success ? { ok: true, value: read.data } : { ok: false, problem: firstProblem(read.error) };
    },
  };
}

const urlSchema = z.lazy(() => z.url({ normalize: true }));

/** The URL in the normal form of the URL standard. Undefined if the text is not a URL. */
export function normalizedUrl(text: string): string | undefined {
  return urlSchema.safeParse(text).data;
}

export const secureUrl: Kind<string> = {
  expected: "an https URL",
  read: (text) => (normalizedUrl(text)?.startsWith("https://") === true ? { ok: true, value: text } : { ok: false }),
};

/** Describes the first issue and its place, without quoting any value. `whole`: a name for the document itself. */
export function firstProblem({ issues: [issue] }: z.core.$ZodError, whole?: string): string {
  const place = issue === undefined || issue.path.length === 0 ? whole : issue.path.map(String).join(".");
  const message = issue?.message ?? "invalid value";
  return place === undefined ? message : `${place}: ${message}`;
}

const QUOTED_CHARS_MAX = 40;

/** Returns `text` for a log line: in quotes, shortened and without control characters. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > QUOTED_CHARS_MAX ? `${text.slice(0, QUOTED_CHARS_MAX).toWellFormed()}…` : text);
}
