// `npm run trial` with the real Wrangler, whose API is on loopback, and with a stand-in for it. No test reaches Cloudflare.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { PassThrough } from "node:stream";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { parsePlatform } from "../../tools/local/platform.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { Runtime } from "../../tools/local/runtime/runtime.ts";
import type { TrialReport } from "../../tools/trial/report.ts";
import { untilAnswering } from "../../tools/trial/requests.ts";
import { runTrial, type TrialHost, type TrialOptions } from "../../tools/trial/trial.ts";
import { type RunWrangler, runWrangler } from "../../tools/trial/wrangler.ts";
import { onZone } from "../support/cloudflare-network.ts";
import { LONG_TIMEOUTS } from "../support/real-time.ts";
import { Command } from "./support/command.ts";
import { ACCOUNT_ID, LoopbackApi, STARTUP_MS, SUBDOMAIN } from "./support/loopback-api.ts";
import { StandInWrangler, type Upload } from "./support/stand-in-wrangler.ts";

let directory: string;
let wrangler: StandInWrangler;

beforeEach(async () => {
  wrangler = new StandInWrangler();
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  return () => rm(directory, { recursive: true, force: true });
});

interface Person {
  /** The answer to the trial's question. Absent: there is no terminal. */
  readonly types?: string;
  /** Sends the signal when the output matches. */
  readonly ends?: readonly [at: RegExp, signal: string];
}

async function trial(options: TrialOptions, { types, ends }: Person, environment = {}, run = wrangler.run) {
  const stream = () => Object.assign(new PassThrough(), { isTTY: types !== undefined });
  const [stdin, stdout, end] = [stream(), stream(), new AbortController()];
  const signals = [end.signal];
  let output = "";
  stdout.on("data", (text: Buffer) => {
    output += text;
    if (text.includes("[Y/n]")) stdin.write(`${types}\n`);
    if (ends?.[0].test(output)) end.abort(new DOMException(`ended by ${ends[1]}`, "AbortError"));
  });
  const exitCode = await runTrial(options, {
    ...({ stdin, stdout, stderr: stdout } as unknown as TrialHost),
    environment,
    wrangler: run,
    directory: path.join(directory, "trial"),
    nextEndSignal: () => signals.pop() ?? new AbortController().signal,
  });
  const files = await readdir(path.join(directory, "trial")).catch(() => []);
  const paths = files.sort().map((file) => path.join(directory, "trial", file));
  const [json = "", text = ""] = await Promise.all(paths.map((file) => readFile(file, "utf8")));
  return { exitCode, output, files, json, text, name: wrangler.uploads.at(-1)?.config.name };
}

async function startWorkerd({ config, token }: Upload): Promise<string> {
  const plan = {
    name: config.name,
    workerPath: await buildWorker(path.relative(projectRoot, config.main)),
    compatibilityDate: config.compatibility_date,
    compatibilityFlags: [],
    vars: { ...config.vars, ...LONG_TIMEOUTS, HALO_TOKEN: token },
    classes: config.migrations.flatMap(({ new_sqlite_classes: classes }) => classes),
    dataDir: await mkdtemp(path.join(tmpdir(), "halo-test-")),
    port: 0,
  };
  const runtime = await Runtime.start(plan, { runDir: plan.dataDir, logFile: path.join(plan.dataDir, "log") });
  onTestFinished(() => runtime.stop().then(() => rm(plan.dataDir, { recursive: true, force: true })));
  return runtime.url;
}

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const JSON_TYPE = { "Content-Type": "application/json" };
const refusing = () => serve((_request, reply) => reply.writeHead(404).end());

/** Has no credentials, and cannot reach Cloudflare's API. */
const offline = async () => ({
  PATH: process.env.PATH ?? "",
  HOME: directory,
  XDG_CONFIG_HOME: directory,
  WRANGLER_SEND_METRICS: "false",
  WRANGLER_HIDE_BANNER: "true",
  CLOUDFLARE_API_BASE_URL: await refusing(),
});

/** Runs a trial with the real Wrangler. The last two variables would give the Worker another name. */
async function realTrial(api: LoopbackApi) {
  onTestFinished(() => api.dispose());
  const environment = {
    ...(await offline()),
    CLOUDFLARE_API_BASE_URL: await serve(api.listener),
    CLOUDFLARE_ENV: "production",
    WRANGLER_CI_OVERRIDE_NAME: "shop",
  };
  const run: RunWrangler = (call) => runWrangler({ ...call, isCaptured: true });
  return await trial({ quick: true }, { types: "" }, environment, run);
}

test("a trial behind a proxy deploys, measures, reports and cleans up", { timeout: 600_000 }, async () => {
  const changes = () => execFileSync("git", ["status", "--porcelain"], { cwd: projectRoot, encoding: "utf8" });
  const before = changes();
  const [api, send] = [new LoopbackApi(), fetch];
  const endsOnce = new Set(["/trial/embedded", "/v1/kv/large"]);
  const missesOnce = new Set(["/trial/cache/store", "/admin/v1/probe", "/v1/kv/private"]);
  const proxy = vi.spyOn(globalThis, "fetch").mockImplementation(async (url, init) => {
    const { pathname, search } = new URL(`${url}`);
    if (pathname.includes("%00")) return new Response("<title>400 Bad Request</title>", { status: 400 });
    if (missesOnce.delete(pathname)) return new Response("<title>Script not found</title>", { status: 500 });
    if (endsOnce.delete(pathname)) return new Response("error code: 1102", { status: 503 });
    return await onZone(send)(`${api.worker?.url}${pathname}${search}`, init ?? {});
  });
  onTestFinished(() => proxy.mockRestore());
  const { exitCode, output, files, json, text } = await realTrial(api);
  expect(exitCode, output).toBe(EXIT.ok);
  const { name, url, variables } = api.worker ?? {};
  for (const route of ["cache/store", "embedded"]) {
    for (const headers of [undefined, { Authorization: "Bearer wrong" }]) {
      expect((await send(`${url}/trial/${route}`, { method: "POST", headers })).status).toBe(401);
    }
  }
  expect(variables).toMatchObject({ HALO_PLAN: "free" });
  expect(api.scriptBytes, "a temporary account may refuse a script above 1 MiB").toBeLessThanOrEqual(2 ** 20);
  expect(api.deleted).toEqual([name]);
  expect(files).toEqual([`${name}.json`, `${name}.txt`]);
  expect(changes()).toBe(before);

  expect(output + json + text).not.toContain(variables?.HALO_TOKEN);
  expect(json + text).not.toContain(SUBDOMAIN);
  const { comparisons, profile, failedRequests }: TrialReport = JSON.parse(json);
  expect(failedRequests.filter(({ cause }) => cause.startsWith("http-"))).toEqual([
    { cause: "http-500: Script not found", count: 3 },
    { cause: "http-503: error code: 1102", count: 2 },
    { cause: "http-400: 400 Bad Request", count: 1 },
  ]);
  expect(JSON.parse(json).startupMs).toBe(STARTUP_MS);
  expect(text).toContain(`Start-up time of the Worker: ${STARTUP_MS} ms`);
  expect(text).toMatch(/EMBEDDED.*\nwrite .*\d\nstrong read .*\d\nlocal hit .*\d\n\d+ of 2000 /);
  expect(parsePlatform(path.join(directory, "trial", `${name}.json`))).toMatchObject(profile);
  for (const { title } of comparisons) expect(text).toContain(title);
  expect(Object.fromEntries(comparisons.map(({ title, measured }) => [title, measured]))).toMatchObject({
    "confirmed write": expect.stringMatching(/^p50 /),
    "binding calls in a request": expect.stringMatching(/^at least /),
    "Cache API: on workers.dev": "stores entries",
    "Cache API: hits right after a store": "8 of 8",
    "Cache API: calls in a request": "at least 64",
    "Cache API: requests with their own span": "13 of 13",
  });
});

test("Ctrl-C during the self-test keeps what was measured, and still offers to clean up", async () => {
  wrangler.onDeploy = startWorkerd;
  const { exitCode, output, files, name } = await trial({}, { types: "y", ends: [/checking access/, "SIGINT"] });
  expect(exitCode, output).toBe(EXIT.interrupted);
  expect(output).toMatch(/confirmed write .* ms +p50/);
  expect(files).toHaveLength(2);
  expect(wrangler.calls.at(-1)?.args).toEqual(["delete", name, "--force", "--env=", "--temporary"]);
});

test("the report of a refused upload has the API's error code, and not the account", async () => {
  const { exitCode, output, json, text } = await realTrial(Object.assign(new LoopbackApi(), { refusal: 10_097 }));
  expect(exitCode, output).toBe(EXIT.failed);
  expect(text).toContain("the deployment failed with code 10097");
  expect(json + text).not.toContain(ACCOUNT_ID);
});

test.each<{ when: string; answers: number; person: Person; failures: RegExp[] }>([
  { when: "until Ctrl-C", answers: 0, person: { types: "y", ends: [/challenge/, "SIGINT"] }, failures: [/SIGINT/] },
  { when: "after 8 answers", answers: 8, person: { types: "y" }, failures: [/embedded.*challenge/, /challenge/] },
])("a bot challenge $when is in the report", async ({ answers, person, failures }) => {
  let requests = 0;
  wrangler.onDeploy = () =>
    serve((_request, reply) => {
      if (requests++ < answers) reply.writeHead(200, JSON_TYPE).end("{}");
      else reply.writeHead(403, { "cf-mitigated": "challenge" }).end("<title>Just a moment...</title>");
    });
  const { exitCode, json, text } = await trial({}, person);
  expect(exitCode).not.toBe(EXIT.ok);
  expect(text).toContain(`${requests - answers}  http-403: Cloudflare's bot challenge`);
  expect(JSON.parse(json).failures).toEqual(failures.map((failure) => expect.stringMatching(failure)));
  expect(wrangler.commands.at(-1)).toBe("delete");
});

test("each trial has a new name and token, and takes no trigger or route from wrangler.toml", async () => {
  for (const _ of [1, 2]) await trial({}, { types: "n" });
  const [first, second] = wrangler.uploads;
  expect(first?.config.name).toMatch(/^halo-trial-[0-9a-f]{16}$/);
  expect(first?.config.name).not.toBe(second?.config.name);
  expect(first?.token).not.toBe(second?.token);
  expect(first?.secretsMode).toBe(0o600);
  const fields = [
    "compatibility_date",
    "durable_objects",
    "keep_names",
    "main",
    "migrations",
    "minify",
    "name",
    "vars",
    "workers_dev",
  ];
  expect(Object.keys(first?.config ?? {}).sort()).toEqual(fields);
});

test("without a terminal, the command refuses a temporary account, because Wrangler would accept the terms", async () => {
  const command = new Command("npm", ["run", "--silent", "trial"], await offline());
  onTestFinished(() => command.dispose());
  expect(await command.untilEnd(), command.output).toBe(EXIT.usage);
  expect(command.output).toContain("a temporary account needs a terminal");
});

test("Wrangler has the terminal and asks about the terms even in CI, and a refusal leaves nothing to clean up", async () => {
  wrangler.acceptsTerms = false;
  const { exitCode, output, files } = await trial({}, { types: "y" }, { CI: "1", CF_PAGES: "1", WORKERS_CI: "1" });
  expect([exitCode, files, wrangler.commands]).toEqual([EXIT.failed, [], ["whoami", "deploy"]]);
  expect(output).toContain("terms were not accepted");
  expect(wrangler.calls[1]?.isCaptured).toBeUndefined();
  expect(wrangler.calls[1]?.environment).toMatchObject({ CI: "false", CF_PAGES: undefined, WORKERS_CI: undefined });
});

test.each([
  { loggedIn: true, options: {}, advice: "npm run trial -- --account" },
  { loggedIn: false, options: { account: true }, advice: "npx wrangler login" },
])("logged in: $loggedIn, with $options, it deploys nothing", async ({ loggedIn, options, advice }) => {
  wrangler.isLoggedIn = loggedIn;
  const { exitCode, output } = await trial(options, { types: "y" });
  expect([exitCode, output, wrangler.commands]).toEqual([EXIT.usage, expect.stringContaining(advice), ["whoami"]]);
});

const WAITING = /Waiting for the new address/;

test.each<{ when: string; person: Person; deleteStatus?: number; deletes: boolean; exitCode: number }>([
  { when: "a failure", person: { types: "y" }, deletes: true, exitCode: EXIT.failed },
  { when: "a failure and a no", person: { types: "n" }, deletes: false, exitCode: EXIT.failed },
  { when: "a failure without a terminal", person: {}, deletes: false, exitCode: EXIT.failed },
  { when: "a failed deletion", person: { types: "y" }, deleteStatus: 1, deletes: true, exitCode: EXIT.failed },
  { when: "Ctrl-C", person: { types: "y", ends: [WAITING, "SIGINT"] }, deletes: true, exitCode: EXIT.interrupted },
  { when: "SIGTERM", person: { types: "y", ends: [WAITING, "SIGTERM"] }, deletes: false, exitCode: EXIT.interrupted },
])(
  "after $when, there is a report, and the Worker is deleted or the output says how",
  async ({ person, deleteStatus = 0, ...expected }) => {
    Object.assign(wrangler, { isLoggedIn: true, deleteStatus }, person.ends && { onDeploy: refusing });
    const { exitCode, output, files, name } = await trial({ account: true }, person);
    expect({ exitCode, deletes: wrangler.commands.includes("delete") }).toEqual({
      exitCode: expected.exitCode,
      deletes: expected.deletes,
    });
    expect(output.includes(`npx wrangler delete --name ${name} --force`)).toBe(!expected.deletes || deleteStatus !== 0);
    expect(files).toEqual([`${name}.json`, `${name}.txt`]);
  },
);

test("a new address must answer several times in a row, and one that never does is reported", async () => {
  const signal = new AbortController().signal;
  let requests = 0;
  const url = await serve((_request, reply) => reply.writeHead(++requests === 3 ? 404 : 200, JSON_TYPE).end("{}"));
  await untilAnswering({ url, token: "token", fetch }, signal);
  expect(requests).toBe(3 + 8);
  await expect(untilAnswering({ url: await refusing(), token: "token", fetch }, signal, 0)).rejects.toThrow(
    /status 404/,
  );
});
