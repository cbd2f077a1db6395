// Declares the benchmarks' command lines as data: each option once, with its default and help text.

import { writeFileSync } from "node:fs";
import { InvalidArgumentError, Command as Program, Option as ProgramOption } from "commander";
import { refuseRepeatedOptions } from "../../cli/repeated-options.ts";

/** An invalid command line. The message is for the user. */
export class UsageError extends InvalidArgumentError {}

export interface Option<T> {
  readonly help: string;
  /** The default value. It is undefined if the default depends on other options, which `help` then explains. */
  readonly fallback: T;
  /** The placeholder for the value in the help text. An option without one is a switch, and takes no value. */
  readonly placeholder?: string;
  /** Parses the given text, and throws `UsageError` if it is invalid. By default, the value is the text itself. */
  readonly read?: (given: string) => T;
}

export function flag(help: string): Option<boolean> {
  return { help, fallback: false };
}

export function text(placeholder: string, help: string): Option<string | undefined> {
  return { help, fallback: undefined, placeholder };
}

export function amount<F extends number | undefined>(fallback: F, help: string): Option<number | F> {
  return numeric(fallback, help, "a number above 0", (number) => number > 0 && Number.isFinite(number));
}

export function whole<F extends number | undefined>(fallback: F, help: string): Option<number | F> {
  return numeric(fallback, help, "a whole number above 0", (number) => number > 0 && Number.isSafeInteger(number));
}

function numeric<F extends number | undefined>(
  fallback: F,
  help: string,
  expected: string,
  isRight: (number: number) => boolean,
): Option<number | F> {
  const read = (given: string) => {
    if (isRight(Number(given))) return Number(given);
    throw new UsageError(`Expected ${expected}.`);
  };
  return { help, fallback, placeholder: "N", read };
}

/** An option that takes some of `names`, separated by commas. */
export function someOf<Name extends string>(names: readonly Name[], help: string): Option<readonly Name[] | undefined> {
  const read = (given: string) => {
    const chosen = given.split(",");
    if (chosen.every((one) => names.includes(one as Name))) return names.filter((name) => chosen.includes(name));
    throw new UsageError(`Expected one or more of ${names.join(", ")}.`);
  };
  return { help: `${help}: ${names.join(", ")}`, placeholder: "NAME,…", fallback: undefined, read };
}

export const DIR = text(
  "DIR",
  "where the systems store their data; must be on a real disk (default: .halo/ in the project)",
);
export const JSON_FILE = text("FILE", "write the figures as JSON");

type Options = Readonly<Record<string, Option<unknown>>>;
export type Values<O extends Options> = { readonly [Name in keyof O]: O[Name]["fallback"] };

/** A command. Resolves with its exit status. Throws commander's errors, which include `--help`. */
export type Command = (argv: readonly string[]) => Promise<number>;

/** Creates a command. `name`: the text after `npm run bench --`. */
export function command<O extends Options>(
  name: string,
  options: O,
  run: (values: Values<O>) => number | Promise<number>,
): Command {
  return async (argv) => await run(parse(name, options, argv));
}

/**
 * Parses a command line. In code, options have camel-case names. On the command line, they have `--names-with-dashes`.
 */
export function parse<O extends Options>(name: string, options: O, argv: readonly string[]): Values<O> {
  const program = new Program(`npm run bench -- ${name}`);
  program.exitOverride().configureOutput({ writeErr: () => undefined });
  for (const [name, { help, fallback, placeholder, read }] of Object.entries(options)) {
    const dashed = name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    const option = new ProgramOption(`--${dashed}${placeholder === undefined ? "" : ` <${placeholder}>`}`, help);
    if (placeholder !== undefined) option.default(fallback);
    if (read !== undefined) option.argParser(read);
    program.addOption(option);
  }
  refuseRepeatedOptions(program);
  const unset = Object.fromEntries(Object.entries(options).map(([name, { fallback }]) => [name, fallback]));
  return { ...unset, ...program.parse(argv, { from: "user" }).opts() } as Values<O>;
}

export function writeJson(file: string | undefined, figures: object): void {
  if (file !== undefined) writeFileSync(file, `${JSON.stringify(figures, undefined, 2)}\n`);
}
