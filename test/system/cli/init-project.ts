// A user's project in a temporary folder, in which `init` runs.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { mkdir, mkdtemp, readFile, realpath, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { onTestFinished } from "vitest";
import { halo } from "../../support/cli.ts";

export const HEAD = { name: "app", main: "src/index.ts", compatibility_date: "2026-11-01" };

/** `config`: fields besides those of `HEAD`, or the text of a wrangler.toml. The folder is removed after the test. */
export async function createProject(config: object | string, files: Readonly<Record<string, string>> = {}) {
  const directory = await realpath(await mkdtemp(path.join(tmpdir(), "halo-init-")));
  onTestFinished(() => rm(directory, { recursive: true, force: true }));
  const at = (name: string) => path.join(directory, name);
  const write = async (name: string, text: string | Uint8Array) => {
    await mkdir(path.dirname(at(name)), { recursive: true });
    await writeFile(at(name), text);
  };
  const name = typeof config === "string" ? "wrangler.toml" : "wrangler.jsonc";
  const text = typeof config === "string" ? config : JSON.stringify({ ...HEAD, ...config }, undefined, 2);
  const all = { [name]: text, "src/index.ts": "export default { fetch: () => new Response() };\n", ...files };
  for (const [file, content] of Object.entries(all)) await write(file, content);
  return {
    directory,
    file: at(name),
    at,
    write,
    has: (file: string) => existsSync(at(file)),
    read: (file: string) => readFile(at(file), "utf8"),
    init: (...args: readonly string[]) => halo(["init", "--config", at(name), ...args]),
    /** The text of every file, by its path. */
    snapshot: () =>
      Object.fromEntries(
        readdirSync(directory, { recursive: true, withFileTypes: true })
          .filter((entry) => entry.isFile())
          .map((entry) => path.join(entry.parentPath, entry.name))
          .map((file) => [file, readFileSync(file, "utf8")]),
      ),
  };
}

export type Project = Awaited<ReturnType<typeof createProject>>;

/** Runs `init`, and returns its error message. Throws unless it fails and leaves every file as it was. */
export async function refusalOf(project: Project, ...args: readonly string[]): Promise<string> {
  const before = JSON.stringify(project.snapshot());
  const { status, stderr } = await project.init(...args);
  if (status === 0) throw new Error("expected init to fail");
  if (JSON.stringify(project.snapshot()) !== before) throw new Error(`init has changed files, and said ${stderr}`);
  return stderr;
}
