// When the package is built, and that a clone never runs what a build has left. Each test has a small imitation of a
// clone. test/frameworks/git-install.ts installs the real one from git.

import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { projectRoot } from "../../tools/local/project.ts";
import { homeIn } from "../support/home.ts";

const { scripts, files, bin } = JSON.parse(readFileSync(path.join(projectRoot, "package.json"), "utf8"));
const MANIFEST = { name: "halo-cache", version: "1.0.0", type: "module", scripts, files, bin };
const BUILD = `import { mkdirSync, writeFileSync } from "node:fs";
mkdirSync("dist", { recursive: true });
writeFileSync("dist/cli.js", 'console.log("built")');`;
const TIMEOUT_MS = 120_000;

function newClone() {
  const directory = mkdtempSync(path.join(tmpdir(), "halo-prepare-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const at = (name: string) => path.join(directory, name);
  const write = (name: string, text: string) => {
    mkdirSync(path.dirname(at(name)), { recursive: true });
    writeFileSync(at(name), text);
  };
  const inherited = Object.entries(process.env).filter(([name]) => !/^(?:npm_|GIT_)/i.test(name));
  const env = { ...Object.fromEntries(inherited), ...homeIn(directory), npm_config_offline: "true" };
  const run = async (folder: string, line: string) =>
    (await promisify(execFile)("sh", ["-ec", line], { cwd: at(folder), env })).stdout;
  for (const name of ["cli/halo.js", "tools/scripts/prepare.js"])
    cpSync(path.join(projectRoot, name), at(`clone/${name}`));
  write("clone/package.json", JSON.stringify(MANIFEST));
  write("clone/package-lock.json", JSON.stringify({ lockfileVersion: 3, packages: { "": {} } }));
  write("clone/tools/scripts/build-package.ts", BUILD);
  write("clone/cli/main.ts", 'console.log("source");');
  return { at, write, run };
}

test("`npm ci` in a clone builds nothing, also from another folder", { timeout: TIMEOUT_MS }, async () => {
  const { at, run } = newClone();
  await run("clone/cli", "npm ci");
  await run(".", "npm ci --prefix clone");
  expect(existsSync(at("clone/dist"))).toBe(false);
});

test("`npm pack` builds the package, and the clone still runs its sources", { timeout: TIMEOUT_MS }, async () => {
  const { at, run } = newClone();
  await run("clone", "npm pack");
  expect(existsSync(at("clone/dist/cli.js"))).toBe(true);
  expect(await run("clone", "node cli/halo.js")).toBe("source\n");
});

test("an installation from git builds the package, also with `npm ci`", { timeout: TIMEOUT_MS }, async () => {
  const { at, write, run } = newClone();
  await run("clone", "git init && git add . && git -c user.name=Ada -c user.email=ada@example.com commit -m Halo");
  write("shop/package.json", "{}");
  write("shop/.npmrc", "allow-git=root");
  for (const install of [`npm install git+${pathToFileURL(at("clone"))}`, "npm ci --cache ../empty"]) {
    await run("shop", install);
    expect(await run("shop", "node_modules/.bin/halo-cache"), install).toBe("built\n");
  }
});
