// Builds what `npm pack` publishes, in `dist/`: a bundle for each entry point of package.json, the declarations, and the
// licences of the bundled packages. `npm pack` and `npm publish` run it first. Only the command line imports other
// packages: CONTRIBUTING.md, "Add or update a dependency", says why.

import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { type BuildOptions, build, type Metafile } from "esbuild";
import { buildConsole } from "../../console/build.ts";
import { projectRoot } from "../local/project.ts";
import { deferChunk } from "./defer-chunk.ts";
import { LIBRARY, VITEST, WORKER } from "./entry-points.ts";

const dist = path.join(projectRoot, "dist");

const COMMAND = { cli: "cli/main.ts" };

/**
 * Nothing is minified, so that stack frames have real names. The users' own build minifies, and follows the source maps
 * of the code that runs in their Worker.
 */
const COMMON = {
  absWorkingDir: projectRoot,
  bundle: true,
  metafile: true,
  splitting: true,
  format: "esm",
  target: "es2022",
  outdir: dist,
  chunkNames: "chunks/[name]-[hash]",
  loader: { ".txt": "text" },
  define: { "process.env.NODE_ENV": '"production"' },
  legalComments: "none",
  logLevel: "warning",
} as const satisfies BuildOptions;

const { dependencies } = JSON.parse(readFileSync(path.join(projectRoot, "package.json"), "utf8"));

rmSync(dist, { recursive: true, force: true });
const consoleSources = await buildConsole();
const builds = await Promise.all([
  // The bundles of the library share chunks, so that each error of the client is the same class in all of them.
  build({
    ...COMMON,
    entryPoints: LIBRARY,
    sourcemap: true,
    platform: "neutral",
    mainFields: ["module", "main"],
  }),
  build({
    ...COMMON,
    // The parts are entry points too, so that each gets its own chunk. Users' bundlers drop unused code by file, and
    // would otherwise keep the routes and schemas of the HTTP handler.
    entryPoints: {
      ...WORKER,
      "worker/core": "worker/core.ts",
      "worker/handler": "worker/handler.ts",
      "worker/admin": "worker/admin-entrypoint.ts",
    },
    // cli/vitest.ts loads all modules of this folder.
    chunkNames: "worker/[name]-[hash]",
    platform: "browser",
    conditions: ["workerd", "worker", "browser"],
    external: ["cloudflare:*", "node:*"],
    sourcemap: true,
  }),
  build({ ...COMMON, entryPoints: COMMAND, platform: "node", external: Object.keys(dependencies) }),
  build({ ...COMMON, entryPoints: VITEST, platform: "node", external: ["wrangler"] }),
]);
deferAdministration(builds[1].metafile);
withoutBareImports(builds[1].metafile);
for (const { metafile } of builds) assertOwnSources(metafile);
writeLicences([...consoleSources, ...builds.flatMap(({ metafile }) => Object.keys(metafile.inputs))]);
writeDeclarations({ ...LIBRARY, ...WORKER, ...VITEST });

/**
 * Removes the imports that import no name. esbuild writes them for their side effects. These modules have none, as
 * package.json says, so Wrangler would warn of each. Their lines stay, because the source maps count them.
 */
function withoutBareImports({ outputs }: Metafile): void {
  for (const output of Object.keys(outputs).filter((name) => name.endsWith(".js"))) {
    const file = path.join(projectRoot, output);
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(/^import "\.[^"]+";$/gm, ""));
  }
}

/** Keeps the chunk with the admin routes out of the start-up of a Worker that does not serve HTTP. */
function deferAdministration({ outputs }: Metafile): void {
  const [output] =
    Object.entries(outputs).find(([, { inputs }]) => "worker/admin/routes/all-routes.ts" in inputs) ?? [];
  if (output === undefined) throw new Error("no chunk contains worker/admin/routes/all-routes.ts");
  const file = path.join(projectRoot, output);
  writeFileSync(file, deferChunk(readFileSync(file, "utf8")));
}

/** A source outside the project, such as a linked package, would put a path of this machine into the package. */
function assertOwnSources({ inputs }: Metafile): void {
  const outside = Object.keys(inputs).find((file) => file.startsWith("..") || path.isAbsolute(file));
  if (outside !== undefined) throw new Error(`${outside} is outside the project: run \`npm ci\` first`);
}

/** Writes the licences of the bundled packages to one file, because most of them ask for a copy of their text. */
function writeLicences(sources: readonly string[]): void {
  const packages = new Set(sources.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []));
  const texts = [...packages].sort().map((directory) => {
    const { name, version, license } = JSON.parse(
      readFileSync(path.join(projectRoot, directory, "package.json"), "utf8"),
    );
    const file = readdirSync(path.join(projectRoot, directory)).find((name) => /^licen[cs]e/i.test(name));
    const text = file === undefined ? "" : readFileSync(path.join(projectRoot, directory, file), "utf8").trim();
    return `${name} ${version} (${license})\n\n${text}\n`;
  });
  writeFileSync(path.join(dist, "LICENSES.txt"), texts.join(`\n${"-".repeat(80)}\n\n`));
}

/**
 * Writes the declarations that the entry points need to `dist/types/`, and one beside each bundle: `wrangler types`
 * refers to the bundle itself.
 */
function writeDeclarations(entryPoints: Readonly<Record<string, string>>): void {
  const all = mkdtempSync(path.join(tmpdir(), "halo-types-"));
  const compiler = path.join(projectRoot, "node_modules/typescript/bin/tsc");
  // Two runs, because the types of workerd and of Node do not fit into one program.
  for (const project of ["tsconfig.package.json", "cli/tsconfig.package.json"])
    execFileSync(process.execPath, [compiler, "-p", project, "--outDir", all], { cwd: projectRoot, stdio: "inherit" });
  const files = new Set(Object.values(entryPoints).map((source) => source.replace(/\.ts$/, ".d.ts")));
  // This loop also reaches the files that it adds to the set.
  for (const file of files) {
    const target = path.join(dist, "types", file);
    cpSync(path.join(all, file), target);
    const text = readFileSync(target, "utf8");
    for (const [, at = ""] of text.matchAll(/"(\.[^"]+)\.ts"/g)) files.add(path.join(path.dirname(file), `${at}.d.ts`));
    // Users' compilers look for `x.d.ts` where a declaration imports `x.js`.
    writeFileSync(target, text.replaceAll(/"(\.[^"]+)\.ts"/g, '"$1.js"'));
  }
  rmSync(all, { recursive: true });
  for (const [name, source] of Object.entries(entryPoints)) {
    const types = `./types/${source.replace(/\.ts$/, ".js")}`;
    // `export *` leaves out the default export.
    const declarations = readFileSync(path.join(dist, "types", source.replace(/\.ts$/, ".d.ts")), "utf8");
    const more = /^export (?:default|\{ default \})/m.test(declarations) ? `export { default } from "${types}";\n` : "";
    writeFileSync(path.join(dist, `${name}.d.ts`), `export * from "${types}";\n${more}`);
  }
}
