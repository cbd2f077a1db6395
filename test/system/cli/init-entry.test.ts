// Which Workers `init` accepts as hosts, and what its advice does to their own `scheduled` handler.

import { describe, expect, test } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { halo } from "../../support/cli.ts";
import { createProject, type Project, refusalOf } from "./init-project.ts";

const CLASSES = 'export { HaloReplica, HaloDirectory, HaloEntrypoint, HaloAdmin } from "halo-cache/worker";\n';
const flags = (...compatibility_flags: readonly string[]) => ({ compatibility_flags });

describe("a Worker that cannot host Halo", () => {
  const FILES = { "src/entry.py": "pass\n", "src/old.js": 'addEventListener("fetch", () => {});\n' };
  const UNFIT: readonly (readonly [object, string])[] = [
    [{ main: "src/entry.py", ...flags("python_workers") }, "is not JavaScript"],
    [{ main: "src/old.js" }, "Service Worker format"],
    [{ no_bundle: true }, "no_bundle"],
    [{ compatibility_date: "2024-01-01", ...flags("rpc", "enable_ctx_exports") }, "needs 2025-11-17 or later"],
    [flags("nodejs_compat", "disable_ctx_exports"), "disable_ctx_exports"],
    [flags("disallow_importable_env"), "disallow_importable_env"],
    [flags("url_original"), "url_original"],
  ];

  test.each(UNFIT)("%j is sent to --beside, which works", async (fields, reason) => {
    for (const [config, args] of [
      [fields, []],
      [{ env: { live: fields } }, ["--env", "live"]],
    ] as const) {
      const project = await createProject(config, FILES);
      expect(await refusalOf(project, ...args)).toMatch(new RegExp(`${reason}.*init --beside`));
      expect(await project.init("--beside", ...args)).toMatchObject({ status: EXIT.ok });
    }
  });

  test.each(UNFIT)("%j fails doctor for the same reason", async (fields, reason) => {
    const { file } = await createProject({ env: { live: fields } }, FILES);
    const { stdout } = await halo(["doctor", "--offline", "--config", file, "--env", "live"]);
    expect(stdout).toMatch(new RegExp(`✗ .*${reason}`));
  });
});

describe("the user's scheduled job", () => {
  const cronsOf = async ({ file }: Project) =>
    ((await readWithWrangler(file, "")).triggers as { crons: readonly string[] }).crons;

  /** Puts the printed line before a job, fires every trigger, and returns on which of them the job and Halo run. */
  function runs(stdout: string, crons: readonly string[]) {
    const line = stdout.split("\n").find((each) => each.includes("halo.scheduled")) ?? "";
    expect(line).toMatch(/^ {2}if /);
    const handler = new Function("controller", "env", "ctx", "halo", "job", `${line}\njob();`);
    const ran = { job: [] as string[], halo: [] as string[] };
    for (const cron of crons)
      handler({ cron }, {}, { waitUntil() {} }, { scheduled: () => ran.halo.push(cron) }, () => ran.job.push(cron));
    return ran;
  }

  const ENTRIES = [
    "export default { async scheduled() {} };",
    'import app from "./app";\nexport default app;',
    'import jobs from "./jobs";\nconst app = new Hono();\nObject.assign(app, jobs);\nexport default app;',
    'export { default } from "./app";',
    'import handlers from "./app";\nexport default { ...handlers };',
    "export default class extends Base {}",
    `${CLASSES}import app from "./app";\nexport default { scheduled: app.scheduled };`,
    `// import halo from "halo-cache/worker"; scheduled: halo.scheduled,\nexport default { scheduled };`,
  ];
  const CRONS = [[], ["*/10 * * * *"], ["0 0 * * *"], ["0 0 * * *", "*/10 * * * *"]];

  test.each(ENTRIES)("in %j runs when it ran before, also with the advice of a second run", async (entry) => {
    for (const crons of CRONS) {
      const project = await createProject({ triggers: { crons } }, { "src/index.ts": entry });
      for (const { stdout } of [await project.init(), await project.init()])
        expect(runs(stdout, await cronsOf(project))).toEqual({ job: crons, halo: [expect.any(String)] });
    }
  });

  test.each([
    ["* as halo", "scheduled: halo.scheduled", false],
    ["{ scheduled }", "fetch, scheduled", false],
    ["{ scheduled as check }", "scheduled: check", false],
    ["{ scheduled }", "scheduled(controller, env) { return scheduled(controller, env); }", false],
    ["{ scheduled }", "scheduled(controller, env) { job(); }", true],
  ])("with import %s and { %s }, advice is needed: %s", async (names, members, isNeeded) => {
    const entry = `${CLASSES}import ${names} from "halo-cache/worker";\nexport default { ${members} };`;
    const project = await createProject({ triggers: { crons: ["*/10 * * * *"] } }, { "src/index.ts": entry });
    const { stdout } = await halo(["doctor", "--offline", "--config", project.file]);
    expect(stdout.includes("`scheduled` handler")).toBe(isNeeded);
  });

  test("is imported under another name if the file already declares `halo`", async () => {
    const { file } = await createProject({}, { "src/index.ts": "const halo = 1;\nexport default {};" });
    expect((await halo(["init", "--config", file])).stdout).toMatch(/as haloWorker .*: haloWorker\.scheduled/s);
  });

  test("does not exist in a Hono application, which gets a default export to paste", async () => {
    const created = "const api = new Hono<{ Bindings: Env }>();\n";
    const project = await createProject({}, { "src/index.ts": `${created}export default api\n` });
    const lines: string[] = JSON.parse((await project.init("--json")).stdout).lines;
    expect(lines.at(-1)).toBe("export default { fetch: api.fetch, scheduled: halo.scheduled };");
    await project.write("src/index.ts", created + lines.join("\n"));
    expect((await project.init()).stdout).not.toContain("Add to");
  });

  test("needs no more advice once it calls Halo", async () => {
    const project = await createProject({}, { "src/index.ts": "export default { scheduled() {} };" });
    const { stdout } = await project.init();
    expect(stdout).toContain("cron triggers that were set in the dashboard");
    const line = /if \(controller.*/.exec(stdout)?.[0];
    const entry = `${/import \* as halo.*/.exec(stdout)?.[0]}\nexport default { scheduled() { ${line} } };`;
    await project.write("src/index.ts", CLASSES + entry);
    expect((await project.init()).stdout).not.toContain("Add to");
  });
});

test.each([
  [[], /npx vite dev\n +npx vite build.*\n +npx wrangler deploy\n/],
  [["--beside"], /auxiliaryWorkers: .*halo.wrangler\.jsonc/],
])("with Cloudflare's Vite plugin, init %j suggests Vite instead of `wrangler dev`", async (args, expected) => {
  const { file } = await createProject(
    {},
    {
      "vite.config.ts": 'import "@cloudflare/vite-plugin";',
      "node_modules/@cloudflare/vite-plugin/package.json": "{}",
    },
  );
  const { stdout } = await halo(["init", "--config", file, ...args]);
  expect(stdout).toMatch(expected);
  expect(stdout).not.toContain("npx wrangler dev");
});
