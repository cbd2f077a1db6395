// `init --replace-kv`, and the commands of a migration.

import { describe, expect, test } from "vitest";
import { kvBindingOf } from "../../../cli/kv/binding.ts";
import { type JobOptions, runJob } from "../../../cli/kv/job.ts";
import { readWithWrangler } from "../../../cli/project/wrangler.ts";
import { Session, type Surroundings } from "../../../cli/session.ts";
import { haloWorker } from "../../../cli/vitest.ts";
import { proxyConfigOf } from "../../../cli/wrangler/binding.ts";
import { finishKVMigration, type KVJob } from "../../../client/kv/jobs.ts";
import { createWorld, pass } from "../../unit/kv/world.ts";
import { createProject, refusalOf } from "./init-project.ts";

const KV = [
  { binding: "OTHER", id: "1" },
  { binding: "SESSIONS", id: "2", preview_id: "3" },
];
const RENAMED = [KV[0], { ...KV[1], binding: "SESSIONS_KV" }];
const props = { namespace: "kv.sessions", kv: "SESSIONS_KV", read: "kv" };
const serviceOf = (service: string) => ({ binding: "SESSIONS", service, entrypoint: "HaloKV", props });
const SETTING = { SESSIONS: { namespace: "kv.sessions", read: "kv" } };
const TOML = 'name = "app"\nmain = "src/index.ts"\ncompatibility_date = "2026-11-01"\n';
const REPLACE = ["--replace-kv", "SESSIONS"];

describe("init --replace-kv", () => {
  test.each([
    ["JSON", { kv_namespaces: KV }],
    [
      "TOML with tables",
      `${TOML}[[kv_namespaces]]\nbinding = "OTHER"\nid = "1"\n[[kv_namespaces]]\nbinding = "SESSIONS"\nid = "2"\npreview_id = "3"\n`,
    ],
    [
      "inline TOML",
      `${TOML}kv_namespaces = [{ binding = "OTHER", id = "1" }, { binding = "SESSIONS", id = "2", preview_id = "3" }]\n`,
    ],
  ])("lists the bindings in HALO_KV in %s, and a second run changes nothing", async (_, config) => {
    const project = await createProject(config);
    const { stdout } = await project.init(...REPLACE, "--json");
    expect((await project.init("--replace-kv", "OTHER")).stderr).toBe("");
    const { kv_namespaces, services, vars } = await readWithWrangler(project.file, undefined);
    const HALO_KV = { ...SETTING, OTHER: { namespace: "kv.other", read: "kv" } };
    expect([kv_namespaces, services ?? [], vars]).toEqual([KV, [], expect.objectContaining({ HALO_KV })]);
    const code = (JSON.parse(stdout).lines as string[]).filter((line) => !/^$|^\/\//.test(line));
    expect([code.length, code[0]]).toEqual([3, expect.stringContaining('HaloKV } from "halo-cache/kv/worker"')]);
    const before = project.snapshot();
    expect([(await project.init(...REPLACE)).status, project.snapshot()]).toEqual([0, before]);
  });

  test("changes only the chosen environment, in which the binding needs no id", async () => {
    const staging = { kv_namespaces: [{ binding: "SESSIONS" }] };
    const project = await createProject({ kv_namespaces: KV, env: { staging } });
    expect((await project.init(...REPLACE, "--env", "staging")).stdout).toContain("backfill SESSIONS --env staging`");
    const { vars, env } = JSON.parse(await project.read("wrangler.jsonc"));
    expect([vars, env.staging.vars.HALO_KV]).toEqual([undefined, SETTING]);
    expect(kvBindingOf(await readWithWrangler(project.file, "staging"), "SESSIONS")).toEqual({
      ...serviceOf("app-staging"),
      props: { ...props, kv: "SESSIONS", replaces: "SESSIONS" },
    });
  });

  test("with --beside, renames the binding, and says what a service binding changes", async () => {
    const inline = '[{ binding = "OTHER", id = "1" }, { binding = "SESSIONS", id = "2", preview_id = "3" }]';
    const project = await createProject(`${TOML}kv_namespaces = ${inline}\n`);
    expect((await project.init(...REPLACE, "--beside")).stdout).toContain("getPlatformProxy");
    expect(await readWithWrangler(project.file, undefined)).toMatchObject({
      kv_namespaces: RENAMED,
      services: [{ binding: "HALO" }, serviceOf("app-halo")],
    });
  });

  test("keeps Astro's SESSION a KV binding", async () => {
    const project = await createProject(
      { kv_namespaces: [{ binding: "SESSION", id: "1" }] },
      { "astro.config.mjs": "" },
    );
    expect(await refusalOf(project, "--replace-kv", "SESSION", "--beside")).toContain("without --beside");
    expect((await project.init("--replace-kv", "SESSION")).status).toBe(0);
  });

  test("with --beside, gives Halo's Worker the entrypoint and each KV binding", async () => {
    const project = await createProject({ kv_namespaces: KV });
    await project.init("--beside");
    for (const name of ["SESSIONS", "OTHER"]) await project.init("--beside", "--replace-kv", name);
    expect(JSON.parse(await project.read("wrangler.jsonc")).services).toContainEqual(serviceOf("app-halo"));
    expect(JSON.parse(await project.read("halo/wrangler.jsonc"))).toMatchObject({
      kv_namespaces: [RENAMED[1], { binding: "OTHER_KV", id: "1" }],
    });
    expect((await project.read("halo/index.ts")).match(/export \{ HaloKV \}/g)).toHaveLength(1);
  });

  test.each([
    [[], "worker.js"],
    [REPLACE, "kv-worker.js"],
  ])("after --beside %j, haloWorker runs %s", async (args, name) => {
    const project = await createProject({ kv_namespaces: KV });
    await project.init("--beside", ...args);
    const { modules, modulesRoot } = haloWorker({ configPath: project.at("halo/wrangler.jsonc") });
    expect(modules[0]?.path.slice(modulesRoot.length + 1)).toBe(name);
  });

  test("with --beside, does not edit a main that is a file of the package", async () => {
    const folder = "../node_modules/halo-cache/dist";
    const files = { "halo/wrangler.jsonc": JSON.stringify({ name: "app-halo", main: `${folder}/worker.js` }) };
    const project = await createProject({ kv_namespaces: KV }, files);
    await project.init("--beside", ...REPLACE);
    expect(JSON.parse(await project.read("halo/wrangler.jsonc")).main).toBe(`${folder}/kv-worker.js`);
    expect(project.has("node_modules/halo-cache")).toBe(false);
  });

  test.each([
    ["an unknown binding", { kv_namespaces: [KV[0]] }, "expected OTHER"],
    ["a binding without an id", { kv_namespaces: [{ binding: "SESSIONS" }] }, "has no id"],
    ["a new name that is taken", { kv_namespaces: [...KV, RENAMED[1]] }, "SESSIONS_KV"],
    [
      "a namespace that is taken",
      { kv_namespaces: KV, services: [{ ...serviceOf("app"), binding: "sessions" }] },
      "in use",
    ],
    ["a Worker without RPC", { kv_namespaces: KV, compatibility_date: "2024-01-01" }, "needs RPC"],
  ])("refuses %s", async (_, config, message) => {
    expect(await refusalOf(await createProject(config), ...REPLACE, "--beside")).toContain(message);
  });
});

test("the commands open only their binding, in the application's account", () => {
  const config = {
    account_id: "a",
    kv_namespaces: RENAMED,
    services: [{ binding: "X", service: "x" }, serviceOf("app")],
  };
  expect(proxyConfigOf(config, kvBindingOf(config, "SESSIONS"))).toEqual({
    name: expect.any(String),
    compatibility_date: expect.any(String),
    account_id: "a",
    services: [serviceOf("app")],
  });
  expect(() => kvBindingOf(config, "X")).toThrow("X is not a binding to HaloKV: expected SESSIONS");
  expect(() => kvBindingOf(config, "OTHER")).toThrow("init --replace-kv OTHER");
  expect(() => kvBindingOf(config, "sessions")).toThrow("expected SESSIONS");
  expect(() => kvBindingOf(config, "SESSIONS_KV")).toThrow("pass SESSIONS, which replaces it");
});

describe("kv backfill and reconcile", () => {
  type Migrate = Parameters<typeof runJob>[1]["migrate"];
  const backfill = (migrate: Migrate, options: JobOptions, signal?: AbortSignal) =>
    command("backfill", migrate, options, signal);

  async function command(name: KVJob["name"], migrate: Migrate, options: JobOptions, signal?: AbortSignal) {
    let printed = "";
    const stream = { write: (text: string) => (printed += text) };
    const surroundings = {
      stdout: stream,
      stderr: stream,
      environment: {},
      signal: signal ?? new AbortController().signal,
    };
    const session = new Session(surroundings as unknown as Surroundings, {});
    await runJob(session, { migrate }, name, { wait: 0, ...options });
    return { status: session.exitCode, printed };
  }

  test("shows its passes, repeats a failed step, and fails if the stores differ", async () => {
    const { kv, readsKV, hooks, step } = await createWorld({ a: "1" });
    await readsKV.put("b", "new code");
    pass(3_600);
    await kv.put("b", "old code");
    hooks.once("before KV get a", () => Promise.reject(new Error("KV GET failed: 500")));
    const { status, printed } = await backfill(step, {});
    expect(printed).toMatch(
      /copying.*retrying: KV GET.*comparing.*1 copied, 0 repaired, 1 equal, 0 skipped, 1 different\n {2}b\n.*--repair/s,
    );
    expect([status, (await backfill(step, { repair: true })).status]).toEqual([1, 0]);
  });

  test.each(["backfill", "reconcile"] as const)(
    "%s announces its wait once, even if it asks too early",
    async (name) => {
      const { step } = await createWorld();
      const migrate = async (job: KVJob) => {
        const progress = await step(job);
        if (progress.wait === undefined) return progress;
        pass(0.6);
        return { ...progress, wait: { ...progress.wait, leftMs: progress.wait.leftMs / 200 } };
      };
      const { printed } = await command(name, migrate, { wait: 1 });
      expect(printed.match(/waiting.*/g)).toEqual([expect.stringMatching(/to expire: 5/)]);
    },
  );

  test("a reconciliation before the backfill names the command that ends its differences", async () => {
    const { step } = await createWorld({ a: "1" });
    const reconcile = () => command("reconcile", step, {});
    expect(await reconcile()).toEqual({ status: 1, printed: expect.stringContaining("backfill with --repair") });
    await backfill(step, { repair: true });
    expect((await reconcile()).status).toBe(0);
  });

  test.each([
    ["reconcile", "halo"],
    ["reconcile", "kv"],
    ["backfill", "kv"],
  ] as const)("%s with read: %s warns of a stale KV namespace before it mentions a repair", async (name, read) => {
    const { halo, kv, onlyHalo, step } = await createWorld({ changed: "old", deleted: "old" });
    await backfill(step, {});
    await onlyHalo.put("changed", "new");
    await onlyHalo.delete("deleted");
    await finishKVMigration(halo);
    const { status, printed } = await command(name, (job) => step(job, read), {});
    expect([status, printed.split("--repair")[0]]).toEqual([1, expect.stringMatching(/KV is stale\. Do not run/)]);

    // The way back that the warning names.
    await finishKVMigration(halo);
    kv.rows.clear();
    expect((await command("reconcile", (job) => step(job, "halo"), {})).status).toBe(0);
    expect(await kv.get("changed")).toBe("new");
  });

  test("a new KV namespace gets the keys of phase 1 only after `kv finish`", async () => {
    const { halo, kv, readsKV, idle, step } = await createWorld();
    await readsKV.put("a", "1").then(idle);
    await backfill(step, {});
    pass(3_600);
    kv.rows.clear();
    const reconcile = () => command("reconcile", (job) => step(job, "halo"), {});
    expect(await reconcile()).toEqual({ status: 1, printed: expect.stringMatching(/kv finish.*--repair, which/s) });
    await finishKVMigration(halo);
    expect([(await reconcile()).status, await kv.get("a")]).toEqual([0, "1"]);
  });

  test("a reconciliation does not advise a repair of keys that KV has refused", async () => {
    const { kv, readsHalo, idle, step } = await createWorld({ a: "old" });
    await backfill(step, {});
    kv.isDown = true;
    await readsHalo.put("a", "new").then(idle);
    pass(3_600);
    const { printed } = await command("reconcile", (job) => step(job, "halo"), {});
    expect(printed).toMatch(/1 failed.*1 different.*run the command again/s);
    expect(printed).not.toContain("--repair");
  });

  test("a repair fails while a missed write is too new for it, and always starts anew", async () => {
    const { readsKV, faults, idle, step } = await createWorld({ a: "1" });
    const missOne = async () => {
      faults.unavailable();
      await readsKV.delete("a").then(idle);
      faults.clear();
    };
    const migrate = async (job: KVJob) => {
      if (job.restart === true) await missOne();
      return await step(job);
    };
    const skipsWait = async (job: KVJob) => await migrate({ ...job, waitMs: job.restart ? 0 : 60_000 });
    expect(await command("repair", skipsWait, {})).toEqual({
      status: 1,
      printed: expect.stringContaining("1 skipped"),
    });
    expect(await command("repair", migrate, {})).toEqual({ status: 0, printed: expect.stringContaining("2 repaired") });
  });

  test("says that a later run compares a key which a short wait has skipped", async () => {
    const { kv, readsKV, step } = await createWorld();
    await readsKV.put("a", "new code");
    pass(1);
    await kv.put("a", "old code");
    expect((await backfill(step, {})).printed).toMatch(/1 skipped.*may still differ.*again in two minutes/s);
    pass(120);
    expect((await backfill(step, {})).status).toBe(1);
  });

  test("notices Ctrl-C although the steps never yield to the event loop", async () => {
    const progress = await (await createWorld()).step({ name: "backfill", waitMs: 0 });
    const controller = new AbortController();
    let steps = 0;
    const migrate: Migrate = async () => {
      setImmediate(() => controller.abort());
      return { ...progress, pass: ++steps < 10 ? "copy" : "done" };
    };
    await expect(backfill(migrate, {}, controller.signal)).rejects.toThrow("interrupted");
    expect(steps).toBe(1);
  });

  test("says how to resume after Ctrl-C, and restarts only with its first step", async () => {
    const { step } = await createWorld({ a: "1" });
    const [controller, restarts] = [new AbortController(), [] as unknown[]];
    const migrate = (job: KVJob) => {
      if (restarts.push(job.restart) === 4) controller.abort();
      return step(job);
    };
    await expect(backfill(migrate, { restart: true }, controller.signal)).rejects.toThrow("again to resume");
    expect(restarts).toEqual([true, undefined, undefined, undefined]);
    expect((await backfill(step, {})).printed).not.toContain("copying");
  });
});
