// An environment that gets Halo takes the project's choices, and one that has Halo keeps its settings.

import { describe, expect, test } from "vitest";
import { CLASSES } from "../../../cli/init/requirements.ts";
import { halo } from "../../support/cli.ts";
import { createProject, type Project, refusalOf } from "./init-project.ts";

const DECLARED = { migrations: [{ tag: "v1", new_sqlite_classes: CLASSES }] };
const EU = { HALO_REPLICAS: "3", HALO_PLAN: "paid", HALO_JURISDICTION: "eu", HALO_HOME: "eeur" };
const CHOOSE_EU = ["--plan", "paid", "--jurisdiction", "eu", "--home", "eeur"];
const LIVE = ["--env", "live"];

async function live(project: Project, file = "wrangler.jsonc") {
  return JSON.parse(await project.read(file)).env.live;
}

const kv = (...names: string[]) => ({ kv_namespaces: names.map((binding) => ({ binding, id: `id-of-${binding}` })) });

describe.each([
  [[], "wrangler.jsonc"],
  [["--beside"], "halo/wrangler.jsonc"],
])("init %j", (mode, file) => {
  test.each([[[]], [["--env", "staging"]]])("gives the choices of %j to the next environment", async (first) => {
    const project = await createProject({ env: { staging: {}, live: {} } });
    await project.init(...mode, ...first, ...CHOOSE_EU, "--shards", "2-8", "--cluster", "first");
    const { stdout } = await project.init(...mode, ...LIVE);
    expect((await live(project, file)).vars).toEqual({ ...EU, HALO_SHARDS: "2-8" });
    expect(stdout).toMatch(/gets the choices of .*HALO_JURISDICTION=eu/);
    expect(stdout).not.toContain("Warning");
  });

  test("keeps the settings of an environment with Halo, and names the difference", async () => {
    const project = await createProject({ env: { live: {} } });
    await project.init(...mode, ...LIVE);
    await project.init(...mode, ...CHOOSE_EU);
    const before = project.snapshot();
    const { stdout } = await project.init(...mode, ...LIVE);
    expect(project.snapshot()).toEqual(before);
    expect(stdout).toContain("HALO_JURISDICTION is eu in the top level, unset in the environment live");
  });
});

test.each([
  [["--plan", "free"], { ...EU, HALO_REPLICAS: "1", HALO_PLAN: "free" }],
  [["--replicas", "5", "--home", "weur"], { ...EU, HALO_REPLICAS: "5", HALO_HOME: "weur" }],
  [["--jurisdiction", "us"], { ...EU, HALO_JURISDICTION: "us", HALO_HOME: "enam" }],
  [["--jurisdiction", "", "--home", "oc"], { HALO_REPLICAS: "3", HALO_PLAN: "paid", HALO_HOME: "oc" }],
])("the options %j override the choices", async (options, vars) => {
  const project = await createProject({ ...DECLARED, vars: EU, env: { live: {} } });
  await project.init(...LIVE, ...options);
  expect((await live(project)).vars).toEqual(vars);
});

test.each([
  [{}, ["--home", "oc"]],
  [{ migrations: [], vars: { HALO_HOME: "oc" } }, []],
])("a home outside the project's jurisdiction is refused: %j %j", async (own, options) => {
  const project = await createProject({ ...DECLARED, vars: EU, env: { live: own } });
  expect(await refusalOf(project, ...LIVE, ...options)).toMatch(/oc is outside the jurisdiction eu.*--jurisdiction ""/);
});

test.each([[DECLARED], [{ vars: { HALO_SHARDS: "4" } }]])(
  "Halo that was added by hand takes nothing: %j",
  async (own) => {
    const project = await createProject({ ...DECLARED, vars: EU, env: { live: own } });
    await project.init(...LIVE);
    expect((await live(project)).vars).not.toHaveProperty("HALO_JURISDICTION");
  },
);

describe("replaced KV bindings", () => {
  async function replaced(...mode: string[]) {
    const project = await createProject({ ...kv("A", "B", "C", "D"), env: { live: kv("A", "B", "D") } });
    for (const name of ["A", "B", "C"]) await project.init(...mode, "--replace-kv", name);
    return project;
  }

  test("start their migration in the new environment, if it has them", async () => {
    const project = await replaced();
    await project.write("wrangler.jsonc", (await project.read("wrangler.jsonc")).replace('"kv" }', '"halo" }'));
    const { stdout } = await project.init(...LIVE);
    expect((await live(project)).vars.HALO_KV).toEqual({
      A: { namespace: "kv.a", read: "kv" },
      B: { namespace: "kv.b", read: "kv" },
    });
    expect(stdout).toContain("kv backfill B --env live");
  });

  test("do so beside the Worker too", async () => {
    const project = await replaced("--beside");
    await project.init("--beside", ...LIVE);
    expect((await live(project)).services).toMatchObject([{ binding: "HALO" }, { binding: "A" }, { binding: "B" }]);
    expect((await live(project, "halo/wrangler.jsonc")).kv_namespaces).toEqual([
      { binding: "A_KV", id: "id-of-A" },
      { binding: "B_KV", id: "id-of-B" },
    ]);
  });

  test("give way to --replace-kv, and are not added by a later run", async () => {
    const project = await replaced();
    await project.init(...LIVE, "--replace-kv", "D");
    await project.init(...LIVE);
    expect(Object.keys((await live(project)).vars.HALO_KV)).toEqual(["D"]);
  });
});

test.each([
  [{}, "unset"],
  [{ vars: { HALO_JURISDICTION: "us", HALO_HOME: "enam" } }, "us"],
  [{ vars: EU }, undefined],
  [{ migrations: [] }, undefined],
])("doctor compares the jurisdiction of the environment %j", async (own, other) => {
  const { file } = await createProject({ ...DECLARED, vars: EU, env: { live: own } });
  const { checks } = JSON.parse((await halo(["doctor", "--offline", "--json", "--config", file])).stdout);
  const text = `HALO_JURISDICTION is eu in the top level, ${other} in the environment live`;
  expect(checks.filter(({ name }: { name: string }) => name === "environments")).toMatchObject(
    other === undefined ? [] : [{ verdict: "warn", text }],
  );
});

test("an environment that has only rules for namespaces gets the choices too", async () => {
  const rules = { HALO_NAMESPACES: '{"sessions": {"evict": false}}' };
  const project = await createProject({ ...DECLARED, vars: EU, env: { live: { vars: rules } } });
  await project.init(...LIVE);
  expect((await live(project)).vars).toEqual({ ...EU, ...rules });
});
