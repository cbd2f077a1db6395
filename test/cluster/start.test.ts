// `npm start` as a new user meets it: the printed lines pasted into a shell, Ctrl-C, a second start with the data of the
// first, and one clear line where the options make no cluster.

import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { getDefaultDevRegistryPath } from "miniflare";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { getPlatformProxy } from "wrangler";
import { Halo, type HaloBinding } from "../../client/index.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { Runtime } from "../../tools/local/runtime/runtime.ts";
import { until } from "../../tools/local/until.ts";
import { homeIn } from "../support/home.ts";
import { LONG_TIMEOUTS, TIMEOUT_MS } from "../support/real-time.ts";
import { Command, pasteIntoShell } from "./support/command.ts";

const START = "tools/start/main.ts";
const CLUSTER = "tools/local/main.ts";
const TEST_TIMEOUT_MS = 120_000;

describe("npm start", () => {
  let directory: string;
  let started: Command | undefined;

  beforeEach(async () => {
    directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  });

  afterEach(async () => {
    await started?.dispose();
    await rm(directory, { recursive: true, force: true });
  });

  async function start(environment: Record<string, string> = {}, ...more: string[]): Promise<readonly string[]> {
    const options = ["--data", directory, "--port", String(await freePort()), ...more];
    started = new Command("npm", ["start", "--", ...options], {
      HALO_DEADLINE_MS: LONG_TIMEOUTS.HALO_DEADLINE_MS,
      ...homeIn(directory),
      ...environment,
    });
    await started.untilOutput(/Ctrl-C to stop/);
    return started.output.split("\n").filter((line) => line.trim().startsWith("curl "));
  }

  async function end(): Promise<number | NodeJS.Signals | null> {
    started?.pressCtrlC();
    return (await started?.untilEnd()) ?? null;
  }

  test(
    "prints three curl lines that work as pasted, ends by Ctrl-C, and keeps data and token",
    async () => {
      // A start that has failed leaves this file, which must not count as the data of one process.
      await mkdir(path.join(directory, "data/do/halo-HaloReplica"), { recursive: true });
      await writeFile(path.join(directory, "data/do/halo-HaloReplica/metadata.sqlite"), "");
      const [put = "", get = "", count = ""] = await start();
      expect(started?.output).toContain("4 shards × 3 replicas in 3 processes");
      // Without a terminal, the command only serves.
      expect(started?.output).not.toContain("kill the leader");
      expect(await curl(put)).toMatch(/^HTTP\/1\.1 20[14] /);
      expect(await curl(get)).toMatch(/^HTTP\/1\.1 200 [\s\S]*Hello, Halo/m);
      expect(await curl(count)).toMatch(/\r\n\r\n\{"count":1\}\n$/);
      const url = /http:\S+?:\d+/.exec(get)?.[0] ?? "";
      const page = await fetch(url);
      expect([page.status, page.url]).toEqual([200, `${url}/console`]);

      for (const command of [START, CLUSTER]) {
        const second = new Command(process.execPath, [command, "--data", directory]);
        onTestFinished(() => second.dispose());
        expect(await second.untilEnd()).toBe(1);
        expect(second.output).toMatch(/^halo: .* is in use by another Halo: stop that one first.*\n$/);
      }
      await end();
      expect(started?.output).toContain("Stopped");
      await expect(fetch(url)).rejects.toThrow();

      expect(started?.output).not.toContain("warning: the existing data");
      for (const replicas of ["1", "5"]) {
        const [, getAgain = ""] = await start({}, "--replicas", replicas);
        expect(started?.output).toContain("warning: the existing data keeps its number of replicas");
        expect(tokenIn(getAgain)).toBe(tokenIn(get));
        expect(await curl(getAgain)).toContain("Hello, Halo");
        await end();
      }
    },
    TEST_TIMEOUT_MS,
  );

  test(
    "falls back to one process where several fail, says so, and finds that data again",
    async () => {
      // A process cannot create its folder where a file has that name.
      const obstacle = path.join(directory, "data", "halo-region-weur-1");
      await mkdir(path.dirname(obstacle));
      await writeFile(obstacle, "");
      const [put = ""] = await start({}, "--shards", "1");
      expect(started?.output).toMatch(/Halo runs in one process, because several processes failed \(.*EEXIST/);
      expect(await curl(put)).toMatch(/^HTTP\/1\.1 20[14] /);
      await end();

      await rm(obstacle);
      const [, get = ""] = await start({}, "--shards", "1");
      expect(started?.output).toContain("Halo runs in one process, because its data was written by one.");
      expect(await curl(get)).toContain("Hello, Halo");
      await end();
    },
    TEST_TIMEOUT_MS,
  );

  test(
    "recovers from the standby, whose region has no process of its own",
    async () => {
      const standby = { HALO_STANDBY: "enam", HALO_STANDBY_SECONDS: "1" };
      const [put = "", get = ""] = await start(standby, "--shards", "1");
      await curl(put);
      const standbys = get.replace("/v1/kv/greeting", "/admin/v1/standbys?region=enam");
      await expect.poll(() => curl(standbys)).toMatch(/"keys": ?1\b/);
      await end();

      const [, getAgain = ""] = await start(
        { ...standby, HALO_INCARNATION: "2:enam", HALO_HOME: "enam" },
        "--shards",
        "1",
      );
      expect(await curl(getAgain)).toContain("Hello, Halo");
      await end();
    },
    TEST_TIMEOUT_MS,
  );

  test(
    "ends with npm, which passes a SIGTERM to nobody",
    async () => {
      const [, get = ""] = await start();
      if (started !== undefined) process.kill(started.pid, "SIGTERM");
      // Its output is closed when the last process that may write there has ended.
      await started?.untilEnd();
      expect(started?.output).toContain("Stopped");
      await expect(fetch(/http:\S+?:\d+/.exec(get)?.[0] ?? "")).rejects.toThrow();
    },
    TEST_TIMEOUT_MS,
  );

  test.each([
    ["several processes", []],
    ["one process", ["--replicas", "1"]],
  ])(
    "Workers in Wrangler and in Miniflare, which Vite uses, reach a cluster of %s through a service binding",
    async (_, options) => {
      await start({}, ...options);
      for (const [name, value] of Object.entries(homeIn(directory))) vi.stubEnv(name, value);
      // Miniflare would download an example of `request.cf`.
      vi.stubEnv("CLOUDFLARE_CF_FETCH_ENABLED", "false");
      onTestFinished(() => void vi.unstubAllEnvs());
      const port = await freePort();
      const binding = { binding: "HALO", service: "halo", entrypoint: "HaloEntrypoint" };
      const workerPath = await buildWorker("test/cluster/support/binding/guest.ts");
      const session = {
        name: "session",
        workerPath,
        compatibilityDate: "2026-11-01",
        compatibilityFlags: [],
        vars: {},
      };
      const runtime = await Runtime.start(
        {
          ...session,
          dataDir: path.join(directory, "session"),
          port: 0,
          registryDir: getDefaultDevRegistryPath(),
          guests: [{ ...session, name: "guest", services: [binding], port }],
        },
        { runDir: path.join(directory, "session"), logFile: path.join(directory, "session.log") },
      );
      try {
        const stored = await fetch(`http://${LOOPBACK}:${port}/blob`, { method: "POST", body: "from another session" });
        expect([stored.status, await stored.text()]).toEqual([200, "from another session"]);
        const configPath = path.join(directory, "wrangler.json");
        await writeFile(configPath, JSON.stringify({ compatibility_date: "2026-11-01", services: [binding] }));
        const { env, dispose } = await getPlatformProxy<{ HALO: HaloBinding }>({ configPath, persist: false });
        const halo = new Halo({ binding: env.HALO, deadlineMs: TIMEOUT_MS });
        expect(await halo.increment("visits").finally(dispose)).toBe(1);
      } finally {
        await runtime.stop();
        await end();
      }
    },
    TEST_TIMEOUT_MS,
  );

  test(
    "takes what namespaces may hold from the environment",
    async () => {
      const [put = ""] = await start({
        HALO_NAMESPACES: '{"small": {"maxValueBytes": 5}, "full": {"quotaBytesPerShard": 1, "evict": false}}',
      });
      const output = await curl(`${put} -H 'Halo-Namespace: small'`);
      expect(output).toMatch(/^HTTP\/1\.1 413 [\s\S]*the limit of its namespace/);
      expect(await curl(`${put} -H 'Halo-Namespace: full'`)).toMatch(/^HTTP\/1\.1 507 [\s\S]*problems\/storage-full/);
      expect(await curl(put)).toMatch(/^HTTP\/1\.1 20[14] /);
      await end();
    },
    TEST_TIMEOUT_MS,
  );

  const REFUSED = [
    { options: ["--shards", "0"], problem: /HALO_SHARDS is "0": expected a whole number/ },
    { options: ["--replicas", "2"], problem: /HALO_REPLICAS is "2": expected one of/ },
    { options: ["--port", "http"], problem: /--port is "http": expected a whole number/ },
    { options: ["--shards", "1", "--shards=2"], problem: /^halo: --shards is repeated, but takes one value/ },
    { options: ["--shrads", "4"], problem: /Unknown option '--shrads'/ },
    { options: [], problem: /^halo: HALO_NAMESPACES: it is not JSON/, variables: { HALO_NAMESPACES: "{" } },
    {
      options: [],
      problem: /^halo: HALO_STORAGE_BYTES_MAX is "1e9": expected a whole number of bytes/,
      variables: { HALO_STORAGE_BYTES_MAX: "1e9" },
    },
  ];
  for (const { options, problem, variables = {} } of REFUSED) {
    test(
      `stops with one clear line at ${[...options, ...Object.keys(variables)].join(" ")}`,
      async () => {
        started = new Command(process.execPath, [START, "--data", directory, ...options], variables);
        expect(await started.untilEnd()).toBe(1);
        expect(started.output.trim().split("\n")).toEqual([expect.stringMatching(problem)]);
      },
      TEST_TIMEOUT_MS,
    );
  }
});

/** Returns the output of a printed `curl` line with its headers. It repeats the line after 503, as a user would. */
function curl(line: string): Promise<string> {
  const answered = async () => {
    const { status, output } = await pasteIntoShell(`${line} -i`);
    return status === 0 && !output.startsWith("HTTP/1.1 503") && output;
  };
  return until(`${line} is answered`, answered, { timeoutMs: TIMEOUT_MS });
}

function tokenIn(line: string): string | undefined {
  return /Bearer ([^']+)/.exec(line)?.[1];
}
