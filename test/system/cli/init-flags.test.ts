// Any combination of the flags of `init`: each has its effect in the right file and environment, whatever the others are.

import fc from "fast-check";
import { expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { fieldAt } from "../../../cli/project/change.ts";
import { parseJsonc } from "../../../cli/project/jsonc.ts";
import { parseToml } from "../../../cli/project/toml.ts";
import { readSettings } from "../../../settings/read.ts";
import { scaled } from "../../support/effort.ts";
import { createProject, HEAD, type Project } from "./init-project.ts";

const OWN = { vars: { MINE: "1" }, kv_namespaces: [{ binding: "KV", id: "0".repeat(32) }] };
const ownToml = (at: string) =>
  `[${at}vars]\nMINE = "1"\n[[${at}kv_namespaces]]\nbinding = "KV"\nid = "${"0".repeat(32)}"\n`;
const CONFIGS = {
  jsonc: { ...OWN, env: { staging: OWN } },
  toml: `${Object.entries(HEAD)
    .map(([name, value]) => `${name} = "${value}"\n`)
    .join("")}${ownToml("")}${ownToml("env.staging.")}`,
};

const VARIABLES = {
  plan: "HALO_PLAN",
  cluster: "HALO_CLUSTER",
  shards: "HALO_SHARDS",
  replicas: "HALO_REPLICAS",
  jurisdiction: "HALO_JURISDICTION",
  home: "HALO_HOME",
  placement: "HALO_PLACEMENT",
  consistency: "HALO_DEFAULT_CONSISTENCY",
} as const;

const maybe = (...values: readonly string[]) => fc.option(fc.constantFrom(...values), { nil: undefined, freq: 2 });
const combinations = fc.record({
  beside: fc.boolean(),
  http: fc.boolean(),
  force: fc.boolean(),
  env: maybe("staging"),
  "replace-kv": maybe("KV"),
  name: maybe("chosen"),
  plan: maybe("free", "paid"),
  cluster: maybe("other"),
  shards: maybe("2"),
  replicas: maybe("1", "5"),
  jurisdiction: maybe("eu"),
  home: maybe("eeur"),
  placement: maybe("home"),
  consistency: maybe("eventual"),
});
type Flags = typeof combinations extends fc.Arbitrary<infer One> ? One : never;

function argumentsOf(flags: Partial<Flags>): string[] {
  return Object.entries(flags).flatMap(([name, value]) => {
    if (typeof value === "string") return [`--${name}`, value];
    return value === true ? [`--${name}`] : [];
  });
}

/** The top level of a configuration, or one of its environments. */
async function sectionOf(project: Project, file: string, env: string | undefined) {
  const config = (file.endsWith(".toml") ? parseToml : parseJsonc)(await project.read(file));
  return (fieldAt(config, env === undefined ? [] : ["env", env]) ?? {}) as Record<string, unknown>;
}

async function expectEffects(project: Project, appFile: string, flags: Flags): Promise<void> {
  const { beside, env, http, name } = flags;
  const app = await sectionOf(project, appFile, env);
  const host = beside ? await sectionOf(project, "halo/wrangler.jsonc", env) : app;
  const vars = host.vars as Record<string, string>;
  expect(readSettings(vars)).toMatchObject({ ok: true });
  for (const [flag, variable] of Object.entries(VARIABLES)) {
    const given = flags[flag as keyof typeof VARIABLES];
    if (given !== undefined) expect(vars[variable], variable).toBe(given);
  }
  if (flags.replicas === undefined && flags.plan !== undefined)
    expect(vars.HALO_REPLICAS).toBe(flags.plan === "paid" ? "3" : "1");

  expect(app.vars).toEqual(beside ? OWN.vars : { ...vars, ...OWN.vars });
  const otherEnv = env === undefined ? "staging" : undefined;
  expect(await sectionOf(project, appFile, otherEnv)).toMatchObject(OWN);
  expect((await sectionOf(project, appFile, otherEnv)).vars).toEqual(OWN.vars);

  const service = `${name ?? "app-halo"}${env === undefined ? "" : `-${env}`}`;
  const services = (app.services ?? []) as { binding: string; service: string }[];
  expect(services.find(({ binding }) => binding === "HALO")?.service).toBe(beside ? service : undefined);
  if (!beside && name !== undefined) expect(app.name).toBe(name);
  const isReplaced = flags["replace-kv"] !== undefined;
  expect(vars.HALO_KV !== undefined).toBe(isReplaced && !beside);
  expect(services.some(({ binding }) => binding === "KV")).toBe(isReplaced && beside);
  if (isReplaced && beside) expect(host.kv_namespaces).toMatchObject([{ id: OWN.kv_namespaces[0]?.id }]);
  else expect(app.kv_namespaces).toEqual(OWN.kv_namespaces);

  const tokenFiles = Object.entries(project.snapshot()).filter(([, text]) => /HALO_TOKEN"?\s*[=:]/.test(text));
  expect(tokenFiles.length > 0).toBe(http);
  for (const [file] of tokenFiles) expect(file.startsWith(project.at("halo/"))).toBe(beside);
}

test("each flag has its effect, --dry-run has none, and a second run changes nothing", async () => {
  const property = fc.asyncProperty(fc.constantFrom("jsonc", "toml"), combinations, async (format, flags) => {
    const project = await createProject(CONFIGS[format]);
    const init = async (...args: readonly string[]) => {
      const { status, stderr } = await project.init(...args);
      expect(status, stderr).toBe(EXIT.ok);
      return project.snapshot();
    };
    const before = project.snapshot();
    expect(await init(...argumentsOf(flags), "--dry-run")).toEqual(before);
    const after = await init(...argumentsOf(flags));
    await expectEffects(project, `wrangler.${format}`, flags);
    expect(await init(...argumentsOf({ ...flags, force: false }))).toEqual(after);
    expect(await init(...argumentsOf({ beside: flags.beside, env: flags.env }))).toEqual(after);
  });
  await fc.assert(property, { numRuns: scaled(40), endOnFailure: true });
});
