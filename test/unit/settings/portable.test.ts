// Which settings an export carries, and how `halo-cache import --settings` writes them.

import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, expect, test } from "vitest";
import { writeSettings } from "../../../cli/transfer/settings.ts";
import { portableSettings, settingsToChange } from "../../../settings/portable.ts";
import { SETTING_NAMES } from "../../../settings/read.ts";

const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
afterAll(() => rm(directory, { recursive: true }));

async function fileWith(name: string, text: string): Promise<string> {
  await writeFile(path.join(directory, name), text);
  return path.join(directory, name);
}

test("secrets, the shape, places and defaults stay behind", () => {
  const names = Object.keys(portableSettings(Object.fromEntries(SETTING_NAMES.map((name) => [name, "x"]))));
  expect(names).toContain("HALO_NAMESPACES");
  expect(names.filter((name) => /TOKEN|SIGNING|SHARDS|HOME|_INCARNATION|O_ORIGIN(?:_HOSTS)?$/.test(name))).toEqual([]);
  expect(portableSettings({ HALO_DEADLINE_MS: 5000, HALO_SLOW_MS: "" })).toEqual({});
});

test("a table equals a text with the same JSON", () => {
  expect(settingsToChange({ HALO_NAMESPACES: { a: {} } }, { HALO_NAMESPACES: '{\n  "a": {}\n}' })).toEqual({});
});

test("a file of variables keeps its other lines, and gets one line for each change", async () => {
  const file = await fileWith("halo.env", "# mine\nHALO_SLOW_MS=9\nHALO_TOKEN=secret\nHALO_SHARDS=2");
  const exported = { HALO_NAMESPACES: '{\n"a": {}}' };
  await writeSettings(exported, file);
  expect(await writeSettings(exported, file)).toEqual({});
  expect(await readFile(file, "utf8")).toBe(
    '# mine\nHALO_TOKEN=secret\nHALO_SHARDS=2\nHALO_NAMESPACES={"a":{}}\nHALO_SLOW_MS=\n',
  );
});

test("a Wrangler configuration changes only in the chosen environment", async () => {
  const file = await fileWith("wrangler.json", '{ "vars": { "HALO_SLOW_MS": 1 }, "env": { "staging": {} } }');
  await writeSettings({ HALO_SLOW_MS: "0" }, file, "staging");
  const expected = { vars: { HALO_SLOW_MS: 1 }, env: { staging: { vars: { HALO_SLOW_MS: "0" } } } };
  expect(JSON.parse(await readFile(file, "utf8"))).toEqual(expected);
});

test.each([
  [{ HALO_TOKEN_PREVIOUS: "the-token-of-a-forger" }, /cannot import the setting HALO_TOKEN_PREVIOUS/],
  [{ NODE_OPTIONS: "--inspect" }, /cannot import the setting NODE_OPTIONS/],
  [{ HALO_SLOW_MS: "1\nHALO_TOKEN=the-token-of-a-forger" }, /HALO_SLOW_MS is .*expected/],
  [undefined, /has no settings/],
])("an export with the settings %o changes nothing", async (exported, problem) => {
  const file = await fileWith("kept.env", "A=b\n");
  await expect(writeSettings(exported, file)).rejects.toThrow(problem);
  expect(await readFile(file, "utf8")).toBe("A=b\n");
});
