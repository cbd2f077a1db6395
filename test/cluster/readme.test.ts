// The README's two sections about a clone: requests to `npm start`, `npm run dev` and `wrangler deploy`. Their blocks run
// as they stand, in a copy of the sources that replaces `git clone` and `npm ci`. Only the ports are others, and the
// deployment is a dry run.

import { cp, mkdtemp, readdir, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { homeIn } from "../support/home.ts";
import { LONG_TIMEOUTS } from "../support/real-time.ts";
import { blocksOfPage, read } from "../system/docs/code-blocks.ts";
import { Command } from "./support/command.ts";

const FOLDERS = [
  "cli",
  "client",
  "common",
  "config",
  "console",
  "durable",
  "routing",
  "settings",
  "tools",
  "verification",
  "worker",
];
const FILES = [".gitignore", ".npmrc", "package.json", "tsconfig.json", "wrangler.toml"];

const SECTIONS = (read("README.md").match(/^## .* a clone\n[\s\S]*?(?=^## )/gm) ?? []).join("");
const [START = "", REQUESTS = "", DEVELOP = "", DEPLOY = "", ...UNTESTED] = blocksOfPage("README.md", SECTIONS).map(
  ({ code }) => code.trim(),
);

let directory: string;
let clone: string;
let port: number;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  clone = path.join(directory, "halo");
  port = await freePort();
  for (const name of [...FOLDERS, ...FILES]) {
    await cp(path.join(projectRoot, name), path.join(clone, name), { recursive: true });
  }
  await symlink(path.join(projectRoot, "node_modules"), path.join(clone, "node_modules"));
});

const commands: Command[] = [];

afterEach(async () => {
  await Promise.all(commands.splice(0).map((command) => command.dispose()));
  await rm(directory, { recursive: true, force: true });
});

function inShell(script: string, variables: Readonly<Record<string, string>> = {}): Command {
  const environment = { CI: "1", WRANGLER_SEND_METRICS: "false", ...homeIn(directory), ...variables };
  const command = new Command("bash", ["-ec", script.replaceAll(":8787/", `:${port}/`)], environment, clone);
  commands.push(command);
  return command;
}

/** Runs the two requests, and checks that the value is read and has its lifetime. `setToken` replaces their first line. */
async function expectGreeting(setToken?: string): Promise<void> {
  const script = setToken === undefined ? REQUESTS : REQUESTS.replace(/^.*/, setToken);
  const requests = inShell(script);
  expect([await requests.untilEnd(), requests.standardOutput], requests.output).toEqual([0, "Hello, Halo"]);
  const withHeaders = inShell(`${script} --include`);
  await withHeaders.untilEnd();
  expect(withHeaders.standardOutput).toMatch(/^cache-control: max-age=60\b/im);
}

test("every block of the sections is run here", () => {
  expect(START).toMatch(/^git clone \S+\/halo\.git\ncd halo\nnpm ci\nnpm start +#.*$/);
  expect([DEPLOY === "", UNTESTED]).toEqual([false, []]);
});

test("curl writes a value with a lifetime to `npm start`, and reads it", async () => {
  const { HALO_DEADLINE_MS } = LONG_TIMEOUTS;
  await inShell(`npm start -- --port ${port}`, { HALO_DEADLINE_MS }).untilOutput(/Ctrl-C to stop/);
  await expectGreeting();
});

test("`npm run dev` serves the API and the console, and `wrangler deploy` takes the other token", async () => {
  const dev = inShell(`${DEVELOP} -- --port ${port} --inspector-port ${await freePort()}`);
  await dev.untilOutput(/Ready on/);
  await expectGreeting(/`(source .*?)`/.exec(SECTIONS)?.[1] ?? "false");
  const page = await fetch(`http://127.0.0.1:${port}/console`);
  expect([page.status, await page.text()]).toEqual([200, expect.stringContaining("console/app.js?v=")]);
  await dev.dispose();

  const bundle = path.join(directory, "bundle");
  const deploy = inShell(`${DEPLOY} --dry-run --outdir ${bundle}`);
  expect(await deploy.untilEnd(), deploy.output).toBe(0);
  expect(deploy.output).not.toMatch(/\[(WARNING|ERROR)\]/);
  expect(deploy.output).toMatch(/HALO_TOKEN/);
  // The console is uploaded beside the code, and not in it.
  expect((await readdir(bundle)).filter((name) => name.endsWith("-console.txt"))).toHaveLength(1);
});
