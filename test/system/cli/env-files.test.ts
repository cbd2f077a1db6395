// Each variable of the .env files gets the value that the real Wrangler gives it.

import { createRequire } from "node:module";
import { expect, onTestFinished, test, vi } from "vitest";
import { refuseUnloadedEnvFiles } from "../../../cli/project/wrangler.ts";
import { NOT_TEXT } from "../../../common/file-text.ts";
import { NOT_UTF8 } from "../../support/saved-files.ts";
import { createProject } from "./init-project.ts";

const { unstable_getVarsForDev: varsOfWrangler } = createRequire(import.meta.url)("wrangler");

/** Starts as a new process would: in a project with these files, and in a shell with these variables. */
async function enter(files: Record<string, string>, shell: Record<string, string> = {}) {
  const project = await createProject({}, files);
  const cwd = vi.spyOn(process, "cwd").mockReturnValue(project.directory);
  const { env } = process;
  process.env = { ...shell, CLOUDFLARE_INCLUDE_PROCESS_ENV: "true" };
  onTestFinished(() => {
    process.env = env;
    cwd.mockRestore();
  });
  // Imports the module again, because it remembers what it has loaded.
  vi.resetModules();
  return { project, ...(await import("../../../cli/project/env-files.ts")) };
}

test.each<[string, Record<string, string>, Record<string, string>, string]>([
  ["a byte order mark", { ".env": "\uFEFFCLOUDFLARE_ENV=staging\r\n" }, {}, "staging"],
  ["a colon", { ".env": "CLOUDFLARE_ENV: staging\n" }, {}, "staging"],
  ["export, quotes and a comment", { ".env": "export CLOUDFLARE_ENV = 'staging' # mine\r" }, {}, "staging"],
  ["a reference", { ".env": "STAGE=staging\nCLOUDFLARE_ENV=$STAGE\n" }, {}, "staging"],
  ["a reference to the shell", { ".env": "CLOUDFLARE_ENV=$STAGE\n" }, { STAGE: "staging" }, "staging"],
  ["a default", { ".env": `CLOUDFLARE_ENV=\${STAGE:-staging}\n` }, {}, "staging"],
  ["an escaped dollar", { ".env": "CLOUDFLARE_ENV=a\\$b\n" }, {}, "a$b"],
  ["a later file", { ".env": "STAGE=live\nCLOUDFLARE_ENV=$STAGE\n", ".env.local": "STAGE=staging\n" }, {}, "staging"],
  ["a reference to a later line", { ".env": "CLOUDFLARE_ENV=$STAGE\nSTAGE=staging\n" }, {}, ""],
  ["a value in the shell", { ".env": "CLOUDFLARE_ENV=staging\n" }, { CLOUDFLARE_ENV: "live" }, "live"],
  ["an empty value in the shell", { ".env": "CLOUDFLARE_ENV=staging\n" }, { CLOUDFLARE_ENV: "" }, "staging"],
])("with %s, all variables are Wrangler's, however often they are loaded", async (_name, files, shell, selected) => {
  const { project, loadEnvFiles, loadSelectedEnvironment } = await enter(files, shell);
  const bindings: Record<string, { value: string }> = varsOfWrangler(project.file, undefined, {}, undefined, true);
  const before = { ...process.env };
  loadSelectedEnvironment();
  expect(process.env).toEqual({ ...before, CLOUDFLARE_ENV: selected });
  loadEnvFiles(undefined);
  loadEnvFiles(undefined);
  expect(process.env).toEqual(Object.fromEntries(Object.entries(bindings).map(([name, { value }]) => [name, value])));
});

test("the files of an environment override the others before anything is expanded", async () => {
  const { loadEnvFiles } = await enter({
    ".env": "A=top\nB=$A\n",
    ".env.local": "A=local\n",
    ".env.staging": "A=staging\n",
  });
  loadEnvFiles("staging");
  expect(process.env).toMatchObject({ A: "staging", B: "staging" });
});

test.each(NOT_UTF8)("a file in %s is refused, and nothing is loaded", async (_name, save) => {
  const { project, loadEnvFiles, loadSelectedEnvironment } = await enter({ ".env": "CLOUDFLARE_ENV=live\n" });
  await project.write(".env.local", save("# Größe\nCLOUDFLARE_ENV=staging\n"));
  expect(() => loadEnvFiles(undefined)).toThrow(`.env.local ${NOT_TEXT}`);
  expect(loadSelectedEnvironment).toThrow(`.env.local ${NOT_TEXT}`);
  expect(process.env.CLOUDFLARE_ENV).toBeUndefined();
});

test("a deployment is refused if files that are not loaded would select its environment", async () => {
  const { project } = await enter({ ".env": "\uFEFFCLOUDFLARE_ENV: $STAGE\n" });
  const check = () => refuseUnloadedEnvFiles({ file: project.file, text: "", config: {} }, undefined);
  expect(check).not.toThrow();
  process.env.STAGE = "staging";
  expect(check).toThrow(".env sets CLOUDFLARE_ENV for the deployment");
});
