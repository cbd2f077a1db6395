// The code blocks of the pages on installing Halo, for the tests that follow them with the packed package.

import { readFileSync } from "node:fs";
import path from "node:path";
import { projectRoot } from "../../tools/local/project.ts";

/** The languages of the blocks that the tests run or compare, by the name of the page in docs/use/. */
export const TESTED = {
  // test/frameworks/ runs the last seven, from git and with Vite and `cf`.
  install: ["sh", "ts", "sh", "text", "sh", "sh", "sh", "ts", "sh", "ts", "sh"],
  // test/frameworks/ runs the third, with Vite.
  beside: ["sh", "ts", "ts", "ts", "toml"],
  // test/system/cli/assets.test.ts has the last block.
  "http-access": ["sh", "ts", "sh", "sh", "text", "sh", "text", "ts", "sh", "text", "jsonc"],
};

function read(page: string) {
  const text = readFileSync(path.join(projectRoot, `docs/use/${page}.md`), "utf8");
  return Array.from(text.matchAll(/^```(\w*)\n(.*?)^```/gms), ([, language = "", code = ""]) => ({ language, code }));
}

export const LANGUAGES = Object.fromEntries(
  Object.keys(TESTED).map((page) => [page, read(page).map(({ language }) => language)]),
);

/** Returns the code of each block of the page. */
export function blocksOf(page: keyof typeof TESTED): readonly string[] {
  return read(page).map(({ code }) => code);
}
