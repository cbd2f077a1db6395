// Formats the code blocks of pages and docstrings with Biome, so that the site shows them without scrolling. biome.json
// gives the files in examples/ the same width.

import { spawnSync } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { projectRoot } from "../local/project.ts";

export const EXAMPLE_COLUMNS_MAX = 80;

export const FILES_WITH_EXAMPLES: readonly string[] = globSync(
  ["README.md", "{docs,examples}/**/*.md", "{client,worker,testing}/**/*.ts"],
  { cwd: projectRoot, exclude: (name) => /^(?:node_modules|dist)$/.test(path.basename(name)) },
);

/** Matches a code block. The first group is its margin, which it has inside a list, a quotation or a docstring. */
const BLOCK = /^([ >*]*)```(ts|js|jsx)\n([\s\S]*?)^\1```$/gm;
const BIOME = path.join(projectRoot, "node_modules/@biomejs/biome/bin/biome");

/** Returns the formatted text of each file. Biome breaks neither comments nor strings, so a line may still be too long. */
export function withFormattedExamples(files: readonly string[], read: (file: string) => string): Map<string, string> {
  const directory = mkdtempSync(path.join(tmpdir(), "halo-format-"));
  const copyOf = (at: number, offset: number, language = "") => path.join(directory, `${at}-${offset}.${language}`);
  try {
    for (const [at, file] of files.entries()) {
      for (const { 1: margin = "", 2: language, 3: code = "", index } of read(file).matchAll(BLOCK))
        writeFileSync(
          copyOf(at, index, language),
          mapLines(code, (line) => line.slice(margin.length)),
        );
    }
    format(directory);
    const formatted = (file: string, at: number) =>
      read(file).replaceAll(BLOCK, (_, margin, language, __, index) => {
        const code = readFileSync(copyOf(at, index, language), "utf8");
        return mapLines(`\`\`\`${language}\n${code}\`\`\``, (line) => `${margin}${line}`.trimEnd());
      });
    return new Map(files.map((file, at) => [file, formatted(file, at)]));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function mapLines(text: string, change: (line: string) => string): string {
  return text.split("\n").map(change).join("\n");
}

function format(cwd: string): void {
  // A block is often the inside of a handler. Biome reports its `return` as an error, and formats the other statements.
  const options = ["--indent-style=space", `--line-width=${EXAMPLE_COLUMNS_MAX}`, "--format-with-errors=true"];
  const run = spawnSync(process.execPath, [BIOME, "format", "--write", "--colors=off", ...options], {
    cwd,
    encoding: "utf8",
  });
  if (run.status !== 0) throw new Error(`Biome cannot format the examples: ${run.stderr}`);
}
