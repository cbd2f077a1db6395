// Runs a recipe on workerd. Wrangler reads the recipe's own configuration, so its Halo settings and its database apply.

import { existsSync } from "node:fs";
import { cp, readFile } from "node:fs/promises";
import path from "node:path";
import { parseEnv } from "node:util";
import { build } from "esbuild";
import { createTestHarness } from "wrangler";
import { buildConsole } from "../../console/build.ts";
import { WORKER_BUILD } from "../../tools/local/build.ts";
import { newToken } from "../../tools/local/token.ts";

export interface RecipeServer {
  /** The variables for the recipe's `main.ts`. */
  readonly environment: { readonly EXAMPLE_URL: string; readonly HALO_URL: string; readonly HALO_TOKEN: string };
  /** What the Worker has logged. */
  logs(): string;
  stop(): Promise<void>;
}

const ENTRY = `
  import recipe from "./src/index.ts";
  import { withControls } from "../support/controls.ts";
  export * from "./src/index.ts";
  export default withControls(recipe);`;

/**
 * Starts the recipe in `folder`. `root` is a temporary folder for Wrangler's files. `upstream` is the local URL that
 * replaces the recipe's UPSTREAM_URL.
 */
export async function startRecipe(folder: string, root: string, upstream: string): Promise<RecipeServer> {
  await cp(folder, root, {
    recursive: true,
    filter: (file) => !/^\.(?:wrangler|dev\.vars)$/.test(path.basename(file)),
  });
  await buildConsole();
  const outfile = path.join(root, "built/index.js");
  await build({ ...WORKER_BUILD, stdin: { contents: ENTRY, resolveDir: folder }, outfile });

  const secretsFile = path.join(root, ".dev.vars.example");
  const own = existsSync(secretsFile) ? parseEnv(await readFile(secretsFile, "utf8")) : {};
  const secrets = { ...own, HALO_TOKEN: newToken() };
  // Keeps Wrangler from downloading a location for `request.cf`.
  process.env.CLOUDFLARE_CF_FETCH_ENABLED = "false";
  const server = createTestHarness({
    root,
    workers: [{ configPath: "wrangler.jsonc", prebuiltWorkerDir: "built", vars: { UPSTREAM_URL: upstream }, secrets }],
  });
  try {
    const { origin } = (await server.listen()).url;
    if (existsSync(path.join(root, "migrations"))) await server.getWorker().applyD1Migrations("DB");
    return {
      environment: { EXAMPLE_URL: origin, HALO_URL: `${origin}/__halo`, HALO_TOKEN: secrets.HALO_TOKEN },
      logs: () =>
        server
          .getLogs()
          .map(({ message }) => `${message}\n`)
          .join(""),
      stop: () => server.close(),
    };
  } catch (error) {
    await server.close();
    throw error;
  }
}
