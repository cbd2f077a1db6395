// `init` and `doctor` notice static assets that would answer before Halo's path.

import { describe, expect, onTestFinished, test } from "vitest";
// Wrangler loads esbuild, which keeps the working directory of that moment for all later test files.
import "wrangler";
import type { Check } from "../../../cli/doctor/check.ts";
import { assetsProblem } from "../../../cli/init/assets.ts";
import { halo } from "../../support/cli.ts";
import { readPage } from "../../support/procedure.ts";
import { createProject, HEAD, type Project } from "./init-project.ts";

const SPA = { directory: "public", not_found_handling: "single-page-application" };
const listing = (...rules: string[]) => ({ ...SPA, run_worker_first: rules });
const MOUNTED = { "src/index.ts": 'const http = createHandler({ basePath: "/cache" });\nexport default {};' };

function problemOf(config: object, basePath = "/cache", environment?: string) {
  return assetsProblem({ file: "wrangler.jsonc", text: "", config: { ...HEAD, ...config } }, environment, basePath);
}

function verdictOf(...args: Parameters<typeof problemOf>): string {
  const problem = problemOf(...args);
  return problem === undefined ? "pass" : problem.blocksApi ? "fail" : "warn";
}

async function checksOf({ directory }: Project, ...args: readonly string[]): Promise<Check[]> {
  const before = process.cwd();
  process.chdir(directory);
  onTestFinished(() => process.chdir(before));
  const { checks } = JSON.parse((await halo(["doctor", "--offline", "--json", ...args])).stdout) as { checks: Check[] };
  return checks.filter(({ name }) => name === "assets");
}

test("the configuration in docs/use/http-access.md passes, and would warn without its list", () => {
  const { assets } = JSON.parse(`{${/```jsonc\n([^`]*)```/.exec(readPage("docs/use/http-access.md"))?.[1]}}`);
  const unlisted = { ...assets, run_worker_first: undefined };
  expect([verdictOf({ assets }), verdictOf({ assets: unlisted })]).toEqual(["pass", "warn"]);
});

describe("the rules of Cloudflare's router", () => {
  test.each([
    ["pass", { directory: "public" }],
    ["pass", { not_found_handling: "none", run_worker_first: ["/api/*"] }],
    ["warn", SPA],
    ["warn", { not_found_handling: "404-page" }],
    ["warn", { ...SPA, run_worker_first: false }],
    ["pass", { ...SPA, run_worker_first: true }],
    ["fail", listing("/api/*")],
    ["fail", { ...listing("/api/*"), not_found_handling: "404-page" }],
    ["fail", listing("/cache")],
    ["fail", listing("/cache/")],
    ["fail", listing("/cach./*")],
    ["fail", listing("/cache/*.json")],
    ["fail", listing("/cache/v1/*")],
    ["warn", listing("/cache/v1/*", "/cache/admin/*")],
    ["pass", listing("/api/*", "/cache/*")],
    ["pass", listing("/c*e/*")],
    ["pass", listing("/*", "!/assets/*", "!/cache", "!/cached/*", "!/")],
    ["fail", listing("!/c*", "/cache/*")],
    ["fail", { run_worker_first: ["/*", "!/cache/*"] }],
    ["warn", listing("/*", "!/*.png")],
    ["warn", listing("/*", "!/cache/v1/kv/logo")],
    ["warn", listing("/*", "!/cache/console")],
    ["fail", listing("/api/*", "!/*.png")],
    ["pass", { ...listing("/api/*"), base_path: "/app" }],
    ["pass", { ...listing("/api/*"), base_path: "/ca" }],
    ["fail", { ...listing("/api/*"), base_path: "cache/" }],
  ])("%s for %j", (verdict, assets) => {
    expect(verdictOf({ assets })).toBe(verdict);
  });

  test.each([
    ["pass", "2025-03-31", []],
    ["warn", "2025-04-01", []],
    ["warn", "2025-03-31", ["assets_navigation_prefers_asset_serving"]],
    ["pass", "2026-11-01", ["assets_navigation_has_no_effect"]],
  ])("%s for navigations at %s with %j, and a list always counts", (verdict, date, flags) => {
    const config = { compatibility_date: date, compatibility_flags: flags };
    expect([SPA, listing("/api/*")].map((assets) => verdictOf({ ...config, assets }))).toEqual([verdict, "fail"]);
  });

  test("an environment inherits the assets, unless it replaces them as a whole", () => {
    const config = { assets: listing("/api/*"), env: { same: {}, own: { assets: { directory: "public" } } } };
    expect(["same", "own"].map((name) => verdictOf(config, "/cache", name))).toEqual(["fail", "pass"]);
    expect(problemOf(config, "/cache", "same")?.advice).toMatch(/^set "assets": /);
  });

  test.each([
    ["/cache/", ["/api/*", "/cache/v1/*", "/cache"], ["/api/*", "/cache", "/cache/*"]],
    ["", ["/v1/kv/*", "/admin/*", "/c*"], ["/admin/*", "/c*", "/v1/*", "/healthz", "/metrics", "/openapi.json"]],
  ])("the advised list for %j passes, and has no redundant pattern", (basePath, rules, advised) => {
    const { advice = "" } = problemOf({ assets: listing(...rules) }, basePath) ?? {};
    expect(JSON.parse(/\[.*\]/.exec(advice)?.[0] ?? "")).toEqual(advised);
    expect(verdictOf({ assets: listing(...advised) }, basePath)).toBe("pass");
  });
});

describe("doctor", () => {
  test.each([
    ["a fallback", SPA, MOUNTED, ["warn"]],
    ["a list without the path", listing("/api/*"), MOUNTED, ["fail"]],
    ["a list with the path", listing("/cache/*"), MOUNTED, ["pass"]],
    ["a handler at the root", listing("/cache/*"), { "src/index.ts": "export default createHandler();" }, ["fail"]],
    ["a computed path", listing("/api/*"), { "src/index.ts": `createHandler({ basePath: \`$\{API}/halo\` });` }, []],
    ["a Worker without the HTTP API", listing("/api/*"), {}, []],
    ["a Worker without assets", undefined, MOUNTED, []],
  ])("judges %s", async (_, assets, files, verdicts) => {
    expect((await checksOf(await createProject({ assets }, files))).map(({ verdict }) => verdict)).toEqual(verdicts);
  });

  test("names the table of an environment in TOML", async () => {
    const head = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
    const assets = '[env.live.assets]\ndirectory = "public"\nnot_found_handling = "404-page"\n';
    const [check] = await checksOf(await createProject(head + assets, MOUNTED), "--env", "live");
    expect(check?.text).toContain("404.html");
    expect(check?.advice).toContain('run_worker_first = ["/cache/*"] in the table [env.live.assets]');
    expect(check?.advice).toContain("add every other path that your Worker serves");
  });
});

describe("init", () => {
  test.each([
    [SPA, "Some HTTP requests will not reach Halo: browsers get index.html"],
    [listing("/api/*"), "The HTTP API will not work: run_worker_first does not cover /cache/v1/*"],
  ])("warns of %j only with --http", async (assets, note) => {
    const project = await createProject({ assets });
    expect((await project.init()).stdout).not.toContain("To correct that");
    expect((await project.init("--http")).stdout).toContain(note);
  });

  test("uses the path on which Halo is already mounted", async () => {
    const files = { "src/index.ts": MOUNTED["src/index.ts"].replace("/cache", "/api/halo") };
    const project = await createProject({ assets: listing("/api/*") }, files);
    expect((await project.init("--http")).stdout).not.toContain("To correct that");
  });

  test("with Halo beside the Worker, only the assets of Halo's Worker count", async () => {
    const project = await createProject({ assets: listing("/api/*") });
    expect((await project.init("--beside", "--http")).stdout).not.toContain("To correct that");
    expect(await checksOf(project)).toEqual([]);
    const text = await project.read("halo/wrangler.jsonc");
    await project.write("halo/wrangler.jsonc", text.replace("{", `{ "assets": ${JSON.stringify(listing("/api/*"))},`));
    expect((await project.init("--beside", "--http")).stdout).toContain("does not cover /v1/*");
  });
});
