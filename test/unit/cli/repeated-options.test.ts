// No command drops a value of a repeated option: it keeps all of them, or refuses the command line.

import type { Command, Option } from "commander";
import { expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { usesOption } from "../../../cli/global-options.ts";
import { createProgram } from "../../../cli/program.ts";
import { halo } from "../../support/cli.ts";

/** Valid values of the options that accept neither a choice nor a number. */
const VALUES: Readonly<Record<string, readonly string[]>> = {
  consistency: ["strong", "eventual"],
  expires: ["1d", "2d"],
  region: ["weur", "enam"],
};

function commandsOf(parent: Command, words: readonly string[] = []): { command: Command; words: string[] }[] {
  return parent.commands.flatMap((command) => {
    const own = [...words, command.name()];
    return command.commands.length > 0 ? commandsOf(command, own) : [{ command, words: own }];
  });
}

const program = createProgram({} as never);
const CASES = commandsOf(program).flatMap(({ command, words }) =>
  [...command.options, ...program.options.filter((option) => usesOption(command, option.name()))]
    .filter((option) => option.required || option.optional)
    .map((option) => ({ name: `${words.join(" ")} ${option.long}`, words, option })),
);
const REPEATABLE = [
  ...["set --tag", "purge --key", "purge --tag", "purge --prefix"],
  ...["token new --scope", "token new --for-namespace", "token new --for-home", "token new --prefix"],
];

function valuesOf(option: Option): readonly string[] {
  return (option.argChoices ?? VALUES[option.name()] ?? ["1", "2"]).slice(0, 2);
}

test("every command refuses each repeated option that takes one value, before it does anything", async () => {
  const cases = CASES.filter(({ name }) => !REPEATABLE.includes(name));
  expect(cases.map(({ name }) => name)).toEqual(expect.arrayContaining(["init --replace-kv", "kv put --env"]));
  for (const { name, words, option } of cases) {
    const [first = "", second] = valuesOf(option);
    const ran = await halo([...words, `${option.short ?? option.long}`, first, `${option.long}=${second}`]);
    const stderr = expect.stringContaining(`halo-cache: ${option.long} is repeated, but takes one value: `);
    expect(ran, name).toEqual({ status: EXIT.usage, stdout: "", stderr });
  }
});

test.each(CASES.filter(({ name }) => REPEATABLE.includes(name)))("$name keeps all values", ({ words, option }) => {
  const { command } = commandsOf(createProgram({} as never)).find((each) => `${each.words}` === `${words}`) ?? {};
  command?.parseOptions(valuesOf(option).flatMap((value) => [`${option.long}`, value]));
  expect(command?.getOptionValue(option.attributeName())).toEqual(valuesOf(option));
});

test("a global option counts as repeated on either side of the command", async () => {
  expect((await halo(["-n", "shop", "get", "key", "-n", "blog"])).stderr).toContain("--namespace is repeated");
});

test("a flag may be repeated, and scopes may be both listed and repeated", async () => {
  const { stdout } = await halo(["--json", "token", "new", "app", "-s", "read,write", "-s", "purge", "--json"]);
  expect(JSON.parse(stdout).entry.scopes).toEqual(["read", "write", "purge"]);
});
