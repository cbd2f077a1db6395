// `init --http` writes tokens only where git and Wrangler's static assets do not reach them, and keeps other secrets.

import { execFileSync } from "node:child_process";
import { lstat, symlink } from "node:fs/promises";
import { parseEnv } from "node:util";
import { describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { ignoring } from "../../../cli/project/ignore-file.ts";
import { halo } from "../../support/cli.ts";
import { createProject, type Project, refusalOf } from "./init-project.ts";

/** Runs git in the project, without the settings of the user or of a hook that runs the tests. */
function git({ directory }: Project, ...args: readonly string[]): string {
  const env = { PATH: process.env.PATH, GIT_CONFIG_NOSYSTEM: "1" };
  return execFileSync("git", args, { cwd: directory, env, encoding: "utf8", stdio: "pipe" });
}

/** The files with a token that the ignore files of this name let through. Both kinds have the syntax of git. */
function exposedBy(project: Project, name: ".gitignore" | ".assetsignore"): readonly string[] {
  git(project, "init");
  const exclude = name === ".gitignore" ? "--exclude-standard" : `--exclude-from=${name}`;
  const visible = git(project, "ls-files", "-z", "--others", exclude).split("\0").map(project.at);
  const withToken = Object.entries(project.snapshot()).filter(([, text]) => /HALO_TOKEN\W+[\w-]{43}/.test(text));
  expect(withToken).toHaveLength(2);
  return withToken.map(([file]) => file).filter((file) => visible.includes(file));
}

const ROOT = { assets: { directory: "." } };

describe("no token is published or committed", () => {
  test.each([
    ["assets in the project's folder", ROOT, {}, []],
    ["another spelling of it", { assets: { directory: "./src/../" } }, {}, []],
    ["assets of another environment", { env: { live: ROOT, staging: {} } }, {}, ["--env", "staging"]],
    ["Halo beside the Worker", ROOT, {}, ["--beside"]],
    ["a project with .env", ROOT, { ".env": "A=1\n" }, []],
    ["ignore files without a last line end", ROOT, { ".assetsignore": "src", ".gitignore": "src" }, []],
    ["negated patterns", ROOT, { ".assetsignore": ".*\n!.dev*\n!.halo", ".gitignore": ".dev.vars\n!*.vars" }, []],
    ["a .halo/.gitignore of the user", ROOT, { ".halo/.gitignore": "data\n" }, []],
  ])("with %s", async (_, config, files, args) => {
    const project = await createProject(config, files);
    const { status, stdout } = await project.init("--http", ...args);
    expect([status, /HALO_TOKEN\W+[\w-]{43}/.test(stdout)]).toEqual([EXIT.ok, false]);
    expect([exposedBy(project, ".assetsignore"), exposedBy(project, ".gitignore")]).toEqual([[], []]);
    for (const [name, text] of Object.entries(files)) expect(await project.read(name)).toContain(text);
    expect((await project.init("--http", ...args)).stdout).toContain("nothing to change");
  });

  test("if the assets' folder is a link to the project's", async () => {
    const project = await createProject({ assets: { directory: "public" } });
    await symlink(".", project.at("public"));
    await project.init("--http");
    expect(await project.read(".assetsignore")).toBe("/_worker.js\n/.dev.vars\n/.halo\n");
  });

  test("if a Worker in a folder further up publishes this one", async () => {
    const config = '{ "name": "api", "main": "../src/index.ts", "compatibility_date": "2026-11-01" }';
    const project = await createProject(ROOT, { "[api]/wrangler.json": config });
    await halo(["init", "--http", "--config", project.at("[api]/wrangler.json")]);
    expect(exposedBy(project, ".assetsignore")).toEqual([]);
  });

  test("if the assets came later: doctor fails until init has run again", async () => {
    const project = await createProject({ assets: { directory: "src" } });
    const doctor = async () => (await halo(["doctor", "--offline", "--config", project.file])).stdout;
    await project.init("--http");
    expect([project.has(".assetsignore"), project.has("src/.assetsignore")]).toEqual([false, false]);
    await project.write("wrangler.jsonc", (await project.read("wrangler.jsonc")).replace('"src"', '"."'));
    expect(await doctor()).toContain("✗ published secrets");
    await project.init("--http");
    expect(await doctor()).not.toContain("published secrets");
  });

  test("by Pages, which has no ignore file", async () => {
    const project = await createProject({ main: undefined, pages_build_output_dir: "." });
    expect(await refusalOf(project, "--beside", "--http")).toContain("Pages would publish");
  });

  test("in a file that git already tracks", async () => {
    const project = await createProject({}, { ".dev.vars": "A=1\n" });
    git(project, "init");
    git(project, "add", ".dev.vars");
    expect(await refusalOf(project, "--http")).toContain("git rm --cached");
  });

  test.each([".dev.vars\n", "/.dev.vars\r\n", ".dev.vars*\n!.dev.vars.example\n", "*\n"])(
    "and an ignore file %j stays as it is",
    (text) => expect(ignoring(text, ".dev.vars")).toBe(text),
  );
});

describe("other secrets stay", () => {
  test.each([[[]], [["--force"]]])("in the file for deployments, with %j", async (args) => {
    const project = await createProject({}, { ".halo/secrets.json": '{ "STRIPE": "sk", "HALO_TOKENS": "[]" }' });
    await project.init("--http", ...args);
    const secrets = { STRIPE: "sk", HALO_TOKENS: "[]", HALO_TOKEN: expect.stringMatching(/^[\w-]{43}$/) };
    expect(JSON.parse(await project.read(".halo/secrets.json"))).toEqual(secrets);
  });

  test("in one that cannot be parsed", async () => {
    const project = await createProject({}, { ".halo/secrets.json": '{ "STRIPE": "sk"' });
    expect(await refusalOf(project, "--http", "--force")).toContain("is not a JSON object");
  });

  test.each([
    "# mine\r\nA=1\r\nexport HALO_TOKEN = old\r\nHALO_TOKENS=[]\r\n",
    'KEY="first\nHALO_TOKEN=inside\nlast"\nHALO_TOKEN=old',
  ])("in a .dev.vars %j, with --force", async (text) => {
    const project = await createProject({}, { ".dev.vars": text });
    await project.init("--http", "--force");
    const token = expect.stringMatching(/^[\w-]{43}$/);
    expect({ ...parseEnv(await project.read(".dev.vars")) }).toEqual({ ...parseEnv(text), HALO_TOKEN: token });
  });

  test("in a .dev.vars that is a link to a shared file", async () => {
    const project = await createProject({}, { "shared/secrets": "A=1\n" });
    await symlink("shared/secrets", project.at(".dev.vars"));
    await project.init("--http");
    expect((await lstat(project.at(".dev.vars"))).isSymbolicLink()).toBe(true);
    expect(await project.read(".dev.vars")).toMatch(/^A=1\nHALO_TOKEN=/);
    expect(exposedBy(project, ".gitignore")).toEqual([]);
  });

  test.each([
    [".env", "", ".env.local"],
    [".env.local", "", ".env.local"],
    [".env.staging", "", ".env.local"],
    [".env.staging.local", "staging", ".env.staging.local"],
    [".env", "staging", ".env.staging.local"],
    [".dev.vars", "staging", ".dev.vars"],
  ])("visible in %s: with --env %j, the token goes into %s", async (name, environment, target) => {
    const project = await createProject({ env: { staging: {} } }, { [name]: "A=1\n" });
    await project.init("--http", "--env", environment);
    expect(await project.read(target)).toMatch(name === target ? /^A=1\nHALO_TOKEN=/ : /^HALO_TOKEN=/);
    expect([project.has(".dev.vars"), project.has(".dev.vars.staging")]).toEqual([name === ".dev.vars", false]);
  });
});

describe("a binding of the Secrets Store", () => {
  const bound = (binding: string) => ({ secrets_store_secrets: [{ binding, store_id: "a", secret_name: "b" }] });
  const doctor = async ({ file }: Project, ...args: readonly string[]) =>
    (await halo(["doctor", "--offline", "--config", file, ...args])).stdout;

  test.each(["HALO_TOKEN", "HALO_SIGNING_KEY"])("named %s stops init, and fails doctor", async (name) => {
    const project = await createProject({ env: { live: bound(name) } });
    const problem = `${name} is a binding of the Secrets Store`;
    expect(await refusalOf(project, "--http", "--env", "live")).toContain(problem);
    expect(await doctor(project, "--env", "live")).toMatch(new RegExp(`✗ configuration +${problem}`));
  });

  test("is accepted under another name, and in another environment", async () => {
    const project = await createProject({ ...bound("HALO_TOKEN"), env: { live: bound("STRIPE_KEY") } });
    expect((await project.init("--http", "--env", "live")).status).toBe(EXIT.ok);
    expect(await doctor(project, "--env", "live")).toContain("✓ configuration");
  });

  test("is accepted in the application, but not in Halo's Worker beside it", async () => {
    const project = await createProject(bound("HALO_TOKEN"));
    expect((await project.init("--beside")).status).toBe(EXIT.ok);
    const text = await project.read("halo/wrangler.jsonc");
    await project.write(
      "halo/wrangler.jsonc",
      text.replace("{", `${JSON.stringify(bound("HALO_TOKEN")).slice(0, -1)},`),
    );
    expect(await refusalOf(project, "--beside", "--http")).toContain("Secrets Store");
  });
});
