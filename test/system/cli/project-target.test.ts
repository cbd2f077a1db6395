// Which cluster a command uses in a project's folder, with an imitation of Wrangler's proxy. test/package/ runs the real one.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { getDefaultDevRegistryPath } from "miniflare";
import { beforeEach, describe, expect, test, vi } from "vitest";
import { unstable_readConfig } from "wrangler";
import { EXIT } from "../../../cli/exit.ts";
import { findProject } from "../../../cli/wrangler/halo-project.ts";
import { projectRoot } from "../../../tools/local/project.ts";
import { halo } from "../../support/cli.ts";
import { homeIn } from "../../support/home.ts";
import { createProject } from "./init-project.ts";

const proxy = { opened: [] as Record<string, unknown>[], open: 0, service: {} as object };

async function getPlatformProxy({ configPath }: { configPath: string }) {
  const [binding] = JSON.parse(readFileSync(configPath, "utf8")).services;
  proxy.opened.push(binding);
  proxy.open += 1;
  const dispose = async () => {
    proxy.open -= 1;
  };
  return { env: { [binding.binding]: proxy.service }, dispose };
}

/** Commands load the project's own Wrangler, so this one keeps them away from the account of the developer. */
const WRANGLER = { "node_modules/wrangler/index.js": "module.exports = { ...globalThis.imitatedWrangler };" };

const OBJECT = { type: "durable-object", storage: "sqlite" };
const INSIDE = { exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT }, env: { staging: {} } };
const KV = { binding: "SESSIONS", service: "app-halo", entrypoint: "HaloKV", props: { namespace: "kv.sessions" } };

beforeEach(() => {
  vi.stubGlobal("imitatedWrangler", { unstable_readConfig, getPlatformProxy });
  proxy.opened = [];
  proxy.service = { fetch: async () => Response.json({ count: 7 }) };
  return () => {
    vi.unstubAllGlobals();
    vi.unstubAllEnvs();
    expect(proxy.open).toBe(0);
  };
});

async function run(config: object, args: readonly string[], environment = {}) {
  const { file, directory } = await createProject(config, WRANGLER);
  const variables = { XDG_CONFIG_HOME: directory, ...environment };
  return await halo([...args, "--config", file], undefined, variables);
}

describe("in a project, a command", () => {
  const HALO_URL = "http://127.0.0.1:1";

  test.each([
    ["its deployment", INSIDE, [], {}, { service: "app", remote: true }],
    ["the Worker of the environment", INSIDE, ["--env", "staging"], {}, { service: "app-staging", remote: true }],
    ["`wrangler dev` before HALO_URL", INSIDE, ["--local"], { HALO_URL }, { service: "app", remote: false }],
    ["the Worker beside it", { services: [KV] }, [], {}, { service: "app-halo", remote: true }],
  ])("uses %s", async (_, config, args, environment, binding) => {
    const { status, stdout, stderr } = await run(config, ["count", ...args], environment);
    expect([status, stdout, stderr]).toEqual([EXIT.ok, "7\n", expect.stringContaining(` ${binding.service}\n`)]);
    const name = expect.stringMatching(/^HALO_[\da-f]{32}$/);
    expect(proxy.opened).toEqual([{ ...binding, binding: name, entrypoint: "HaloAdmin" }]);
  });

  test.each([
    ["--env with HALO_URL", INSIDE, ["--env", "staging"], { HALO_URL, HALO_TOKEN: "t" }, "do not apply"],
    ["--local with --url", INSIDE, ["--local", "--url", "http://127.0.0.1:1"], {}, "cannot be used with"],
    ["a mistyped environment", INSIDE, ["--env", "stage"], {}, "expected staging"],
    ["a Worker without Halo", {}, ["--remote"], {}, "does not use Halo"],
    ["two clusters", { services: [KV, { ...KV, binding: "B", service: "b" }] }, [], {}, "app-halo and b"],
  ])("refuses %s", async (_, config, args, environment, message) => {
    const { status, stderr } = await run(config, ["count", ...args], environment);
    expect([status, stderr, proxy.opened]).toEqual([EXIT.usage, expect.stringContaining(message), []]);
  });

  test("with --local, leads Wrangler to the dev registry of Vite if the Worker runs there", async () => {
    const home = { ...homeIn((await createProject({})).directory), WRANGLER_REGISTRY_PATH: undefined };
    for (const [name, value] of Object.entries(home)) vi.stubEnv(name, value);
    const registry = getDefaultDevRegistryPath();
    mkdirSync(registry, { recursive: true });
    writeFileSync(path.join(registry, "app"), "{}");
    await run(INSIDE, ["count", "--local"]);
    expect(process.env.WRANGLER_REGISTRY_PATH).toBe(registry);
  });

  test("prints the line to add if the Worker lacks the entrypoint", async () => {
    proxy.service = { fetch: async () => new Response("no such entrypoint\n  at stack", { status: 500 }) };
    expect(await run(INSIDE, ["count", "--json"])).toMatchObject({
      status: EXIT.unreachable,
      stderr: expect.stringMatching(/^halo-cache: .*export \{ HaloAdmin \}.*: no such entrypoint\n$/),
    });
  });
});

test("a clone of Halo uses its deployment only on request", async () => {
  const file = path.join(projectRoot, "wrangler.toml");
  expect([await findProject(file, false), (await findProject(file, true))?.file]).toEqual([undefined, file]);
});

describe("the commands for KV's keys", () => {
  const kv = (...args: string[]) => run({ services: [KV] }, ["kv", ...args]);

  test.each([[["SESSIONS", "a", "1"]], [["a", "1", "--binding", "SESSIONS"]]])("put %j", async (args) => {
    const put = vi.fn();
    proxy.service = { put };
    await kv("put", ...args, "--ttl", "60", "--metadata", '{"user":7}', "--remote");
    expect(put.mock.calls).toEqual([["a", "1", { expirationTtl: 60, metadata: { user: 7 } }]]);
    expect(proxy.opened).toEqual([{ ...KV, binding: expect.any(String), remote: true }]);
  });

  test("list prints one array, and goes on after an empty page", async () => {
    const pages = [[{ name: "a", metadata: { n: 1 } }], [], [{ name: "b" }]];
    proxy.service = {
      list: ({ cursor = "0" }) => ({ keys: pages[+cursor], list_complete: cursor === "2", cursor: `${+cursor + 1}` }),
    };
    expect((await kv("list", "SESSIONS")).stdout).toBe(`${JSON.stringify(pages.flat(), undefined, 2)}\n`);
  });

  test("the exit code tells a missing key, a refusal and an unknown outcome apart", async () => {
    proxy.service = {
      getWithMetadata: async () => ({ value: null, metadata: null }),
      put: () => Promise.reject(new Error("KV PUT failed: 414 key too long")),
      delete: () => Promise.reject(new Error("Network connection lost.")),
    };
    expect((await kv("get", "SESSIONS", "a")).status).toBe(EXIT.notFound);
    expect((await kv("put", "SESSIONS", "a", "1", "--remote")).status).toBe(EXIT.usage);
    expect((await kv("delete", "SESSIONS", "a", "--remote")).status).toBe(EXIT.unknownOutcome);
  });

  test.each([
    [["get", "a"], "`kv get <binding> <key>` or `kv get <key> --binding <binding>`"],
    [["delete", "a", "b", "--binding", "SESSIONS"], "kv delete <binding> <key>"],
    [["put", "SESSIONS", "a"], "either a value or --path"],
    [["put", "SESSIONS", "a", "1", "--metadata", "{"], "expected JSON"],
    [["list", "SESSIONS", "--url", "http://127.0.0.1:1"], "the binding selects the cluster"],
  ])("refuse %j before they connect", async (args, message) => {
    const { status, stderr } = await kv(...args);
    expect([status, stderr, proxy.opened]).toEqual([EXIT.usage, expect.stringContaining(message), []]);
  });
});
