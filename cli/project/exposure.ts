// The ways in which a file with a secret leaves this machine: git commits it, or Wrangler publishes it as an asset.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import path from "node:path";
import { usageError } from "../exit.ts";
import { fieldAt } from "./change.ts";
import { type Configuration, configurationsIn } from "./configuration.ts";
import { environmentsOf, valueIn } from "./environments.ts";
import { type Edit, named, realPathOf, textOf } from "./files.ts";
import { ignoring } from "./ignore-file.ts";

/**
 * A new .assetsignore must list this file, because Wrangler refuses to publish it only while there is no .assetsignore.
 */
const PAGES_WORKER = "_worker.js";

/** Returns the edits after which git ignores the files, each by the .gitignore of its own folder. */
export async function hideFromGit(files: readonly string[]): Promise<readonly Edit[]> {
  const edits: Edit[] = [];
  for (const directory of new Set(files.map((file) => path.dirname(file)))) {
    const own = files.filter((file) => path.dirname(file) === directory);
    // Halo's own folder is ignored as a whole: other commands put tokens and data there.
    edits.push(...(await ignoreIn(directory, ".gitignore", own, path.basename(directory) === ".halo" ? "*\n" : "")));
  }
  return edits;
}

/** Throws a usage error if git tracks the file, because no .gitignore applies to such a file. */
export async function refuseTracked(file: string): Promise<void> {
  if (!existsSync(file)) return;
  const args = ["--literal-pathspecs", "ls-files", "--error-unmatch", "--", path.basename(file)];
  // Any failure counts as untracked, because the command also fails without git, and outside a repository.
  const isTracked = await new Promise((resolve) =>
    execFile("git", args, { cwd: path.dirname(file) }, (error) => resolve(error === null)),
  );
  if (!isTracked) return;
  throw usageError(`git tracks ${named(file)}, so it would commit the token: run \`git rm --cached ${named(file)}\``);
}

/**
 * Returns the edits after which no Worker publishes the files. Looks at every environment of `known`, and of the
 * configurations in the folders above the files. Throws a usage error if Pages would publish one, because Pages has no
 * ignore file. Workers Sites need no edit: they skip names that begin with a dot.
 */
export async function hideFromAssets(
  files: readonly string[],
  known: readonly Configuration[],
): Promise<readonly Edit[]> {
  const above = await Promise.all([...new Set(files.flatMap(foldersAbove))].map(configurationsIn));
  const published = new Set<string>();
  for (const { file, config } of [...known, ...above.flat()]) {
    const folderOf = (value: unknown) =>
      typeof value === "string" ? realPathOf(path.resolve(path.dirname(file), value)) : undefined;
    const pages = folderOf(fieldAt(config, ["pages_build_output_dir"]));
    const [exposed] = pages === undefined ? [] : filesIn(pages, files);
    if (exposed !== undefined)
      throw usageError(`Pages would publish ${named(exposed)}: give the site a folder of its own in ${named(file)}`);
    for (const environment of [undefined, ...environmentsOf(config)]) {
      const folder = folderOf(fieldAt(valueIn(config, environment, "assets"), ["directory"]));
      if (folder !== undefined) published.add(folder);
    }
  }
  const edits = [...published].map((at) => ignoreIn(at, ".assetsignore", filesIn(at, files), `/${PAGES_WORKER}\n`));
  return (await Promise.all(edits)).flat();
}

/** Returns the edit, if one is needed, of the ignore file `name`. `initial`: the first lines of a new one. */
async function ignoreIn(directory: string, name: string, files: readonly string[], initial: string): Promise<Edit[]> {
  if (files.length === 0) return [];
  const file = path.join(directory, name);
  const before = await textOf(file);
  const relative = files.map((each) => path.relative(directory, each).split(path.sep).join("/"));
  // Hides the whole .halo folder, because it also has the tokens of other environments.
  const hidden = relative.map((each) => each.replace(/(^|\/)\.halo\/.*/, "$1.halo"));
  const after = hidden.reduce((text, each) => ignoring(text, each), before ?? initial);
  return after === before ? [] : [{ file, before, after }];
}

function filesIn(directory: string, files: readonly string[]): readonly string[] {
  return files.filter((file) => foldersAbove(file).includes(directory));
}

function foldersAbove(file: string): readonly string[] {
  const parent = path.dirname(file);
  return parent === file ? [] : [parent, ...foldersAbove(parent)];
}
