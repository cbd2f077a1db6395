// `init` and `doctor` in projects that were not written for Halo: early dates, older tools, and jobs of their own.

import { spawnSync } from "node:child_process";
import { describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { SEPARATE_CRON } from "../../../cli/init/entry-lines.ts";
import { HEALTH_CHECK_CRON } from "../../../cli/init/requirements.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { halo } from "../../support/cli.ts";
import { createProject, HEAD, type Project, refusalOf } from "./init-project.ts";

const configOf = ({ file }: Project, environment = "") => readWithWrangler(file, environment);
const doctor = async ({ file }: Project) => (await halo(["doctor", "--offline", "--config", file])).stdout;
const answered = ({ file }: Project, ...answers: readonly string[]) =>
  halo(["init", "--config", file], [...answers, "free", "weur", "n", "y"]);

describe("an early compatibility date", () => {
  const EARLY = { compatibility_date: "2025-06-01", compatibility_flags: ["nodejs_compat"] };

  test.each([
    ["2025-11-16", ["enable_ctx_exports"]],
    ["2025-04-01", ["request_cf_overrides_cache_rules", "enable_ctx_exports"]],
    [
      "2024-04-03",
      ["handle_cross_request_promise_resolution", "request_cf_overrides_cache_rules", "enable_ctx_exports"],
    ],
  ])("%s stays without a terminal, and gets the flags %j", async (date, flags) => {
    const project = await createProject({ ...EARLY, compatibility_date: date });
    expect(await doctor(project)).toMatch(/✗ platform .* or the flag/);
    expect((await project.init()).stdout).toContain("Your compatibility date stays");
    expect(await configOf(project)).toMatchObject({
      compatibility_date: date,
      compatibility_flags: ["nodejs_compat", ...flags],
    });
    expect(await doctor(project)).not.toContain("platform");
    expect((await project.init()).stdout).toContain("nothing to change");
  });

  test("is raised to the minimum if the user chooses that", async () => {
    const project = await createProject(EARLY);
    const { stderr } = await answered(project, "later", "date");
    expect(stderr).toMatch(/flags .*Recommended.*\n +date .*\n +beside /);
    expect(stderr).toContain("expected flags or date or beside");
    expect(await configOf(project)).toMatchObject({ ...EARLY, compatibility_date: "2025-11-17" });
  });

  test("stays as it is if the user chooses a separate Worker", async () => {
    const project = await createProject(EARLY);
    await answered(project, "beside");
    expect(await configOf(project)).toMatchObject({ ...EARLY, migrations: [], services: [{ binding: "HALO" }] });
  });

  test("without RPC is raised only at a terminal, and --beside is not offered", async () => {
    const project = await createProject({ compatibility_date: "2024-04-02" });
    expect(await refusalOf(project)).toMatch(/change it to "compatibility_date": "2025-11-17"\n$/);
    expect((await answered(project, "")).stderr).not.toContain("beside");
    expect(await configOf(project)).toMatchObject({ compatibility_date: "2025-11-17" });
  });

  test("gets no flag with which Cloudflare's Vitest integration cannot start", async () => {
    const pool = { "node_modules/@cloudflare/vitest-plugin/package.json": "{}" };
    const project = await createProject({ compatibility_date: "2024-10-13" }, pool);
    expect(await refusalOf(project)).toMatch(/Vitest .* raise the date to 2024-10-14 .* --beside/);
    expect(await doctor(project)).toMatch(/Vitest integration does not start\s+→ change it to "compatibility_date"/);
    expect((await answered(project, "flags", "")).stderr).toContain("expected date or beside");
    expect(await configOf(project)).toMatchObject({ compatibility_flags: [], services: [{ binding: "HALO" }] });
    const raised = await createProject({ compatibility_date: "2024-10-14" }, pool);
    expect(await raised.init()).toMatchObject({ status: EXIT.ok });
  });

  test("of an environment in TOML is refused with a line that can be pasted", async () => {
    const project = await createProject('main = "src/index.ts"\ncompatibility_date = "2024-01-01"\n[env.live]\n');
    expect(await refusalOf(project, "--env", "live")).toContain(
      'change it to compatibility_date = "2025-11-17" in the table [env.live]',
    );
  });

  test.each(["flags", "date"])("corrected by %s changes no environment with another entry file", async (way) => {
    const project = await createProject({ ...EARLY, env: { jobs: { main: "src/jobs.ts" } } });
    expect(await answered(project, way)).toMatchObject({ status: EXIT.ok });
    expect(await configOf(project, "jobs")).toMatchObject(EARLY);
  });

  test("gives no flag to an environment that has a later date", async () => {
    const project = await createProject({ ...EARLY, env: { live: { compatibility_date: "2026-01-01" } } });
    await project.init();
    expect((await configOf(project, "live")).compatibility_flags).toEqual(EARLY.compatibility_flags);
  });

  test("of one environment is corrected there", async () => {
    const project = await createProject({ ...EARLY, env: { live: {} } });
    await project.init("--env", "live");
    expect(await configOf(project)).toMatchObject(EARLY);
    expect((await configOf(project, "live")).compatibility_flags).toEqual(["nodejs_compat", "enable_ctx_exports"]);
  });
});

describe("--beside", () => {
  const besideOf = (project: Project, environment = "") =>
    readWithWrangler(project.at("halo/wrangler.jsonc"), environment);

  test("puts Halo's Worker into the account of each environment", async () => {
    const project = await createProject({ account_id: "top", env: { staging: {}, live: { account_id: "own" } } });
    const accounts = [];
    for (const environment of ["staging", "", "live"]) {
      await project.init("--beside", "--env", environment);
      accounts.push((await besideOf(project, environment)).account_id);
    }
    expect(accounts).toEqual(["top", "top", "own"]);
  });

  test("writes a date that the project's Wrangler can run", async () => {
    const manifest = JSON.stringify({ dependencies: { workerd: "1.20260811.1" } });
    const project = await createProject({}, { "node_modules/wrangler/package.json": manifest });
    await project.init("--beside");
    expect(await project.read("halo/wrangler.jsonc")).toContain('"compatibility_date": "2026-08-11"');
  });
});

test.each([
  ['vars = { UNITS = "metric" }', ""],
  ['env = { live = { vars = { UNITS = "metric" }, kv_namespaces = [{ binding = "KV", id = "1" }] } }', "live"],
])("--replace-kv edits the inline table in %s", async (line, environment) => {
  const head = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
  const project = await createProject(`${head}kv_namespaces = [{ binding = "KV", id = "1" }]\n${line}\n`);
  expect(await project.init("--replace-kv", "KV", "--env", environment)).toMatchObject({ status: EXIT.ok });
  expect((await configOf(project, environment)).vars).toMatchObject({
    UNITS: "metric",
    HALO_KV: { KV: { read: "kv" } },
  });
});

test.each([
  ["4.35.0", true],
  ["4.107.0", false],
])("a test pool with Wrangler %s gets a warning: %s", async (wrangler, isWarned) => {
  const manifest = JSON.stringify({ dependencies: { wrangler } });
  const project = await createProject({}, { "node_modules/@cloudflare/vitest-pool-workers/package.json": manifest });
  expect((await project.init()).stdout.includes(`Your tests run on Wrangler ${wrangler}`)).toBe(isWarned);
});

describe("an old Wrangler", () => {
  const withWrangler = (version: string, workerd: string, files = {}) => {
    const manifest = JSON.stringify({ version, dependencies: { workerd } });
    return createProject({}, { "node_modules/wrangler/package.json": manifest, ...files });
  };

  test.each([[[]], [["--beside"]]])("whose runtime cannot run Halo is refused by init %j", async (args) => {
    const project = await withWrangler("3.114.9", "1.20250408.0");
    expect(await refusalOf(project, ...args)).toMatch(/Wrangler 3\.114\.9 .* run `npm install -D wrangler@4`/);
    expect(await doctor(project)).toContain("✗ wrangler");
  });

  test.each([
    ["4.90.1", true],
    ["4.107.0", false],
  ])("%s gets a warning: %s", async (version, isWarned) => {
    const project = await withWrangler(version, "1.20260508.1");
    expect((await project.init()).stdout.includes(`Wrangler ${version} is installed`)).toBe(isWarned);
    expect((await doctor(project)).includes("! wrangler")).toBe(isWarned);
  });

  test.each([
    ["pnpm-lock.yaml", "pnpm add"],
    ["yarn.lock", "yarn add"],
    ["bun.lock", "bun add"],
  ])("in a workspace with %s is updated with %s, which also installs Halo", async (lock, command) => {
    const project = await withWrangler("4.90.1", "1.20260508.1", {
      [lock]: "",
      "app/wrangler.json": JSON.stringify(HEAD),
    });
    const { stdout } = await halo(["init", "--beside", "--config", project.at("app/wrangler.json")]);
    expect(stdout).toContain(`\`${command} -D wrangler@4\``);
    expect(stdout).toContain(`  ${command} halo-cache\n`);
  });
});

describe("doctor", () => {
  const IMPORT = 'import * as halo from "halo-cache/worker";\n';
  const CALL = "halo.scheduled(controller, env, ctx)";

  test.each([
    ["✗", "export default { scheduled() { job(); } };"],
    ["✗", 'import { job } from "./cron";\nexport default { scheduled({ cron }) { job(cron); } };'],
    ["✗", 'export { default } from "./app";'],
    ["✗", `${IMPORT}export default { scheduled(controller, env, ctx) { ${CALL}; job(); } };`],
    [
      "✓",
      `${IMPORT}export default { scheduled(controller, env, ctx) { if (controller.cron === "${SEPARATE_CRON}") return ${CALL}; job(); } };`,
    ],
  ])("says %s about Halo's trigger beside a daily job in %j", async (symbol, entry) => {
    const project = await createProject(
      { triggers: { crons: ["0 3 * * *", SEPARATE_CRON] } },
      { "src/index.ts": entry },
    );
    expect(await doctor(project)).toContain(`${symbol} health check`);
  });

  test.each([SEPARATE_CRON, "0 4 * * 0"])("does not advise a call to a client named halo (%s)", async (cron) => {
    const entry = "const halo = connect();\nexport default { scheduled() { job(); } };";
    const project = await createProject({ triggers: { crons: ["0 3 * * *", cron] } }, { "src/index.ts": entry });
    expect(await doctor(project)).toContain("haloWorker.scheduled(controller, env, ctx)");
  });

  const [DAILY, WEEKLY] = ["0 3 * * *", "0 4 * * 0"];
  const IF_SEPARATE = `if (controller.cron === "${SEPARATE_CRON}")`;
  const SHARED = `if (controller.cron === "${HEALTH_CHECK_CRON}") ctx.waitUntil(${CALL});`;

  test.each([
    ["✗", [DAILY, HEALTH_CHECK_CRON], `${SHARED} daily();`],
    ["✗", [DAILY, SEPARATE_CRON], `${IF_SEPARATE} { ctx.waitUntil(${CALL}); } return daily();`],
    ["✓", [DAILY, SEPARATE_CRON], `${IF_SEPARATE} { ctx.waitUntil(${CALL}); return; } daily();`],
    ["✓", [DAILY, SEPARATE_CRON], `${IF_SEPARATE} { ctx.waitUntil(${CALL}); } else daily();`],
    ["✓", [DAILY, HEALTH_CHECK_CRON], `${SHARED} else daily();`],
    ["✓", [HEALTH_CHECK_CRON], `${SHARED} often();`],
    ["✓", [DAILY, HEALTH_CHECK_CRON], `${SHARED} if (controller.cron === "${DAILY}") daily(); else often();`],
    ["✗", [DAILY, WEEKLY, SEPARATE_CRON], `${CALL}; if (controller.cron === "${WEEKLY}") weekly(); else daily();`],
    ["✓", [DAILY, SEPARATE_CRON], `${CALL}; if (controller.cron === "${DAILY}") daily();`],
    ["✗", [SEPARATE_CRON], `ctx.waitUntil(${CALL}); daily();`],
  ])("says %s about the triggers %j and the handler %j", async (symbol, crons, body) => {
    const entry = `${IMPORT}export default { scheduled(controller, env, ctx) { ${body} } };`;
    const project = await createProject({ triggers: { crons } }, { "src/index.ts": entry });
    expect(await doctor(project)).toContain(`${symbol} health check`);
  });

  test("does not fail a handler in another file that chooses by the trigger", async () => {
    const files = {
      "src/index.ts": 'export { default } from "./app.js";',
      "src/app.ts": 'export default { scheduled(event) { switch (event.cron) { case "0 3 * * *": job(); } } };',
    };
    const project = await createProject({ triggers: { crons: ["0 3 * * *", SEPARATE_CRON] } }, files);
    expect(await doctor(project)).toContain("! health check");
  });

  test("asks for the last step of a KV migration, and only at its end", async () => {
    const HALO_KV = { A: { namespace: "kv.a", home: "enam" }, B: { namespace: "kv.b", read: "halo" } };
    const printed = await doctor(await createProject({ vars: { HALO_KV } }));
    expect(printed).toMatch(/! KV migration +A still binds.*\n.*namespace kv\.a and the home enam/);
    expect(printed).not.toContain("B still binds");
  });

  test("ends although Wrangler has left its runtime running after a failure", async () => {
    const wrangler = `
      exports.unstable_readConfig = ({ config }) => JSON.parse(require("node:fs").readFileSync(config, "utf8"));
      exports.getPlatformProxy = async () => { setInterval(() => {}, 1000); throw new Error("fetch failed"); };`;
    const services = [{ binding: "HALO", service: "app-halo", entrypoint: "HaloEntrypoint" }];
    const { file } = await createProject({ services }, { "node_modules/wrangler/index.js": wrangler });
    const args = ["cli/halo.js", "doctor", "--local", "--config", file];
    const ended = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 60_000, killSignal: "SIGKILL" });
    expect(ended).toMatchObject({ status: EXIT.failed, stderr: expect.stringContaining("fetch failed") });
  });

  test("warns of a misspelt secret", async () => {
    expect(await doctor(await createProject({}, { ".dev.vars": "HALO_TOKN=a\n" }))).toContain("no setting HALO_TOKN");
  });
});
