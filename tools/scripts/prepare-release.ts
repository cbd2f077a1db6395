// Prepares a checkout for `npm pack` in .github/workflows/release.yml: checks that it agrees with the tag, and writes the
// address of the repository into package.json, README.md and the sources that cite a page of the documentation. It needs no
// installed package.
//
// `npm run release:check -- TAG` only checks, so that a maintainer can run it before pushing the tag.

import { globSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { parseArgs } from "node:util";
import {
  CHECKED_FILES,
  checkedTag,
  PACKAGED_SOURCES,
  releaseOf,
  releaseProblems,
  withAbsoluteLinks,
  withAddresses,
  withPageAddresses,
} from "./release.ts";

const read = (file: string) => readFileSync(file, "utf8");
const exclude = (name: string) => /^(?:node_modules|dist)$/.test(path.basename(name));

function check(tag: string): void {
  const files = globSync(CHECKED_FILES, { exclude }).sort();
  const problems = releaseProblems(tag, new Map(files.map((file) => [file, read(file)])));
  if (problems.length > 0) throw new Error([`${tag} cannot be released:`, ...problems].join("\n"));
  console.log(`The files agree with ${tag}.`);
}

try {
  const { values } = parseArgs({ options: { check: { type: "string" } } });
  if (values.check === undefined) {
    const release = releaseOf(process.env);
    check(release.tag);
    writeFileSync("package.json", withAddresses(read("package.json"), release));
    writeFileSync("README.md", withAbsoluteLinks(read("README.md"), release));
    for (const file of globSync(PACKAGED_SOURCES, { exclude }))
      writeFileSync(file, withPageAddresses(read(file), release));
  } else {
    check(checkedTag(values.check));
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
