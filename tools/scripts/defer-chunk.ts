// Pure. Defers the evaluation of a chunk of the package. A dynamic import would do the same, but Wrangler's bundler then
// also wraps every module that the chunk imports, which makes each Worker start a tenth slower.

/** A chunk as esbuild prints it: its imports, its code, and the export of one name. */
const CHUNK = /^((?:import [^;]*;\s*?)*\n)\n(.*\n)export \{\n {2}([\w$]+)(?: as ([\w$]+))?\n\};\n/s;

/**
 * Returns a chunk that runs its top-level code at the first call of its only export, a function without parameters. No
 * code changes its line or column, so the source map stays valid. Throws if the chunk has other exports.
 */
export function deferChunk(text: string): string {
  const [matched, imports, code, local, exported = local] = CHUNK.exec(text) ?? [];
  if (matched === undefined)
    throw new Error("expected a chunk with one export: reach the admin routes only through loadRoutes()");
  return [
    `${imports}function evaluateChunk() {\n${code}return ${local}; }`,
    "let chunkExport; function callChunk() { return (chunkExport ??= evaluateChunk())(); }",
    `export { callChunk as ${exported} };`,
    text.slice(matched.length),
  ].join("\n");
}
