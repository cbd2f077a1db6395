// The modules that a cold start evaluates: everything that the Worker's entry imports, directly or indirectly. Modules
// imported on first use are not among them, but the start parses them too.

import { build, type StdinOptions } from "esbuild";
import { expect, test } from "vitest";
import { projectRoot } from "../../../tools/local/project.ts";

test("a Worker that only exports the classes evaluates no package, no object and nothing of the HTTP application", async () => {
  const { evaluated } = await modulesOf("worker/index.ts");
  expect(evaluated).toContain("durable/object/lazy-classes.ts");
  expect(
    evaluated.filter((file) =>
      /node_modules|^worker\/(?:routes|api|middleware|edge|app)|^settings\/|^durable\/(?!object\/lazy-)/.test(file),
    ),
  ).toEqual([]);
});

test("the bundle of such a Worker has the routes for clients, but neither those for operators nor the console", async () => {
  const classes = `export { HaloReplica, HaloDirectory, HaloEntrypoint } from "./worker/index.ts";`;
  const { bundled } = await modulesOf({ contents: classes, resolveDir: projectRoot });
  expect(bundled).toContain("worker/v1/batch.ts");
  expect(
    bundled.filter((file) =>
      /^worker\/(?:operator|console|proxy\/proxy|transfer|routes\/admin\/admin-routes)/.test(file),
    ),
  ).toEqual([]);
});

test.for(["worker/edge.ts", "client/index.ts"])("%s evaluates no code for whole responses", async (entry) => {
  expect((await modulesOf(entry)).evaluated.filter((file) => file.startsWith("client/responses/"))).toEqual([]);
});

test("the first request evaluates the route of a single key, but no schemas and no other routes", async () => {
  const { evaluated } = await modulesOf("worker/edge.ts");
  expect(evaluated).toContain("worker/v1/kv/kv.ts");
  expect(
    evaluated.filter((file) =>
      /^worker\/api\/(?:.*schema|operations)|^worker\/(?:other-routes|routes\/route-table|transfer\/format)/.test(file),
    ),
  ).toEqual([]);
});

/**
 * Bundles an entry as Wrangler does. `evaluated`: the modules that a start evaluates, with the entry itself. `bundled`:
 * all modules of which the bundle contains code. Type-only imports do not count.
 */
async function modulesOf(entry: string | StdinOptions): Promise<{ evaluated: string[]; bundled: string[] }> {
  const { metafile } = await build({
    ...(typeof entry === "string" ? { entryPoints: [entry] } : { stdin: entry }),
    absWorkingDir: projectRoot,
    bundle: true,
    write: false,
    metafile: true,
    format: "esm",
    external: ["cloudflare:*", "node:*", "http", "url", "*.txt"],
    logLevel: "silent",
  });
  const found = new Set<string>();
  const visit = (file: string): void => {
    if (found.has(file)) return;
    found.add(file);
    for (const { path, kind, external } of metafile.inputs[file]?.imports ?? []) {
      if (kind === "import-statement" && external !== true) visit(path);
    }
  };
  visit(typeof entry === "string" ? entry : "<stdin>");
  const [output] = Object.values(metafile.outputs);
  const bundled = Object.entries(output?.inputs ?? {}).filter(([, { bytesInOutput }]) => bytesInOutput > 0);
  return { evaluated: [...found], bundled: bundled.map(([file]) => file) };
}
