// `halo-cache recover` in a project with two environments: it edits and deploys only the Worker that it has reached.

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { EXIT } from "../../../cli/exit.ts";
import { ORIGIN, TOKEN } from "../../support/platform/deployment.ts";
import type { Cluster } from "../../support/platform/fixture.ts";
import { deployedWith, inProject, runInProject } from "../../support/platform/procedure.ts";

const RECOVER = ["recover", "--from", "enam"];
const WITH_URL = { HALO_URL: ORIGIN, HALO_TOKEN: TOKEN };
const VARIABLES = { HALO_HOME: "weur", HALO_SHARDS: "1", HALO_STANDBY: "enam" };
const configuration = () => JSON.parse(readFileSync("wrangler.jsonc", "utf8"));

/** Runs `steps` in a project whose environments share the name of their cluster. Staging has lost its region. */
async function withLostStaging(steps: (staging: Cluster) => Promise<void>): Promise<void> {
  await inProject([], async (reader) => {
    const staging = await reader.deploy(VARIABLES);
    writeFileSync(
      "wrangler.jsonc",
      JSON.stringify({ ...configuration(), env: { staging: { vars: VARIABLES } } }, null, 2),
    );
    await staging.halo.set("key", "kept");
    await staging.time.pass(120_000);
    const { deployment } = staging;
    deployment.onCall = ({ to }) => {
      if (deployment.objects.get(to)?.region === "weur") throw new Error("Network connection lost.");
    };
    for (const object of deployment.objects.values()) if (object.region === "weur") object.stop();
    await steps(staging);
  });
}

test.each([
  ["without HALO_URL", ["--env", "staging"], {}],
  ["with HALO_URL and --remote", ["--env", "staging", "--remote"], WITH_URL],
])("%s, the runbook recovers staging, and leaves production as it is", (_, flags, environment) =>
  withLostStaging(async (staging) => {
    const run = (...args: string[]) => runInProject({ "app-staging": staging }, [...args, ...flags], environment);
    expect((await run("status")).status).toBe(EXIT.unavailable);
    expect((await run(...RECOVER, "--dry-run")).output).toContain("using the deployed Worker app-staging");
    expect((await run(...RECOVER)).stderr).toContain("of the Worker app-staging (the environment staging) and recover");
    expect(deployedWith()).toBeUndefined();
    expect((await run(...RECOVER, "--yes")).stdout).toContain("configuration of app-staging");
    expect(deployedWith()).toMatch(/--env staging$/);
    expect(configuration().vars).toEqual(VARIABLES);
    await staging.operator.untilSettled();
    expect((await run("status", "--verbose")).stdout).toContain("3 of 3 reachable");
    expect(await staging.halo.get("key")).toBe("kept");
  }),
);

test("with only a URL, it changes nothing, and prints variables with which an operator recovers that Worker", () =>
  withLostStaging(async (staging) => {
    const run = (...args: string[]) => runInProject({ "app-staging": staging }, args, WITH_URL);
    const before = configuration();
    expect((await run("status", "--env", "staging")).stderr).toMatch(
      `halo-cache: pass --remote to reach the environment staging, or --local for \`wrangler dev\`: HALO_URL names ${ORIGIN}`,
    );
    expect(await run(...RECOVER, "--dry-run")).toMatchObject({
      status: EXIT.ok,
      stderr: expect.stringContaining(ORIGIN),
    });
    const { status, stdout } = await run(...RECOVER, "--yes");
    expect(status).toBe(EXIT.failed);
    expect(stdout).toMatch(/MAXIMUM DATA LOSS.*--remote.*only for the Worker behind https:.*npx wrangler deploy -c/s);
    const asJson = await run(...RECOVER, "--yes", "--json", "--env", "staging");
    expect([asJson.status, JSON.parse(asJson.stdout).url]).toEqual([EXIT.failed, ORIGIN]);
    expect([configuration(), deployedWith()]).toEqual([before, undefined]);

    const printed = [...stdout.matchAll(/^ {2}(HALO_\w+) = "(.*)"$/gm)].map(([, name, value]) => [name, value]);
    staging.deployment.deploy({ ...VARIABLES, ...Object.fromEntries(printed) });
    await staging.operator.untilSettled();
    expect(await staging.halo.get("key")).toBe("kept");
  }));

test("it refuses a file beside the application that deploys a Worker of the same name in another account", () =>
  withLostStaging(async (staging) => {
    mkdirSync("halo");
    writeFileSync("halo/wrangler.jsonc", JSON.stringify({ ...configuration(), main: "../index.ts", account_id: "b" }));
    const services = [{ binding: "HALO", service: "app", entrypoint: "HaloEntrypoint" }];
    writeFileSync("wrangler.jsonc", JSON.stringify({ name: "shop", account_id: "a", services }));
    const { status, stderr } = await runInProject({ app: staging }, [...RECOVER, "--yes"]);
    expect([status, stderr, deployedWith()]).toEqual([
      EXIT.usage,
      expect.stringContaining("another account"),
      undefined,
    ]);
  }));

test("with only a URL, it prints the command for an environment that only the Worker beside the application has", () =>
  withLostStaging(async (staging) => {
    mkdirSync("halo");
    writeFileSync("halo/wrangler.jsonc", JSON.stringify({ ...configuration(), main: "../index.ts" }));
    writeFileSync("wrangler.jsonc", JSON.stringify({ name: "shop" }));
    const { stdout } = await runInProject({ "app-staging": staging }, [...RECOVER, "--env", "staging"], WITH_URL);
    expect(stdout).toMatch(/npx wrangler deploy -c halo\/wrangler.jsonc .*--env staging/);
  }));

test("it deploys a file in another folder only with a named account, or from the project's folder for Halo", () =>
  withLostStaging(async (staging) => {
    const run = async (folder: string, fields = {}, variables = {}) => {
      mkdirSync(folder, { recursive: true });
      const file = `${folder}/other.jsonc`;
      writeFileSync(file, JSON.stringify({ ...configuration(), main: resolve("index.ts"), ...fields }));
      return (await runInProject({ app: staging }, [...RECOVER, "--config", file], variables)).stderr;
    };
    expect(await run("prod")).toContain("prod/other.jsonc names no account");
    expect(await run("prod/halo")).toContain("names no account");
    expect(await run("prod", { account_id: "a" })).toContain("Permanently abandon");
    expect(await run("prod", {}, { CLOUDFLARE_ACCOUNT_ID: "a" })).toContain("Permanently abandon");
    expect(await run("halo")).toContain("Permanently abandon");
    expect(await run(".")).toContain("Permanently abandon");
  }));

test("it refuses a .env file that would send the deployment elsewhere than the binding", () =>
  withLostStaging(async (staging) => {
    for (const name of ["CLOUDFLARE_ENV", "CLOUDFLARE_ACCOUNT_ID"]) vi.stubEnv(name, undefined);
    onTestFinished(() => void vi.unstubAllEnvs());
    const run = (...flags: string[]) =>
      runInProject({ app: staging, "app-staging": staging }, [...RECOVER, ...flags], process.env);
    mkdirSync("other");
    writeFileSync("other/wrangler.jsonc", JSON.stringify({ ...configuration(), main: "../index.ts" }));
    writeFileSync("other/.env", "CLOUDFLARE_ENV=staging\n");
    const other = ["--remote", "--config", "other/wrangler.jsonc"];
    expect((await run(...other)).stderr).toContain("other/.env sets CLOUDFLARE_ENV");
    expect((await run(...other, "--env", "staging")).stderr).toContain("names no account");
    writeFileSync("other/.env", "CF_ACCOUNT_ID=b\n");
    expect((await run(...other)).stderr).toContain("other/.env sets CF_ACCOUNT_ID");

    writeFileSync(".env.staging", "CLOUDFLARE_ACCOUNT_ID=b\n");
    vi.stubEnv("CLOUDFLARE_ENV", "staging");
    const { status, stderr } = await run("--remote", "--yes");
    expect([status, deployedWith()]).toEqual([EXIT.usage, undefined]);
    expect(stderr).toContain(".env.staging sets CLOUDFLARE_ACCOUNT_ID");
    expect((await run("--remote", "--env", "staging")).stderr).toContain("Permanently abandon");
  }));

test("after a rehearsal, doctor does not advise copying the incarnation behind a URL into production", () =>
  withLostStaging(async (staging) => {
    const run = (args: string[], environment = {}) => runInProject({ "app-staging": staging }, args, environment);
    const before = readFileSync("wrangler.jsonc");
    await run([...RECOVER, "--yes", "--env", "staging"]);
    await staging.operator.untilSettled();
    expect((await run(["doctor"], WITH_URL)).stdout).toMatch(/HALO_INCARNATION is 1\n *→ check with --remote/);
    writeFileSync("wrangler.jsonc", before);
    expect((await run(["doctor", "--env", "staging"])).stdout).toMatch(/HALO_INCARNATION is 1\n *→ use the deployed/);
  }));

test.for([
  { service: "app-halo", fields: {}, line: /✗ incarnation .* is 1\n *→ use the deployed/ },
  {
    service: "app-halo-dev",
    fields: {},
    line: /- incarnation .* leads to app-halo-dev, but the file deploys app-halo\n/,
  },
  { service: "app-halo", fields: { account_id: "b" }, line: /- incarnation .* app-halo in another account\n/ },
])(
  "doctor compares incarnations only with the Worker that the file deploys: $service $fields",
  ({ service, fields, line }) =>
    withLostStaging(async (bound) => {
      bound.deployment.deploy({ ...VARIABLES, HALO_HOME: "weur:enam", HALO_INCARNATION: "2:enam" });
      await bound.operator.untilSettled();
      mkdirSync("halo");
      const halo = { ...configuration(), name: "app-halo", main: "../index.ts", ...fields };
      writeFileSync("halo/wrangler.jsonc", JSON.stringify(halo));
      const services = [{ binding: "HALO", service, entrypoint: "HaloEntrypoint" }];
      writeFileSync(
        "wrangler.jsonc",
        JSON.stringify({ name: "app", compatibility_date: "2026-11-01", account_id: "a", services }),
      );
      expect((await runInProject({ [service]: bound }, ["doctor"])).stdout).toMatch(line);
    }),
);

test("doctor compares a cluster with the environment that a .env file selects for its binding", () =>
  withLostStaging(async (staging) => {
    vi.stubEnv("CLOUDFLARE_ENV", undefined);
    onTestFinished(() => void vi.unstubAllEnvs());
    const run = (...args: string[]) => runInProject({ "app-staging": staging }, args, process.env);
    await run(...RECOVER, "--yes", "--env", "staging");
    await staging.operator.untilSettled();
    // The URL must not become the target, because no other command takes it from this file.
    writeFileSync(".env", "CLOUDFLARE_ENV=staging\nHALO_URL=https://other.test\n");
    vi.stubEnv("HALO_URL", undefined);
    const { output } = await run("doctor");
    expect(output).toMatch(/reachable +the deployed Worker app-staging answered/);
    expect(output).not.toContain("HALO_INCARNATION");
  }));

test("after a local rehearsal, doctor does not advise copying its incarnation into production", () =>
  withLostStaging(async (local) => {
    const run = (...args: string[]) => runInProject({ app: local }, [...args, "--local"]);
    const { stdout } = await run(...RECOVER, "--yes");
    const printed = [...stdout.matchAll(/--var (\w+):(\S+)/g)].map(([, name, value]) => [name, value]);
    local.deployment.deploy({ ...VARIABLES, ...Object.fromEntries(printed) });
    await local.operator.untilSettled();
    expect((await run("doctor")).stdout).toMatch(/is 1\n *→ check with --remote first, because the local Worker app/);
  }));

test("with a named pipe as .env, a command needs --env, and only a recovery itself needs the account", () =>
  withLostStaging(async (staging) => {
    vi.stubEnv("CLOUDFLARE_ENV", undefined);
    onTestFinished(() => void vi.unstubAllEnvs());
    execFileSync("mkfifo", [".env"]);
    const run = (...args: string[]) => runInProject({ app: staging, "app-staging": staging }, [...args, "--remote"]);
    const purge = await run("purge", "--all", "--yes");
    expect([purge.status, purge.stderr]).toEqual([EXIT.usage, expect.stringContaining("name the environment with")]);
    expect((await run(...RECOVER, "--dry-run", "--env", "")).status).toBe(EXIT.ok);
    const { status, stderr } = await run(...RECOVER, "--yes", "--env", "staging");
    expect([status, deployedWith()]).toEqual([EXIT.usage, undefined]);
    expect(stderr).toContain(".env is a named pipe, which could send the deployment elsewhere");
  }));

test.for([["--offline"], ["--url", ORIGIN]])("doctor %s opens no binding, and so ignores the .env file", (flags) =>
  withLostStaging(async (staging) => {
    vi.stubEnv("CLOUDFLARE_ENV", undefined);
    onTestFinished(() => void vi.unstubAllEnvs());
    writeFileSync(".env", "CLOUDFLARE_ENV=missing\n");
    const { stdout } = await runInProject({ app: staging }, ["doctor", ...flags], { HALO_TOKEN: TOKEN });
    expect(stdout).toContain("✓ configuration");
  }),
);
