// Files that are generated from the table of settings are up to date.

import { readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { SETTING_NAMES } from "../../../settings/read.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { readWorkerConfig } from "../../../tools/local/worker-config.ts";
import { bindingDescriptions, settingsPage } from "../../../tools/scripts/settings-page.ts";

const read = (file: string) => readFileSync(path.join(projectRoot, file), "utf8");

test("docs/operate/settings.md is up to date: `npm run generate` writes it", () => {
  expect(read("docs/operate/settings.md")).toBe(settingsPage());
  for (const name of SETTING_NAMES) expect(settingsPage()).toContain(`|\`${name}\``);
});

test("the descriptions in package.json are up to date: `npm run generate` writes them", () => {
  const { bindings } = JSON.parse(read("package.json")).cloudflare;
  // The file may have further variables, because `init` adds some if a reader of the README runs it in this clone.
  expect(["HALO_TOKEN", ...Object.keys(readWorkerConfig().vars)]).toEqual(
    expect.arrayContaining(Object.keys(bindings)),
  );
  expect(bindings).toEqual(bindingDescriptions(["HALO_TOKEN", ...Object.keys(bindings)]));
});
