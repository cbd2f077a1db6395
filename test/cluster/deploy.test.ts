// The steps of docs/use/install.md and docs/operate/deploy.md that need no account: `halo-cache init` in projects of users, and
// what Wrangler makes of its result. The projects get the package's source instead of its build.

import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { buildConsole } from "../../console/build.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { Command } from "./support/command.ts";

const TEST_TIMEOUT_MS = 120_000;
const JSONC = `{
  // An existing Worker.
  "name": "app",
  "main": "src/index.ts",
  "compatibility_date": "2026-11-01"
}
`;

let directory: string;
let command: Command | undefined;

beforeAll(async () => {
  await buildConsole();
});

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  const [client, worker] = ["client", "worker"].map((name) => path.join(projectRoot, name, "index.ts"));
  await write(
    "node_modules/halo-cache/package.json",
    JSON.stringify({ type: "module", exports: { ".": "./dist/index.js", "./worker": "./dist/worker.js" } }),
  );
  await write("node_modules/halo-cache/dist/index.js", `export * from ${JSON.stringify(client)};`);
  const worker2 = JSON.stringify(worker);
  await write(
    "node_modules/halo-cache/dist/worker.js",
    `export * from ${worker2};\nexport { default } from ${worker2};`,
  );
  const start = await readFile(path.join(projectRoot, "docs/use/install.md"), "utf8");
  await write("src/index.ts", /```ts\n(.*?)```/s.exec(start)?.[1] ?? "");
});

afterEach(async () => {
  await command?.dispose();
  await rm(directory, { recursive: true, force: true });
});

async function write(name: string, text: string): Promise<void> {
  await mkdir(path.dirname(path.join(directory, name)), { recursive: true });
  await writeFile(path.join(directory, name), text);
}

async function run(program: string, ...args: string[]): Promise<string> {
  await command?.dispose();
  const environment = {
    CI: "1",
    WRANGLER_SEND_METRICS: "false",
    WRANGLER_LOG_PATH: path.join(directory, "logs"),
    XDG_CONFIG_HOME: path.join(directory, "config"),
  };
  command = new Command(process.execPath, [path.join(projectRoot, program), ...args], environment, directory);
  expect(await command.untilEnd(), command.output).toBe(0);
  return command.output;
}

const init = (...args: string[]) => run("cli/halo.js", "init", ...args);
const wrangler = (...args: string[]) => run("node_modules/wrangler/bin/wrangler.js", ...args);

async function deploy(...args: string[]): Promise<string> {
  const output = await wrangler("deploy", "--dry-run", ...args);
  expect(output).not.toMatch(/WARNING|ERROR/);
  return output;
}

test(
  "an existing Worker deploys with Halo, also to another environment, and its types name the classes",
  async () => {
    await write("wrangler.jsonc", JSONC.replace('"main"', '"env": { "staging": {} },\n  "main"'));
    await init();
    expect(await deploy("--env=")).toContain('env.HALO_REPLICAS ("1")');
    await init("--env", "staging", "--plan", "paid");
    expect(await deploy("--env", "staging")).toContain('env.HALO_REPLICAS ("3")');
    await wrangler("types", "--include-runtime", "false");
    const types = await readFile(path.join(directory, "worker-configuration.d.ts"), "utf8");
    expect(types).toContain('durableNamespaces: "HaloReplica" | "HaloDirectory"');
  },
  TEST_TIMEOUT_MS,
);

test(
  "Halo deploys beside a Worker whose entry a framework writes",
  async () => {
    await write("wrangler.jsonc", JSONC.replace("src/index.ts", ".open-next/worker.js"));
    await write(".open-next/worker.js", "export default { fetch: () => new Response() };");
    await init("--beside");
    expect(await deploy("-c", "halo/wrangler.jsonc")).toContain('env.HALO_REPLICAS ("1")');
    expect(await deploy()).toContain("env.HALO (app-halo#HaloEntrypoint)");
  },
  TEST_TIMEOUT_MS,
);

test(
  "the template deploys as it is, and after init with its secrets",
  async () => {
    await cp(path.join(projectRoot, "examples/template"), directory, { recursive: true });
    await deploy();
    expect(await init("--name", "my-cache")).toContain("--secrets-file .halo/secrets.json");
    expect(await deploy("--secrets-file", ".halo/secrets.json")).toContain("env.HALO_REPLICAS");
  },
  TEST_TIMEOUT_MS,
);
