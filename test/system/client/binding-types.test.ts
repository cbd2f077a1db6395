// A binding compiles without a cast, as `wrangler types` declares it, in strict projects.

import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, expect, test } from "vitest";
import { projectRoot } from "../../../tools/local/project.ts";

const run = promisify(execFile);
const modules = path.join(projectRoot, "node_modules");

const WRANGLER = {
  name: "guest",
  main: "src/index.ts",
  compatibility_date: "2026-11-01",
  services: [{ binding: "HALO", service: "halo", entrypoint: "HaloEntrypoint" }],
  kv_namespaces: [{ binding: "KV", id: "0" }],
};

const TSCONFIG = {
  compilerOptions: {
    target: "ES2024",
    lib: ["ES2024"],
    module: "ESNext",
    moduleResolution: "bundler",
    strict: true,
    noEmit: true,
    allowImportingTsExtensions: true,
    resolveJsonModule: true,
    skipLibCheck: true,
    types: [path.join(modules, "@cloudflare/workers-types")],
    paths: {
      "halo-cache": [path.join(projectRoot, "client/index.ts")],
      "halo-cache/kv": [path.join(projectRoot, "client/kv/index.ts")],
      "halo-cache/worker": [path.join(projectRoot, "worker/index.ts")],
    },
  },
  include: ["src", "env.d.ts"],
};

const WORKER = `
import { Halo } from "halo-cache";
import type { HaloEntrypoint } from "halo-cache/worker";

export { HaloDirectory, HaloEntrypoint, HaloReplica } from "halo-cache/worker";

export default {
  async fetch(request, env, ctx) {
    const typed: Service<typeof HaloEntrypoint> = ctx.exports.HaloEntrypoint;
    // @ts-expect-error this is no service
    new Halo({ binding: env.KV });
    for (const binding of [env.HALO, typed]) await new Halo({ binding }).get(request.url);
    return Response.json(await new Halo({ binding: ctx.exports.HaloEntrypoint }).get("k"));
  },
} satisfies ExportedHandler<Env>;
`;

/** Since 5.20270101.1, the types say that a bulk `getWithMetadata` has `null` for a missing key. */
const MIGRATION = `
import type { Halo } from "halo-cache";
import { haloKV } from "halo-cache/kv";

type Found<Value> = KVNamespaceGetWithMetadataResult<Value, unknown>;
interface KVWith<Missing> extends Omit<KVNamespace, "getWithMetadata"> {
  getWithMetadata(key: string, type?: "text"): Promise<Found<string>>;
  getWithMetadata(key: string, type: "stream"): Promise<Found<ReadableStream>>;
  getWithMetadata(keys: string[], type?: "text"): Promise<Map<string, Found<string> | Missing>>;
}
declare const halo: Halo, env: Env, older: KVWith<never>, newer: KVWith<null>, typed: KVNamespace<"a" | "b">;
const options = { read: "kv", waitUntil() {} } as const;

export const installed: KVNamespace = haloKV(halo, { ...options, kv: env.KV });
export const withOlder: KVWith<never> = haloKV(halo, { ...options, kv: older });
export const withNewer: KVWith<null> = haloKV(halo, { ...options, kv: newer });
export const withKeys: typeof typed = haloKV(halo, { ...options, kv: typed });
// @ts-expect-error this is no KV namespace
haloKV(halo, { ...options, kv: new Map() });
`;

let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-types-"));
  await mkdir(path.join(directory, "src"));
  await writeFile(path.join(directory, "wrangler.jsonc"), JSON.stringify(WRANGLER));
  await writeFile(path.join(directory, "tsconfig.json"), JSON.stringify(TSCONFIG));
  await writeFile(path.join(directory, "src/index.ts"), WORKER);
  await writeFile(path.join(directory, "src/migration.ts"), MIGRATION);
});
afterEach(async () => {
  await rm(directory, { recursive: true, force: true });
});

async function tool(file: string, ...args: string[]): Promise<string> {
  // The banner would look for a newer version on the network.
  const env = { ...process.env, WRANGLER_HIDE_BANNER: "true", WRANGLER_SEND_METRICS: "false" };
  const command = [path.join(modules, file), ...args];
  return await run(process.execPath, command, { cwd: directory, env }).then(
    () => "",
    ({ stdout, stderr }) => `${stdout}${stderr}`,
  );
}

test("ctx.exports.HaloEntrypoint and env.HALO are bindings of the client, and env.KV is one of a migration", async () => {
  expect(await tool("wrangler/bin/wrangler.js", "types", "env.d.ts", "--include-runtime=false")).toBe("");
  expect(await tool("typescript/bin/tsc", "-p", ".")).toBe("");
});
