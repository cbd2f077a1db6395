// A command refuses the global options that it does not use.

import { expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { usesOption } from "../../../cli/global-options.ts";
import { createProgram } from "../../../cli/program.ts";
import { VERSION } from "../../../common/version.ts";
import { halo } from "../../support/cli.ts";

test.each([
  ["status", "--namespace shop"],
  ["repair 0 --discard-all", "--namespace shop"],
  ["recover --from enam", "--namespace shop"],
  ["replica replace 0 1", "--namespace shop"],
  ["token new app --scope read", "--namespace shop"],
  ["token root", "--env staging"],
  ["kv status", "--home oc"],
  ["init --dry-run", "--local"],
  ["doctor --offline", "--url https://halo.example"],
  ["import all --settings halo.env", "--namespace shop"],
  ["import all --settings wrangler.json", "--config other.json"],
  ["completion bash", "--json"],
  ["export all", "--yes"],
  ["get key", "--verbose"],
  ["replica transfer 0 1", "--yes"],
  ["kv status", "--yes"],
])("`%s` refuses %s, in any position", async (command, option) => {
  const stderr = expect.stringContaining(`does not take ${option.split(" ")[0]}:`);
  for (const line of [`${command} ${option}`, `${option} ${command}`])
    expect(await halo(line.split(" "))).toEqual({ status: EXIT.usage, stdout: "", stderr });
});

test("only the commands that can ask a question take --yes", () => {
  const names = createProgram({} as never)
    .commands.flatMap((command) => (command.commands.length > 0 ? command.commands : [command]))
    .filter((command) => usesOption(command, "yes"))
    .map((command) => command.name());
  expect(names).toEqual(["purge", "replace", "repair", "move", "recover", "backfill", "finish", "selftest", "init"]);
});

test("every command is listed, except those for shell completion", () => {
  const unlisted = createProgram({} as never).commands.filter((command) => !usesOption(command, "json"));
  expect(unlisted.map((command) => command.name()).filter((name) => !name.startsWith("complet"))).toEqual([]);
});

test("the help of a command has only the options that it takes", async () => {
  expect((await halo(["get", "--help"])).stdout).toContain("--namespace");
  expect((await halo(["status", "--help"])).stdout).not.toContain("--namespace");
});

test("HALO_URL stops only a command that would reach another cluster", async () => {
  const environment = { HALO_URL: "https://staging.example" };
  expect((await halo(["token", "root"], undefined, environment)).status).toBe(EXIT.ok);
  expect((await halo(["kv", "delete", "SESSIONS", "a"], undefined, environment)).stderr).toContain("not HALO_URL");
});

test.each(["-V", "--version", "--json --version"])("`%s` prints the version", async (line) => {
  expect(await halo(line.split(" "))).toEqual({ status: EXIT.ok, stdout: `${VERSION}\n`, stderr: "" });
});

test.each([
  ["del -Vx3", "only without a command"],
  ["--version del key", "only without a command"],
  ["dle -Vx3", "only without a command"],
  ["kv delete SESSIONS -Vh", "only without a command"],
  ["purge --key -Vx3", "--key=…"],
  ["purge --key -yx3", "--key=…"],
  ["purge -t -nx3 --soft", "--tag=…"],
  ["purge --key --local", "followed by --local"],
  ["purge --key --local --soft", "followed by --local"],
  ["del -n --local key", "followed by --local"],
])("`%s` is a usage error, and reaches no cluster", async (line, message) => {
  const stderr = expect.stringContaining(message);
  expect(await halo(line.split(" "))).toEqual({ status: EXIT.usage, stdout: "", stderr });
});
