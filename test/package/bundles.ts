// What each way of using Halo adds to the bundle of an application.

import { build } from "esbuild";
import { expect } from "vitest";
import type { UserProject } from "./project.ts";

/** For each part of the package, a text that occurs once in each copy of it. */
const MARKERS = {
  client: '"not sent in time"',
  admin: '"readSlots"',
  openApi: "securitySchemes",
  jwt: "JWTExpired = class",
  console: "<title>Halo console",
  proxy: "CachingProxy = class",
  kv: '"halo-cache.kv.original"',
};

const CLIENT = 'export { Halo } from "halo-cache";';
const CLASSES = `${CLIENT} export { HaloDirectory, HaloEntrypoint, HaloReplica, embedded, scheduled } from "halo-cache/worker";`;
const HTTP = ["client", "admin", "openApi", "jwt"] as const;

const withHandler = (options: string) => `${CLASSES}
  import { haloConsole } from "halo-cache/console";
  import { haloProxy } from "halo-cache/proxy";
  import { createHandler } from "halo-cache/worker";
  export default createHandler({ ${options} });`;

const PARTS_OF_ENTRY: readonly (readonly [string, readonly (keyof typeof MARKERS)[]])[] = [
  [CLIENT, ["client"]],
  [CLASSES, ["client"]],
  [`${CLASSES} export { HaloAdmin } from "halo-cache/worker";`, ["client", "admin"]],
  [`${CLASSES} export { HaloKV } from "halo-cache/kv/worker";`, ["client", "kv"]],
  [withHandler(""), HTTP],
  [withHandler("console: haloConsole"), [...HTTP, "console"]],
  [withHandler("proxy: haloProxy"), [...HTTP, "proxy"]],
  [`${CLASSES} export { default } from "halo-cache/worker";`, [...HTTP, "console", "proxy"]],
];

/** Uses esbuild, as Wrangler does. */
export async function bundlesOnlyUsedParts({ directory }: UserProject): Promise<void> {
  for (const [contents, parts] of PARTS_OF_ENTRY) {
    const { outputFiles, warnings } = await build({
      stdin: { contents, resolveDir: directory },
      bundle: true,
      write: false,
      format: "esm",
      external: ["cloudflare:*"],
      logOverride: { "ignored-bare-import": "warning" },
    });
    const code = outputFiles.map(({ text }) => text).join("");
    const copies = Object.entries(MARKERS).flatMap(([part, text]) => Array(code.split(text).length - 1).fill(part));
    expect.soft({ copies, warnings }, contents).toEqual({ copies: parts, warnings: [] });
  }
}
