// `doctor` checks the secrets in the files from which `wrangler dev` reads them.

import { execFileSync } from "node:child_process";
import { chmod } from "node:fs/promises";
import { expect, test } from "vitest";
import type { Check } from "../../../cli/doctor/check.ts";
import { halo } from "../../support/cli.ts";
import { createProject, type Project } from "./init-project.ts";

/** The `#` begins a comment, so the Worker gets a token of five characters. */
const CUT = "HALO_TOKEN=short#rest-of-the-example-token\n";
const VALID = "HALO_TOKEN=long-enough-for-a-token\n";
/** Only a .env file expands the variable, which is empty. */
const DOLLAR = "HALO_TOKEN=short$rest_of_the_example_token\n";
const STAGING = ["--env", "staging"];

async function projectWith(files: Readonly<Record<string, string>>): Promise<Project> {
  const project = await createProject({ env: { staging: {} } }, files);
  for (const name of Object.keys(files)) await chmod(project.at(name), 0o600);
  return project;
}

async function resultOf({ file }: Project, args: readonly string[] = [], name = "development secrets") {
  const { stdout } = await halo(["doctor", "--offline", "--json", "--config", file, ...args]);
  const check = (JSON.parse(stdout).checks as Check[]).find((each) => each.name === name);
  return check && `${check.verdict} ${check.text}`;
}

test.each([
  [{ ".env": CUT }, [], "fail .env: HALO_TOKEN is invalid"],
  [{ ".env": DOLLAR }, [], "fail .env: HALO_TOKEN is invalid"],
  [{ ".env": CUT, ".env.local": "OTHER=1\n" }, [], "fail .env: "],
  [{ ".env": CUT, ".env.local": VALID }, [], "pass .env.local has a token"],
  [{ ".env": VALID, ".env.staging": CUT }, [], "pass .env has a token"],
  [{ ".env": VALID, ".env.staging": CUT }, STAGING, "fail .env.staging: "],
  [{ ".dev.vars": DOLLAR, ".env": CUT }, [], "pass .dev.vars has a token"],
  [{ ".dev.vars": CUT }, STAGING, "fail .dev.vars: "],
  [{ ".dev.vars": CUT, ".dev.vars.staging": VALID }, STAGING, "pass .dev.vars.staging has a token"],
  [{ ".dev.vars": "OTHER=1\n" }, STAGING, "skip .dev.vars has no HALO_TOKEN"],
])("%j with %j: %s", async (files, args, result) => {
  expect(await resultOf(await projectWith(files), args)).toContain(result);
});

test("the file with the token must be private", async () => {
  const project = await projectWith({ ".env": VALID, ".env.local": "OTHER=1\n" });
  await chmod(project.at(".env.local"), 0o644);
  expect(await resultOf(project)).toBe("pass .env has a token");
  await chmod(project.at(".env"), 0o644);
  expect(await resultOf(project)).toBe("warn .env is readable by other users");
});

test("a misspelt name in .env is found, but the commands' HALO_URL is none", async () => {
  const project = await projectWith({ ".env": "HALO_TOKN=1\nHALO_URL=https://halo.example\n" });
  expect(await resultOf(project, [], "variables")).toBe("warn Halo has no setting HALO_TOKN");
});

test("a named pipe is not read", async () => {
  const project = await projectWith({});
  execFileSync("mkfifo", [project.at(".env")]);
  expect(await resultOf(project)).toMatch(/^skip/);
});
