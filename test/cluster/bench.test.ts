// The benchmarks that need a cluster, in small: that they run to their end, find every reply right and say what they found.

import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { COMMANDS } from "../../bench/rows/commands.ts";
import { Command } from "./support/command.ts";

let directory: string;
let command: Command | undefined;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
});
afterEach(async () => {
  await command?.dispose();
  await rm(directory, { recursive: true, force: true });
});

async function figuresOf(...options: readonly string[]): Promise<Record<string, unknown>> {
  const file = path.join(directory, "figures.json");
  command = new Command("npm", ["run", "bench", "--", ...options, "--dir", directory, "--json", file]);
  expect(await command.untilEnd(), command.output).toBe(0);
  return JSON.parse(await readFile(file, "utf8")) as Record<string, unknown>;
}

test("the rows of every command are counted: those of a majority for a PUT alone, none for a GET", async () => {
  const { commands } = (await figuresOf("rows", "--operations", "5")) as {
    commands: { command: string; rows_per_op: number }[];
  };
  expect(commands.map(({ command }) => command)).toEqual(COMMANDS.map(({ title }) => title));
  const rows = new Map(commands.map(({ command, rows_per_op }) => [command, rows_per_op]));
  expect(rows.get("GET, strong")).toBe(0);
  // A checkpoint will write a share of a row later. On a busy machine a follower is late, and the other one is asked too.
  for (const title of ["PUT, new key", "touch"]) expect([2, 3]).toContain(Math.floor(rows.get(title) ?? 0));
});

test("the comparison with peers runs to its end, and finds every reply right", async () => {
  const file = path.join(directory, "peers.json");
  const options = ["--only", "rates", "--rounds", "1", "--seconds", "0.2", "--dir", directory, "--json", file];
  command = new Command("npm", ["run", "bench", "--", "peers", ...options]);
  // Status 1 means that a figure is missing, as those that need etcd are if it is not installed.
  expect([0, 1], command.output).toContain(await command.untilEnd());
  const { targets, paths } = JSON.parse(await readFile(file, "utf8"));
  for (const id of ["bare_read", "strong_get", "bare_row_write", "put"]) {
    expect(paths[id].errors, command.output).toBe(0);
    expect(paths[id].rps.median).toBeGreaterThan(0);
  }
  expect(targets[0].state).toBe("measured");
});
