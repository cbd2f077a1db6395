// A recipe can be copied into another project, and its README shows or links each of its files.
// test/cluster/examples.test.ts runs the recipes.

import { readFileSync } from "node:fs";
import path from "node:path";
import { parse as parseJsonc } from "jsonc-parser";
import { describe, expect, test } from "vitest";
import { checkConfiguration } from "../../../cli/doctor/configuration.ts";
import { fieldAt } from "../../../cli/project/change.ts";
import { type Configuration, findConfiguration } from "../../../cli/project/configuration.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { withExampleFiles } from "../../../tools/scripts/example-pages.ts";
import { blocksOfPage, find } from "./code-blocks.ts";

const read = (file: string) => readFileSync(path.join(projectRoot, file), "utf8");
const captured = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, found = ""]) => found);
const installedBy = (text: string) => captured(text, /^npm install (\w.*)/gm).flatMap((line) => line.split(" "));

/** Whether the folder's README has the whole file, or a link to it. */
function isShownOrLinked(folder: string, name: string): boolean {
  const page = read(`${folder}/README.md`);
  return page.includes(read(`${folder}/${name}`)) || page.includes(`](${name})`);
}

const SET_UP = /^## Start a recipe\n.*?^## /ms.exec(read("examples/README.md"))?.[0] ?? "";
const EXAMPLES = find("examples/*/main.ts").map((file) => path.dirname(file));
const RECIPES = EXAMPLES.filter((folder) => find(`${folder}/wrangler.jsonc`).length > 0);

test("there are nine recipes", () => expect(RECIPES).toHaveLength(9));

test.each(EXAMPLES)("%s is in the index, and its README is up to date: `npm run generate` writes it", (folder) => {
  const page = `${folder}/README.md`;
  expect(read("examples/README.md")).toContain(`](${path.basename(folder)}/README.md)`);
  expect(isShownOrLinked(folder, "expected.txt")).toBe(true);
  expect(read(page)).toBe(withExampleFiles(page, read(page)));
});

describe.each(RECIPES)("%s", (folder) => {
  const page = `${folder}/README.md`;
  const code = find(`${folder}/src/*.ts`).map(read).join("\n");
  const configuration = async () =>
    (await findConfiguration(path.join(projectRoot, folder, "wrangler.jsonc"))) as Configuration;
  const rules = async () => fieldAt((await configuration()).config, ["vars", "HALO_NAMESPACES"]);

  test("shows its entry file in its README, and shows or links every other file", () => {
    const names = find(`${folder}/{**/*.*,.dev.vars.example}`).map((file) => path.posix.relative(folder, file));
    expect(read(page)).toContain(read(`${folder}/src/index.ts`));
    expect(names).toEqual(expect.arrayContaining(["src/index.ts", "wrangler.jsonc"]));
    expect(names.filter((name) => name !== "README.md" && !isShownOrLinked(folder, name))).toEqual([]);
  });

  test("imports exactly the packages that the common set-up and its README install", () => {
    const imported = new Set(captured(code, / from "([^"./][^"/]*)/g));
    expect(read(page)).toContain("](../README.md#start-a-recipe)");
    expect([...installedBy(SET_UP), ...installedBy(read(page))].sort()).toEqual([...imported].sort());
  });

  test("configures exactly the namespaces that it uses", async () => {
    const names = captured(code, /namespace(?:: |\()"([^"]+)"/g);
    const patterns = captured(code, /namespace\(`([^`$]+)\$\{/g).map((prefix) => `${prefix}*`);
    expect(Object.keys(Object(await rules())).sort()).toEqual([...names, ...patterns].sort());
  });

  test("shows the rules of its namespaces in its README", async () => {
    const blocks = blocksOfPage(page, read(page)).filter(({ language }) => language === "jsonc");
    expect(blocks.map((block) => parseJsonc(`{${block.code}}`))).toEqual([{ HALO_NAMESPACES: await rules() }]);
  });

  test("has a configuration in which `doctor` finds no fault", async () => {
    const { checks } = await checkConfiguration(await configuration());
    expect(checks.filter(({ verdict }) => verdict === "fail")).toEqual([]);
  });
});
