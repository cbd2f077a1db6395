// What `init` prints is true for the project at hand, and the commands that it recommends work there.

import { describe, expect, test } from "vitest";
import { halo } from "../../support/cli.ts";
import { createProject, refusalOf } from "./init-project.ts";

const withKV = (binding: string, config: object = {}) => ({ kv_namespaces: [{ binding, id: "1" }], ...config });
const REPLACE = ["--replace-kv", "SESSIONS"];
const PAGES = { main: undefined, pages_build_output_dir: "public" };

describe("--replace-kv", () => {
  test("warns of the rollback and of previews, and not of eviction", async () => {
    const { stdout } = await (await createProject(withKV("SESSIONS"))).init(...REPLACE);
    expect(stdout).toContain("cannot be rolled back");
    expect(stdout).toMatch(/A preview.*production KV namespace/);
    expect(stdout).not.toContain("full shard evicts");
    expect(stdout).toContain("It replaces failed replicas, and keeps voters in different data centres");
  });

  test("with --beside adds no objects to the application, which can still be rolled back", async () => {
    const { stdout } = await (await createProject(withKV("SESSIONS"))).init(...REPLACE, "--beside");
    expect(stdout).toMatch(/Worker app-halo by name\. A preview.*production data.*rename app-halo/);
    expect(stdout).not.toMatch(/rolled back|full shard evicts/);
  });

  test.each(["KV", "MY_KV", "KV_STORE"])("does not repeat KV in the new name of %s", async (name) => {
    const project = await createProject(withKV(name));
    await project.init("--replace-kv", name, "--beside");
    expect(JSON.parse(await project.read("wrangler.jsonc"))).toMatchObject({
      kv_namespaces: [{ binding: `${name}_SOURCE` }],
      services: [{ binding: "HALO" }, { binding: name, props: { kv: `${name}_SOURCE` } }],
    });
  });

  test("names the Vitest configurations that keep the binding on KV", async () => {
    const project = await createProject(withKV("SESSIONS"), {
      "vitest.config.mts": 'cloudflareTest({ miniflare: { kvNamespaces: ["OTHER", "SESSIONS"] } });',
      "test/vitest.e2e.config.js": "cloudflareTest({ miniflare: { kvNamespaces: { SESSIONS: 'id' } } });",
      "vite.config.ts": 'cloudflareTest({ miniflare: { kvNamespaces: ["SESSIONS_KV"] } }); // not SESSIONS',
    });
    const { stdout } = await project.init(...REPLACE);
    expect(stdout.match(/[\w.]+(?= defines SESSIONS .*stay on KV)/g)).toEqual([
      "vitest.config.mts",
      "vitest.e2e.config.js",
    ]);
  });
});

describe("--beside is recommended", () => {
  test.each([
    ["a flag against Halo", { compatibility_flags: ["disable_ctx_exports"] }],
    ["a Pages project", PAGES],
  ])("for %s, with the options that make it succeed", async (_what, config) => {
    const project = await createProject(withKV("SESSIONS", config));
    const command = /`npx halo-cache init (--beside [^`]*)`/.exec(await refusalOf(project, ...REPLACE))?.[1] ?? "";
    expect(command).toBe("--beside --replace-kv SESSIONS");
    expect((await project.init(...command.split(" "))).status).toBe(0);
  });

  test.each([
    ["a date without RPC", { compatibility_date: "2023-05-18" }, '"compatibility_date": "202'],
    ["a generated entry with such a date", { main: "dist/a.js", compatibility_date: "2023-05-18" }, '"2024-04-03"'],
    ["a flag against RPC", { compatibility_flags: ["no_rpc", "nodejs_compat"] }, '["nodejs_compat"]'],
  ])("not for %s, where it fails too", async (_what, config, line) => {
    const project = await createProject(withKV("SESSIONS", config));
    for (const args of [[], REPLACE, ["--beside"]]) {
      const message = await refusalOf(project, ...args);
      expect(message).toContain(line);
      expect(message).not.toContain("--beside");
    }
  });
});

test("a Pages project gets `wrangler pages dev`, which has no --env", async () => {
  const project = await createProject({ ...PAGES, env: { preview: {} } });
  const { stdout } = await project.init("--beside", "--env", "preview");
  expect(stdout.match(/wrangler (pages )?dev -c.*/g)).toEqual([
    `wrangler pages dev -c ${project.file} -c ${project.at("halo/wrangler.jsonc")}`,
  ]);
});

test.each([["init"], ["doctor", "--offline"]])("%s names a Wrangler 3 without loading it", async (...args) => {
  const { file } = await createProject(
    {},
    {
      "node_modules/wrangler/package.json": '{ "version": "3.60.0" }',
      "node_modules/wrangler/index.js": "throw new Error('loaded');",
    },
  );
  const { status, stdout, stderr } = await halo([...args, "--config", file]);
  expect([status === 0, stdout + stderr]).toEqual([false, expect.stringContaining("Wrangler 3.60.0 is installed")]);
});
