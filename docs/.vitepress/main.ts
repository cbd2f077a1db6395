// `npm run docs:build` and `npm run docs:dev`: generates the reference, stages the pages, and runs VitePress on them.

import { rmSync, watchFile } from "node:fs";
import { build, createServer } from "vitepress";
import { deadLinks } from "./site/dead-links.ts";
import { httpReference } from "./site/http-reference.ts";
import { packageReference } from "./site/package-reference.ts";
import { BASE, DIST, DOCS, STAGED } from "./site/places.ts";
import { stage } from "./site/stage.ts";
import { wrongResults } from "./site/wrong-results.ts";

const http = httpReference();
const { pages, sections } = await packageReference();
const reference = { pages: [...pages, ...http], entryPoints: sections, http: http.map(({ file }) => file) };
rmSync(STAGED, { recursive: true, force: true });
const sources = stage(reference);

if (process.argv[2] === "dev") {
  // A change to the navigation or to a docstring needs a restart.
  for (const file of sources) watchFile(file, { interval: 500 }, stageAgain);
  const server = await createServer(DOCS);
  await server.listen();
  server.printUrls();
} else {
  await build(DOCS);
  const dead = deadLinks(DIST, BASE);
  if (dead.length > 0) throw new Error(`The site has dead links:\n${dead.join("\n")}`);
  const wrong = await wrongResults(DIST, BASE);
  if (wrong.length > 0)
    throw new Error(`The search fails its checks in docs/.vitepress/search.ts:\n${wrong.join("\n")}`);
  console.log("The site is in docs/.vitepress/dist.");
}

/** Stages the pages after an edit. It only prints errors, so that a half-written link does not end the server. */
function stageAgain(): void {
  try {
    stage(reference);
  } catch (error) {
    console.error(String(error));
  }
}
