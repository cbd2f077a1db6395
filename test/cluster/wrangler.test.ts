// What a user of Wrangler alone does: `wrangler deploy` bundles the Worker (dry run, nothing leaves this machine) and
// `wrangler dev` serves it.

import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { freePort } from "../../tools/local/ports.ts";
import { newToken } from "../../tools/local/token.ts";
import { TOKEN_VARIABLE } from "../../tools/local/worker-config.ts";
import { type Environment, homeIn } from "../support/home.ts";
import { clientOf } from "./support/cluster.ts";
import { Command } from "./support/command.ts";

let directory: string;
let command: Command | undefined;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
});

afterEach(async () => {
  await command?.dispose();
  await rm(directory, { recursive: true, force: true });
});

function wrangler(...args: string[]): Command {
  return new Command("npx", ["wrangler", ...args], quietly());
}

function quietly(): Environment {
  return {
    CI: "1",
    WRANGLER_SEND_METRICS: "false",
    ...homeIn(directory),
  };
}

test("wrangler deploy --dry-run bundles the Worker without a warning", async () => {
  const outDir = path.join(directory, "bundle");
  command = wrangler("deploy", "--dry-run", "--outdir", outDir);
  expect(await command.untilEnd(), command.output).toBe(0);
  expect(command.output).not.toMatch(/\[(WARNING|ERROR)\]/);
  // Beside the code, and not in it.
  expect((await readdir(outDir)).filter((name) => name.endsWith("-console.txt"))).toHaveLength(1);
});

test("wrangler dev serves the API and the console", async () => {
  const token = newToken();
  const port = await freePort();
  const persistTo = path.join(directory, "state");
  command = wrangler(
    "dev",
    ...["--port", String(port), "--inspector-port", String(await freePort())],
    ...["--persist-to", persistTo, "--var", `${TOKEN_VARIABLE}:${token}`],
  );
  await command.untilOutput(/Ready on/);
  const halo = clientOf({ url: `http://127.0.0.1:${port}`, token });
  await halo.set("greeting", "Hello, Halo");
  expect(await halo.get("greeting")).toBe("Hello, Halo");
  const page = await fetch(`http://127.0.0.1:${port}/console`);
  expect([page.status, await page.text()]).toEqual([200, expect.stringContaining("console/app.js?v=")]);
});
