// An adapter is bundled beside the client that the application already has, so it must not bring a second one.

import path from "node:path";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { projectRoot } from "../../../tools/local/project.ts";

/** Minified, with the mapping of keys and the error classes. The client has about five times as many. */
const BYTES_MAX = 12_000;

test.each(["keyv", "unstorage", "bentocache", "cachified"])(
  "%s brings no second client into a bundle",
  async (name) => {
    const entryPoints = [path.join(projectRoot, `client/adapters/${name}.ts`)];
    const { outputFiles } = await build({ entryPoints, bundle: true, minify: true, format: "esm", write: false });
    expect(outputFiles[0]?.contents.length).toBeLessThan(BYTES_MAX);
  },
);
