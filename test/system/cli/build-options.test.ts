// `init` turns on `minify` and `upload_source_maps` where the user has not chosen. Wrangler's own parser judges.

import { expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { findConfiguration } from "../../../cli/project/configuration.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { createProject } from "./init-project.ts";

const TOML = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';

async function optionsOf(file: string, environment?: string) {
  const config: Record<string, unknown> = { ...(await readWithWrangler(file, environment)) };
  return [config.minify, config.upload_source_maps];
}

test.each<[string, object | string, boolean[]]>([
  ["no choice", {}, [true, true]],
  ["no choice, and a table in TOML", `${TOML}[vars]\nMINE = "1"\n`, [true, true]],
  ["minify off", { minify: false }, [false, true]],
  ["source maps off", `${TOML}upload_source_maps = false\n`, [true, false]],
])("a configuration with %s", async (_, config, expected) => {
  const project = await createProject(config);
  expect(await project.init()).toMatchObject({ status: EXIT.ok });
  expect(await optionsOf(project.file)).toEqual(expected);
});

test("--env keeps an inherited choice, and changes only that environment", async () => {
  const project = await createProject({ minify: false, env: { staging: {} } });
  await project.init("--env", "staging");
  expect(await optionsOf(project.file, "staging")).toEqual([false, true]);
  expect(await optionsOf(project.file)).toEqual([false, undefined]);
});

test("--beside turns them on for Halo's Worker only", async () => {
  const project = await createProject({});
  await project.init("--beside");
  const halo = await findConfiguration(project.at("halo/wrangler.jsonc"));
  expect(halo?.config).toMatchObject({ minify: true, upload_source_maps: true });
  expect(await optionsOf(project.file)).toEqual([undefined, undefined]);
});
