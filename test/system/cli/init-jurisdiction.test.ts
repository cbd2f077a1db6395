import { expect, test } from "vitest";
import { createProject, refusalOf } from "./init-project.ts";

const DEPLOYED = { vars: { HALO_SHARDS: "1", HALO_REPLICAS: "3", HALO_HOME: "weur" } };

test.each([
  [["--jurisdiction", "us"], { HALO_JURISDICTION: "us", HALO_HOME: "enam" }],
  [["--jurisdiction", "fedramp", "--home", "wnam"], { HALO_JURISDICTION: "fedramp", HALO_HOME: "wnam" }],
  [["--jurisdiction", "eu"], { HALO_JURISDICTION: "eu" }],
])("init %j writes a home inside", async (args, vars) => {
  const project = await createProject({});
  expect((await project.init(...args)).stdout).not.toContain("empty cluster");
  expect(JSON.parse(await project.read("wrangler.jsonc")).vars).toMatchObject(vars);
});

test.each([
  [{}, ["--jurisdiction", "eu", "--home", "enam"], "HALO_HOME: enam is outside the jurisdiction eu"],
  [{}, ["--jurisdiction", "eu", "--plan", "paid", "--placement", "spread"], "HALO_PLACEMENT: enam is outside"],
  [{}, ["--jurisdiction", "mars"], "expected one of eu, us, fedramp"],
  [DEPLOYED, ["--jurisdiction", "us"], "HALO_HOME: weur is outside the jurisdiction us"],
  [{ vars: { HALO_JURISDICTION: "eu" } }, ["--home", "oc"], "HALO_HOME: oc is outside"],
])("init of %j refuses %j", async (config, args, message) => {
  expect(await refusalOf(await createProject(config), ...args)).toContain(message);
});

test("init says what a jurisdiction does to an existing cluster", async () => {
  expect((await (await createProject(DEPLOYED)).init("--jurisdiction", "eu")).stdout).toContain("an empty cluster");
});
