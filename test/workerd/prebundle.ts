// A Vite plugin that bundles the product once for all tests in workerd. Each test file runs in a new runtime, which would
// otherwise fetch and evaluate some 400 modules one by one.
//
// The bundle has one namespace export for each module that a test imports. That import resolves to a stub that exports
// the members of the namespace. So tests and Worker share one instance of each module, as they do without the bundle.

import { globSync, mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { type BuildOptions, build } from "esbuild";
import type { Plugin } from "vitest/config";
import { buildConsole } from "../../console/build.ts";
import { projectRoot } from "../../tools/local/project.ts";

const TESTS = path.join(projectRoot, "test", path.sep);
const OUTPUT = path.join(projectRoot, "node_modules/.cache/halo-workerd-tests");

/** Lets workerd load the bundle itself. Vitest would transform it, and send the result to each runtime again. */
export const BUNDLE_RULE = { type: "ESModule" as const, include: ["**/halo-workerd-tests/bundle.mjs"] };

const COMMON = { absWorkingDir: projectRoot, format: "esm", outdir: OUTPUT, logLevel: "error" } satisfies BuildOptions;

export function prebundle(): Plugin {
  let stubs: Promise<ReadonlyMap<string, string>> | undefined;
  return {
    name: "halo:prebundle",
    enforce: "pre",
    async resolveId(source, importer) {
      if (!importer?.startsWith(TESTS) || !source.startsWith(".")) return undefined;
      stubs ??= writeBundle();
      return (await stubs).get(path.resolve(path.dirname(importer), source));
    },
  };
}

/** Returns the path of each module's stub, by the path of the module. */
async function writeBundle(): Promise<ReadonlyMap<string, string>> {
  // The Worker imports the console's files.
  const [modules] = await Promise.all([importedModules(), buildConsole()]);
  const contents = modules.map((file, at) => `export * as m${at} from ${JSON.stringify(file)};`).join("\n");
  await build({
    ...COMMON,
    stdin: { contents, resolveDir: projectRoot },
    entryNames: "bundle",
    outExtension: { ".js": ".mjs" },
    bundle: true,
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:*"],
    loader: { ".txt": "text" },
  });
  mkdirSync(path.join(OUTPUT, "stubs"), { recursive: true });
  const exported = await exportsOf(modules);
  const stubs = modules.map((file, at) => {
    const members = (exported.get(file) ?? []).map(
      (name, n) => `const e${n} = m${at}.${name}; export { e${n} as ${name} };`,
    );
    const stub = path.join(OUTPUT, "stubs", `${at}.mjs`);
    writeFileSync(stub, [`import { m${at} } from "../bundle.mjs";`, ...members].join("\n"));
    return [file, stub] as const;
  });
  return new Map(stubs);
}

/** Returns the product's modules that the tests and their support files import at run time. */
async function importedModules(): Promise<readonly string[]> {
  const modules = new Set<string>();
  await build({
    ...COMMON,
    entryPoints: ["test/workerd/worker.ts", ...globSync("test/workerd/**/*.test.ts", { cwd: projectRoot })],
    bundle: true,
    packages: "external",
    write: false,
    plugins: [
      {
        name: "collect",
        setup: ({ onResolve }) =>
          onResolve({ filter: /^\..*\.ts$/ }, ({ path: source, resolveDir }) => {
            const file = path.resolve(resolveDir, source);
            if (file.startsWith(TESTS)) return undefined;
            modules.add(file);
            return { external: true };
          }),
      },
    ],
  });
  return [...modules].sort();
}

/** Returns the names that each module exports. */
async function exportsOf(modules: readonly string[]): Promise<ReadonlyMap<string, readonly string[]>> {
  const options = { bundle: true, splitting: true, packages: "external", loader: { ".txt": "empty" } } as const;
  const { metafile } = await build({ ...COMMON, ...options, entryPoints: [...modules], metafile: true, write: false });
  const outputs = Object.values(metafile.outputs);
  return new Map(outputs.map(({ entryPoint = "", exports }) => [path.join(projectRoot, entryPoint), exports]));
}
