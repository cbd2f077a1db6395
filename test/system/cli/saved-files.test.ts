// Commands read a project's files as people save them: they keep a mark and CRLF, and refuse other encodings by name.

import { describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { variablesIn } from "../../../cli/project/env-files.ts";
import { writeSettings } from "../../../cli/transfer/settings.ts";
import { NOT_TEXT } from "../../../common/file-text.ts";
import { readWorkerConfig } from "../../../tools/local/worker-config.ts";
import { halo } from "../../support/cli.ts";
import { NOT_UTF8, onWindows } from "../../support/saved-files.ts";
import { createProject, HEAD, type Project, refusalOf } from "./init-project.ts";

const TOKEN = "example-token-0123456789";
const JSONC = `// Größe\n${JSON.stringify(HEAD, undefined, 2)}\n`;
const TOML = '# Größe\nname = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
const DEEP = `${"[".repeat(50_000)}${"]".repeat(50_000)}`;
/** Matches a text with one mark, at its start, and with CRLF after each line. */
const OF_WINDOWS = /^\uFEFF(?:[^\uFEFF\r\n]*\r\n)+$/;

const EDITED = [
  ["wrangler.jsonc", JSONC],
  ["wrangler.toml", TOML],
  [".dev.vars", "PASSWORD=Größe\n"],
  [".env.local", "PASSWORD=Größe\n"],
  [".gitignore", "Größe\n"],
  [".halo/secrets.json", '{ "PASSWORD": "Größe" }\n'],
] as const;

async function projectWith(name: string, content: string | Uint8Array): Promise<Project> {
  const project = await createProject(name.endsWith(".toml") ? TOML : {});
  await project.write(name, content);
  return project;
}

describe("init", () => {
  test.each(EDITED)("keeps the mark, the line ends and the letters of %s", async (name, text) => {
    const project = await projectWith(name, onWindows(text));
    expect((await project.init("--http")).status).toBe(EXIT.ok);
    const after = await project.read(name);
    expect(after).not.toBe(onWindows(text));
    expect(after).toMatch(OF_WINDOWS);
    expect(after).toContain("Größe");
    expect((await project.init("--http")).stdout).toContain("nothing to change");
  });

  test("adds no mark and no CR to other files", async () => {
    const project = await projectWith(".dev.vars", "A=1\n");
    await project.init("--http");
    expect(Object.values(project.snapshot()).join("")).not.toMatch(/[\uFEFF\r]/);
  });

  test.each<readonly [string, string]>([...EDITED, ["src/index.ts", "// Größe\n"], ["halo/wrangler.jsonc", JSONC]])(
    "refuses a %s that is not UTF-8",
    async (name, text) => {
      for (const [, save] of NOT_UTF8)
        expect(await refusalOf(await projectWith(name, save(text)), "--http")).toContain(`${name} ${NOT_TEXT}`);
    },
  );

  test("does not overlook a Worker further up that is not UTF-8, because it may publish the token", async () => {
    const project = await createProject(
      {},
      { "api/wrangler.json": JSON.stringify({ ...HEAD, main: "../src/index.ts" }) },
    );
    await project.write("wrangler.jsonc", Buffer.from(JSONC, "latin1"));
    const { stderr } = await halo(["init", "--http", "--config", project.at("api/wrangler.json")]);
    expect([stderr, project.has("api/.dev.vars")]).toEqual([expect.stringContaining(NOT_TEXT), false]);
  });

  test("does not refuse the output of a build for its bytes", async () => {
    const project = await createProject({ main: "dist/index.js" }, { "dist/index.js": "export default `\0`;" });
    expect((await project.init("--beside")).status).toBe(EXIT.ok);
  });

  test.each([
    ["wrangler.jsonc", "line 4, column 3: comma expected", JSONC.replace(",", "")],
    ["wrangler.jsonc", "line 1, column 1: value expected", ""],
    ["wrangler.jsonc", "expected an object", "[]"],
    ["wrangler.jsonc", "it is nested more than 100 levels deep", `{ "a": ${DEEP} }`],
    ["wrangler.jsonc", "it is nested more than 100 levels deep", `{ "a": ${DEEP.slice(49_900, -49_900)} }`],
    ["wrangler.toml", "line 5, column 1: Defining a key multiple times is invalid", `${TOML}name = "other"\n`],
    ["wrangler.toml", "it is nested more than 100 levels deep", `a = ${DEEP}`],
    ["halo/wrangler.jsonc", "line 1, column 2: close brace expected", "{"],
  ])("says why %s cannot be parsed: %s", async (name, problem, text) => {
    expect(await refusalOf(await projectWith(name, text))).toContain(`${name} cannot be parsed: ${problem}`);
  });

  test.each([
    [".dev.vars", `HALO_TOKEN: ${TOKEN}\n`, true],
    [".dev.vars", "HALO_TOKEN=$NOT_SET_ANYWHERE\n", true],
    [".env.local", `ROOT=${TOKEN}\nHALO_TOKEN=$ROOT\n`, true],
    [".env.local", "HALO_TOKEN=$NOT_SET_ANYWHERE\n", false],
  ])("keeps the token of %s with %j only if Wrangler finds one", async (name, text, isKept) => {
    const project = await projectWith(name, text);
    expect((await project.init("--http")).status).toBe(EXIT.ok);
    expect((await project.read(name)) === text).toBe(isKept);
  });

  test("--force removes a token that follows a colon", async () => {
    const project = await projectWith(".dev.vars", `HALO_TOKEN: ${TOKEN}\n`);
    await project.init("--http", "--force");
    expect(await project.read(".dev.vars")).toMatch(/^HALO_TOKEN=[\w-]{43}\n$/);
  });
});

describe("doctor", () => {
  async function checkOf(name: string, file: string, content: string | Uint8Array) {
    const project = await projectWith(file, content);
    const { stdout } = await halo(["doctor", "--offline", "--json", "--config", project.file]);
    return JSON.parse(stdout).checks.find((check: { name: string }) => check.name === name);
  }
  const secrets = `{ "HALO_TOKEN": "${TOKEN}" }\n`;

  test("accepts a secrets file with a mark", async () => {
    expect(await checkOf("deployment secrets", ".halo/secrets.json", onWindows(secrets))).toMatchObject({
      verdict: "pass",
    });
  });

  test.each([
    [NOT_TEXT, Buffer.from(secrets, "utf16le")],
    ["close brace expected", secrets.replace("}", "")],
    ["nested more than", `{ "HALO_TOKENS": ${DEEP} }`],
    ["cannot be read as JSON", `// A comment\n${secrets}`],
  ])("says %j of a secrets file, and to keep it", async (text, content) => {
    const check = await checkOf("deployment secrets", ".halo/secrets.json", content);
    expect(check).toMatchObject({ verdict: "fail", text: expect.stringContaining(text) });
    expect(check.advice).toContain("do not delete it");
    expect(check.text).not.toContain(TOKEN);
  });

  test("fails a .dev.vars that is not UTF-8", async () => {
    const check = await checkOf("development secrets", ".dev.vars", Buffer.from("A=Größe\n", "latin1"));
    expect(check).toMatchObject({ verdict: "fail", text: expect.stringContaining(`.dev.vars ${NOT_TEXT}`) });
  });
});

test("a list of tokens keeps its mark and its line end, and is refused in another encoding", async () => {
  const project = await projectWith("tokens.json", onWindows("[]\n"));
  const add = (id: string) =>
    halo(["token", "new", id, "--scope", "read", "--json", "--list", project.at("tokens.json")]);
  expect([(await add("one")).status, (await add("two")).status]).toEqual([EXIT.ok, EXIT.ok]);
  expect(await project.read("tokens.json")).toMatch(/^\uFEFF\[\{"id":"one".*"id":"two".*\]\r\n$/);
  await project.write("tokens.json", Buffer.from("[]", "utf16le"));
  expect((await add("three")).stderr).toContain(`tokens.json ${NOT_TEXT}`);
});

test("imported settings replace the first line of a file with a mark, and keep its line ends", async () => {
  const project = await projectWith("halo.env", onWindows("HALO_DEFAULT_CONSISTENCY=strong\nA=Größe\n"));
  const write = () => writeSettings({ HALO_DEFAULT_CONSISTENCY: "eventual" }, project.at("halo.env"));
  await write();
  const after = await project.read("halo.env");
  expect(after).toBe(onWindows("A=Größe\nHALO_DEFAULT_CONSISTENCY=eventual\n"));
  expect(variablesIn(after).A).toBe("Größe");
  await project.write("halo.env", Buffer.from("A=Größe\n", "latin1"));
  await expect(write()).rejects.toThrow(`halo.env ${NOT_TEXT}`);
});

test("a local cluster reads a wrangler.toml with a mark, and says what is wrong with another", async () => {
  const project = await projectWith("wrangler.toml", onWindows(TOML));
  expect(readWorkerConfig({}, project.file).name).toBe("app");
  await project.write("wrangler.toml", Buffer.from(TOML, "latin1"));
  expect(() => readWorkerConfig({}, project.file)).toThrow(`wrangler.toml ${NOT_TEXT}`);
  await project.write("wrangler.toml", "name =");
  expect(() => readWorkerConfig({}, project.file)).toThrow("wrangler.toml cannot be parsed: line 1");
});
