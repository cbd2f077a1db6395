// What the bundle of a Worker contains, and when it is evaluated. The platform gives a start one second of CPU time, and
// a request 10 ms on the free plan, so the Worker's modules are evaluated at the start.

import { build } from "esbuild";
import { expect, test } from "vitest";
import { projectRoot } from "../../../tools/local/project.ts";

const HTTP_ONLY = [
  "worker/admin/routes/openapi.ts",
  "worker/admin/console/serve-console.ts",
  "worker/admin/routes/topology.ts",
  "worker/admin/backup/importer.ts",
  "worker/proxy/proxy.ts",
];

test("a Worker that only exports the classes has the routes for clients, and no other part of the HTTP interface", async () => {
  const { bundled } = await bundle("HaloReplica, HaloDirectory, HaloEntrypoint");
  expect(bundled).toContain("worker/v1/batch.ts");
  expect(bundled.filter((file) => HTTP_ONLY.includes(file))).toEqual([]);
});

test("a Worker with the handler has all of it, and the edge imports no module during a request", async () => {
  const { bundled, importing } = await bundle("default");
  expect(bundled).toEqual(expect.arrayContaining(HTTP_ONLY));
  expect(importing.filter((file) => file.startsWith("worker/"))).toEqual([]);
});

test("the Worker contains no tool, so nothing of the model of the platform", async () => {
  const { bundled } = await bundle("default, HaloReplica, HaloDirectory, HaloEntrypoint");
  expect(bundled).toContain("durable/object/replica-supervisor.ts");
  expect(bundled.filter((file) => /^(tools|verification)\//.test(file))).toEqual([]);
});

/**
 * Bundles these exports of the Worker as Wrangler does. `bundled`: the modules of which the bundle contains code.
 * `importing`: the modules that call `import()`.
 */
async function bundle(names: string): Promise<{ bundled: string[]; importing: string[] }> {
  const { metafile } = await build({
    stdin: { contents: `export { ${names} } from "./worker/index.ts";`, resolveDir: projectRoot },
    absWorkingDir: projectRoot,
    bundle: true,
    write: false,
    metafile: true,
    format: "esm",
    external: ["cloudflare:*", "node:*", "*.txt"],
    logLevel: "silent",
  });
  const [output] = Object.values(metafile.outputs);
  const bundled = Object.entries(output?.inputs ?? {}).flatMap(([file, { bytesInOutput }]) =>
    bytesInOutput > 0 ? [file] : [],
  );
  const importing = bundled.filter((file) =>
    metafile.inputs[file]?.imports.some(({ kind }) => kind === "dynamic-import"),
  );
  return { bundled, importing };
}
