// Checks the search of the finished site: loads the index that the browser loads, and searches it with the same options.

import { globSync } from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import MiniSearch from "minisearch";
import { FIRST_RESULTS, pageOf, searchOf } from "../search.ts";

/**
 * Returns a line for each query of FIRST_RESULTS whose first result is not the expected page. The site is in `folder`,
 * and is served under the path `base`.
 */
export async function wrongResults(folder: string, base: string): Promise<readonly string[]> {
  const [file] = globSync("assets/chunks/@localSearchIndex*.js", { cwd: folder });
  if (file === undefined) return ["The site has no search index."];
  const { default: json } = await import(pathToFileURL(path.join(folder, file)).href);
  const { options, searchOptions } = searchOf(base);
  const index = MiniSearch.loadJSON(json, { ...options, searchOptions });
  return Object.entries(FIRST_RESULTS).flatMap(([query, expected]) => {
    const [first] = index.search(query);
    const found = first === undefined ? "nothing" : pageOf(first.id, base);
    return found === expected ? [] : [`"${query}" finds ${found} first, instead of ${expected}`];
  });
}
