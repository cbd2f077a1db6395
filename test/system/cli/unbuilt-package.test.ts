// The command of a package that was installed from git without its build.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { createProject } from "./init-project.ts";

const COMMAND = readFileSync(new URL("../../../cli/halo.js", import.meta.url), "utf8");
const SOURCE = { "cli/main.ts": 'console.log("source");' };
const BUILD = { "dist/cli.js": 'console.log("build");' };

async function run(folder: string, files: Readonly<Record<string, string>>) {
  const all = Object.entries({ "package.json": '{ "type": "module" }', "cli/halo.js": COMMAND, ...files });
  const project = await createProject({}, Object.fromEntries(all.map(([name, text]) => [`${folder}/${name}`, text])));
  return spawnSync(process.execPath, [project.at(`${folder}/cli/halo.js`)], { encoding: "utf8" });
}

test.each([[{}], [SOURCE]])("a package with %j and no dist/ says what to install", async (files) => {
  const { status, stderr } = await run("node_modules/halo-cache", files);
  expect(status).toBe(1);
  expect(stderr).toMatch(/^halo-cache: this package has no dist\/.*npm pack.*\n$/);
});

test("a package runs its build, and a clone its sources", async () => {
  expect((await run("node_modules/halo-cache", BUILD)).stdout).toBe("build\n");
  expect((await run("halo", { ...SOURCE, ...BUILD })).stdout).toBe("source\n");
});
