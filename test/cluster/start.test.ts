// `npm start` as a new user meets it: the printed lines pasted into a shell, Ctrl-C, a second start with the data of the
// first, and one clear line where the options make no cluster.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { buildWorker } from "../../tools/local/build.ts";
import { freePort, LOOPBACK } from "../../tools/local/ports.ts";
import { Runtime } from "../../tools/local/runtime/runtime.ts";
import { until } from "../../tools/local/until.ts";
import { LONG_TIMEOUTS, TIMEOUT_MS } from "../support/real-time.ts";
import { Command, pasteIntoShell } from "./support/command.ts";

const TEST_TIMEOUT_MS = 120_000;

describe("npm start", () => {
  let directory: string;
  let started: Command | undefined;

  beforeAll(async () => {
    directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  });

  afterEach(async () => {
    await started?.dispose();
  });

  afterAll(async () => {
    await rm(directory, { recursive: true, force: true });
  });

  async function start(environment: Record<string, string> = {}): Promise<readonly string[]> {
    const options = ["--data", directory, "--port", String(await freePort())];
    // Not the registry of the user who runs the tests.
    const registry = { CLOUDFLARE_DEV_REGISTRY_PATH: path.join(directory, "registry") };
    started = new Command("npm", ["start", "--", ...options], {
      HALO_DEADLINE_MS: LONG_TIMEOUTS.HALO_DEADLINE_MS,
      ...registry,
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
      const [put = "", get = "", status = ""] = await start();
      expect(await curl(put)).toMatch(/^HTTP\/1\.1 20[14] /);
      expect(await curl(get)).toMatch(/^HTTP\/1\.1 200 [\s\S]*Hello, Halo/m);
      const { shards } = JSON.parse((await pasteIntoShell(status)).output);
      expect(shards).toHaveLength(4);
      expect(shards[0].replicas).toHaveLength(3);
      const url = /http:\S+?:\d+/.exec(get)?.[0] ?? "";
      await end();
      expect(started?.output).toContain("Stopped");
      await expect(fetch(url)).rejects.toThrow();

      const [, getAgain = ""] = await start();
      expect(tokenIn(getAgain)).toBe(tokenIn(get));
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

  test(
    "a Worker in another development session reaches the cluster through a service binding",
    async () => {
      await start();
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
          registryDir: path.join(directory, "registry"),
          guests: [{ ...session, name: "guest", services: [binding], port }],
        },
        { runDir: path.join(directory, "session"), logFile: path.join(directory, "session.log") },
      );
      try {
        const stored = await fetch(`http://${LOOPBACK}:${port}/blob`, { method: "POST", body: "from another session" });
        expect([stored.status, await stored.text()]).toEqual([200, "from another session"]);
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
        started = new Command(process.execPath, ["tools/local/start.ts", "--data", directory, ...options], variables);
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
