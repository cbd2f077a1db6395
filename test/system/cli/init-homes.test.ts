import { expect, test } from "vitest";
import { createProject, refusalOf } from "./init-project.ts";

const LISTED = { HALO_SHARDS: "1", HALO_REPLICAS: "3", HALO_HOME: "weur,oc" };

test.each([
  [{}, ["--home", "weur,enam,oc"], "weur,enam,oc"],
  [{}, ["--jurisdiction", "eu", "--home", "eeur,weur"], "eeur,weur"],
  [{ vars: LISTED }, [], "weur,oc"],
])("init of %j with %j lists the homes", async (config, args, homes) => {
  const project = await createProject(config);
  expect((await project.init(...args)).status).toBe(0);
  expect(JSON.parse(await project.read("wrangler.jsonc")).vars.HALO_HOME).toBe(homes);
});

test.each([
  [["--home", "weur,weur"], "list of different ones"],
  [["--home", "weur", "--home", "oc"], "--home weur,oc"],
  [["--home", "weur,mars"], "HALO_HOME"],
  [["--jurisdiction", "eu", "--home", "weur,oc"], "oc is outside"],
])("init refuses %j", async (args, message) => {
  expect(await refusalOf(await createProject({}), ...args)).toContain(message);
});

test.each([
  [{ ...LISTED, HALO_HOME: undefined }, "oc", true],
  [LISTED, "oc,weur", true],
  [LISTED, "weur:eeur,oc,enam", false],
  [{}, "oc", false],
])("init of %j with --home %s warns that the main home changes: %s", async (vars, homes, isWarned) => {
  const { status, stdout } = await (await createProject({ vars })).init("--home", homes);
  expect([status, stdout.includes("its main home must remain weur")]).toEqual([0, isWarned]);
});
