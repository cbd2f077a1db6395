// Builds the console into one text module, `worker/admin/console/dist/console.txt`: a JSON object with the page, its
// script, its style and its icon. The Worker serves them. A text module works wherever the Worker runs, and Wrangler
// uploads it apart from the code, so that it is not parsed as code. Static assets do not work on the direct socket of a
// local cluster.
//
// The file is not committed. Local clusters (tools/local/build.ts), Wrangler (`[build]` in wrangler.toml) and the tests
// in workerd build it, sometimes at the same time. So each build replaces the whole file, and only if it has changed.

import { createHash } from "node:crypto";
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import type { ConsoleFiles } from "../worker/admin/console/console-files.ts";

const root = fileURLToPath(new URL(".", import.meta.url));
export const CONSOLE_FILE = path.join(root, "../worker/admin/console/dist/console.txt");

/**
 * Writes the file. Returns the source files of the script and the style, relative to the project. Throws esbuild's
 * error, which names file and line, if a source does not compile.
 */
export async function buildConsole(): Promise<readonly string[]> {
  const [script, style, page, icon] = await Promise.all([
    bundle("src/main.tsx"),
    bundle("src/style/console.css"),
    readFile(path.join(root, "index.html"), "utf8"),
    readFile(path.join(root, "icon.svg"), "utf8"),
  ]);
  const version = createHash("sha256")
    .update(`${script.text}\0${style.text}\0${page}\0${icon}`)
    .digest("hex")
    .slice(0, 16);
  const files: ConsoleFiles = {
    version,
    page: page.replaceAll("%VERSION%", version),
    script: script.text,
    style: style.text,
    icon,
  };
  const text = JSON.stringify(files);
  if (text !== (await readFile(CONSOLE_FILE, "utf8").catch(() => ""))) {
    await mkdir(path.dirname(CONSOLE_FILE), { recursive: true });
    const partial = `${CONSOLE_FILE}.${process.pid}.partial`;
    await writeFile(partial, text);
    await rename(partial, CONSOLE_FILE);
  }
  return [...script.sources, ...style.sources];
}

async function bundle(entry: string): Promise<{ text: string; sources: readonly string[] }> {
  const result = await build({
    entryPoints: [path.join(root, entry)],
    absWorkingDir: path.join(root, ".."),
    bundle: true,
    metafile: true,
    minify: true,
    write: false,
    format: "esm",
    target: ["chrome120", "firefox121", "safari17"],
    jsx: "automatic",
    jsxImportSource: "preact",
    legalComments: "none",
    define: { "process.env.NODE_ENV": '"production"' },
    logLevel: "silent",
  });
  const [output] = result.outputFiles;
  if (output === undefined) throw new Error(`esbuild returned no output for ${entry}`);
  return { text: output.text, sources: Object.keys(result.metafile.inputs) };
}

if (import.meta.main) await buildConsole();
