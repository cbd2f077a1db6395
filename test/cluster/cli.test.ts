// The real `halo-cache` against a real cluster: what it prints, what it changes, and how it ends.

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cp, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { readSetting } from "../../settings/read.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { freePort } from "../../tools/local/ports.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import type { ClusterView, KeyView } from "../../worker/admin/admin-schemas.ts";
import { type HaloOptions, type Ran, runHalo } from "./support/halo-command.ts";

const START_TIMEOUT_MS = 60_000;

describe("halo-cache", () => {
  let directory: string;
  let cluster: LocalCluster;

  beforeAll(async () => {
    directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
    cluster = await startLocal({ shards: "2-3", persistTo: path.join(directory, "data"), token: newToken() });
    await untilAllAnswer(cluster, START_TIMEOUT_MS);
  });

  afterAll(async () => {
    await cluster?.stop();
    await rm(directory, { recursive: true, force: true });
  });

  function halo(args: readonly string[], options: HaloOptions = {}): Promise<Ran> {
    const environment = {
      HALO_URL: cluster.url,
      HALO_TOKEN: cluster.token,
      XDG_CONFIG_HOME: path.join(directory, "config"),
      ...options.environment,
    };
    return runHalo(args, { ...options, environment });
  }

  async function haloJson<T>(args: readonly string[], options: HaloOptions = {}): Promise<T> {
    const { status, stdout, stderr } = await halo([...args, "--json"], options);
    expect([status, stderr]).toEqual([EXIT.ok, ""]);
    return JSON.parse(stdout) as T;
  }

  /** A user's project with Halo alone. Returns its configuration. */
  async function copyTemplate(name: string): Promise<string> {
    await cp(path.join(projectRoot, "examples/template"), path.join(directory, name), { recursive: true });
    return path.join(directory, name, "wrangler.jsonc");
  }

  describe("status", () => {
    test("prints a line for each shard, and the cluster's view as JSON", async () => {
      const { status, stdout } = await halo(["status"]);
      expect(status).toBe(EXIT.ok);
      expect(stdout).toMatch(/^cluster\s+halo, version 0\.1\.0, epoch 0$/m);
      expect(stdout).toMatch(/^replicas\s+6 of 6 reachable, 2 shards$/m);
      expect(stdout.split("\n").filter((line) => /^ +[01] {2}active/.test(line))).toHaveLength(2);
      // Not a terminal: nothing is coloured.
      expect(stdout).not.toContain("\u001b");
      const view = await haloJson<{ shards: { replicas: unknown[] }[] }>(["status"]);
      expect(view.shards.map(({ replicas }) => replicas.length)).toEqual([3, 3]);
    });

    test("prints a line for each replica where that is asked for", async () => {
      const { stdout } = await halo(["status", "--replicas"]);
      expect(stdout.split("\n").filter((line) => /halo:halo:s[01]:r[012]:g1$/.test(line))).toHaveLength(6);
    });
  });

  describe("values", () => {
    test("are stored from an argument, standard input or a file, and come back byte for byte", async () => {
      const file = path.join(directory, "value.bin");
      const bytes = Buffer.from([0, 255, 27, 10]);
      await writeFile(file, bytes);
      expect((await halo(["set", "cli/a", "Grüße"])).stdout).toBe("created, version 1\n");
      expect((await halo(["set", "cli/b"], { stdin: "from stdin\n" })).status).toBe(EXIT.ok);
      expect((await halo(["set", "cli/c", "--file", file, "--type", "image/x"])).status).toBe(EXIT.ok);
      expect((await halo(["get", "cli/a"])).stdout).toBe("Grüße");
      expect((await halo(["get", "cli/b"])).stdout).toBe("from stdin\n");
      const copy = path.join(directory, "copy.bin");
      expect((await halo(["get", "cli/c", "--output", copy])).status).toBe(EXIT.ok);
      expect(await readFile(copy)).toEqual(bytes);
      expect(await haloJson(["get", "cli/c"])).toMatchObject({
        contentType: "image/x",
        value: { base64: bytes.toString("base64") },
      });
    });

    test("have their lifetime, tags and metadata", async () => {
      await halo(["set", "cli/full", "x", "--ttl", "2h", "-t", "one", "-t", "two", "--metadata", "mine"]);
      expect(await haloJson(["get", "cli/full", "--info"])).toMatchObject({
        lifetimeMs: 7_200_000,
        tags: ["one", "two"],
        metadata: "mine",
      });
    });

    test("are only stored where the condition holds", async () => {
      expect((await halo(["set", "cli/once", "1", "--if-absent"])).status).toBe(EXIT.ok);
      const { status, stderr } = await halo(["set", "cli/once", "2", "--if-absent"]);
      expect([status, stderr]).toEqual([
        EXIT.conflict,
        expect.stringMatching(/^halo-cache: precondition-failed: .*\n$/),
      ]);
      expect((await halo(["get", "cli/once"])).stdout).toBe("1");
    });

    test("of one namespace are not those of another", async () => {
      await halo(["set", "cli/ns", "x", "-n", "shop"]);
      expect((await halo(["get", "cli/ns"])).status).toBe(EXIT.notFound);
      expect((await halo(["get", "cli/ns", "-n", "shop"])).stdout).toBe("x");
    });

    test("that are not there end a get with 5 and one line", async () => {
      const { status, stdout, stderr } = await halo(["get", "cli/nothing"]);
      expect([status, stdout, stderr]).toEqual([
        EXIT.notFound,
        "",
        'halo-cache: not-found: there is no key "cli/nothing"\n',
      ]);
    });

    test("are listed page by page, to people without what a terminal would act on", async () => {
      await halo(["set", "scan/\u001b[2J", "x"]);
      await halo(["set", "scan/b", "x"]);
      const { stdout } = await halo(["scan", "scan/"]);
      expect(stdout).toContain("scan/\\x1b[2J");
      expect(stdout).not.toContain("\u001b");
      const raw = await halo(["scan", "scan/", "--null"]);
      expect(raw.stdout.split("\0").sort()).toEqual(["", "scan/\u001b[2J", "scan/b"]);
      const lines = (await halo(["scan", "scan/", "--json", "--limit", "1"])).stdout.trim().split("\n");
      const [first, more] = lines.map((line) => JSON.parse(line));
      const rest = await haloJson<{ key: string }>(["scan", "scan/", "--cursor", more.cursor]);
      expect([first.key, rest.key]).toEqual(["scan/\u001b[2J", "scan/b"]);
      expect(await haloJson(["count", "scan/"])).toEqual({ count: 2 });
      const range = ["scan/", "--start", "scan/a", "--end", "scan/c"];
      expect((await halo(["scan", ...range, "--reverse", "--keys"])).stdout).toBe("scan/b\n");
      expect(await haloJson(["count", ...range])).toEqual({ count: 1 });
    });

    test("are removed and purged", async () => {
      await halo(["set", "gone/a", "x"]);
      await halo(["set", "gone/b", "x", "-t", "tagged"]);
      await halo(["set", "gone/c", "x"]);
      expect(await haloJson(["del", "gone/a", "gone/none"])).toEqual({ removed: ["gone/a"], missing: ["gone/none"] });
      expect((await halo(["purge", "-t", "tagged"])).status).toBe(EXIT.ok);
      expect((await halo(["scan", "gone/", "--keys"])).stdout).toBe("gone/c\n");
      expect((await halo(["purge", "--prefix", "gone/"])).status).toBe(EXIT.ok);
      expect(await haloJson(["count", "gone/"])).toEqual({ count: 0 });
    });

    test("are not purged as a whole unless somebody says so", async () => {
      await halo(["set", "all", "x", "-n", "whole"]);
      const refused = await halo(["purge", "--all", "-n", "whole"]);
      expect([refused.status, refused.stderr]).toEqual([EXIT.usage, expect.stringContaining("--yes")]);
      expect((await halo(["get", "all", "-n", "whole"])).stdout).toBe("x");
      expect((await halo(["purge", "--all", "-n", "whole", "--yes"])).status).toBe(EXIT.ok);
      expect((await halo(["get", "all", "-n", "whole"])).status).toBe(EXIT.notFound);
    });
  });

  describe("failures", () => {
    test("of the command line end with 2 and one line", async () => {
      for (const args of [
        ["frob"],
        ["get"],
        ["set", "k", "v", "--ttl", "soon"],
        ["get", "k", "-c", "sure"],
        ["purge"],
        ["set", "", "x"],
      ]) {
        const { status, stderr } = await halo(args);
        expect([status, stderr], args.join(" ")).toEqual([EXIT.usage, expect.stringMatching(/^halo-cache: [^\n]+\n$/)]);
      }
    });

    test("of the token end with 4, and nobody sees it", async () => {
      const { status, stdout, stderr } = await halo(["status"], { environment: { HALO_TOKEN: "not-the-token" } });
      expect([status, stdout]).toEqual([EXIT.unauthorized, ""]);
      expect(stderr).toMatch(/^halo-cache: unauthorized: [^\n]+\n$/);
      expect(stderr).not.toContain("not-the-token");
    });

    test("to reach anybody end with 3, of a change too: it was never sent", async () => {
      const environment = { HALO_URL: `http://127.0.0.1:${await freePort()}` };
      for (const args of [["status"], ["set", "k", "v"]]) {
        const { status, stderr } = await halo(args, { environment });
        expect([status, stderr]).toEqual([
          EXIT.unreachable,
          expect.stringMatching(/^halo-cache: not-reachable: .*ECONNREFUSED\n$/),
        ]);
      }
    });
  });

  describe("the shape of the cluster", () => {
    test("is planned without being changed, changed while somebody watches, and changed back", async () => {
      const plan = await halo(["resize", "3", "--dry-run"]);
      expect(plan.stdout).toMatch(/341 slots would move/);
      expect(plan.stdout).toContain("nothing was changed");
      expect((await haloJson<{ epoch: number }>(["status"])).epoch).toBe(0);

      const added = await halo(["resize", "3", "--wait"]);
      expect([added.status, added.stderr]).toEqual([EXIT.ok, expect.stringMatching(/100 %[\s\S]*done, epoch \d+\n$/)]);
      const { shards, moves } = await haloJson<ClusterView>(["status"]);
      expect(shards[2]?.slots).toBeGreaterThan(0);
      expect(moves).toEqual({ pending: [], cancelled: [] });

      expect((await halo(["resize", "2", "--wait"])).status).toBe(EXIT.ok);
      expect((await haloJson<ClusterView>(["status"])).shards).toHaveLength(2);
    });

    test("is left alone where the change makes no sense, or was decided for another epoch", async () => {
      const { epoch } = await haloJson<ClusterView>(["status"]);
      const CASES = [
        [["resize", "9"], EXIT.usage, /HALO_SHARDS allows 2 to 3, got 9/],
        [["resize", "many"], EXIT.usage, /many/],
        [["resize", "2"], EXIT.conflict, /nothing-to-change/],
        [["resize", "3", "--epoch", String(epoch + 1)], EXIT.conflict, /epoch-conflict/],
        [["replica", "replace", "0", "9", "-y"], EXIT.usage, /has no replica 9/],
      ] as const;
      for (const [args, exitCode, line] of CASES) {
        const { status, stderr } = await halo(args);
        expect([status, stderr], args.join(" ")).toEqual([exitCode, expect.stringMatching(line)]);
      }
      expect((await haloJson<ClusterView>(["status"])).epoch).toBe(epoch);
    });

    test("leadership is handed over, and a key is shown as each replica has it", async () => {
      const key = "inspect/\u001b[2J";
      await halo(["set", key, "x", "-t", "seen"]);
      const before = await haloJson<KeyView>(["inspect", key]);
      expect(before.entry).toMatchObject({ size: 1, tags: ["seen"] });
      const heir = before.replicas.findIndex(({ role }) => role === "follower");
      const to = String(heir);
      const transfer = await haloJson<{ leader: string }>(["replica", "transfer", String(before.shard), to]);
      expect(transfer.leader).toBe(before.replicas[heir]?.name);
      const { status, stdout } = await halo(["inspect", key]);
      expect([status, stdout]).toEqual([EXIT.ok, expect.stringContaining(`${transfer.leader}  leader`)]);
      expect(stdout).toContain("inspect/\\x1b[2J");
      expect((await halo(["inspect", "inspect/none"])).status).toBe(EXIT.notFound);
      expect(await haloJson(["hot-keys"])).toEqual({ keys: expect.any(Array) });
    });

    test("a replica is replaced, and the command waits until the new one votes", async () => {
      const { status } = await halo(["replica", "replace", "0", "1", "--yes", "--wait"]);
      expect(status).toBe(EXIT.ok);
      const { shards, underReplicated } = await haloJson<ClusterView>(["status"]);
      expect(shards[0]?.replicas.find(({ replica }) => replica === 1)?.generation).toBeGreaterThan(1);
      expect(underReplicated).toEqual([]);
    });
  });

  describe("doctor", () => {
    test("finds nothing wrong with a healthy cluster, and says what each check has seen", async () => {
      // The configuration that this cluster would have been deployed from.
      const file = await copyTemplate("checked");
      const size = ["--plan", "paid", "--shards", "2-3"];
      expect((await halo(["init", "--config", file, ...size])).status).toBe(EXIT.ok);
      const { status, stdout } = await halo(["doctor", "--config", file]);
      expect(status, stdout).toBe(EXIT.ok);
      for (const name of ["configuration", "reachable", "token", "version", "replication", "replicas", "clock"]) {
        expect(stdout).toMatch(new RegExp(`^✓ ${name} `, "m"));
      }
      expect(stdout).toMatch(/^\d+ checks, 0 failed, \d+ warnings?$/m);
    });

    test("ends with what is wrong, and says what to do", async () => {
      const wrong = await halo(["doctor", "--json"], { environment: { HALO_TOKEN: "not-the-token" } });
      const { ok, checks } = JSON.parse(wrong.stdout);
      expect([wrong.status, ok]).toEqual([EXIT.unauthorized, false]);
      expect(checks.at(-1)).toMatchObject({
        name: "token",
        verdict: "fail",
        advice: expect.stringMatching(/observe or admin scope/),
      });
      const environment = { HALO_URL: `http://127.0.0.1:${await freePort()}` };
      const gone = await halo(["doctor"], { environment });
      expect([gone.status, gone.stdout]).toEqual([
        EXIT.unreachable,
        expect.stringMatching(/^✗ reachable .*ECONNREFUSED/m),
      ]);
    });
  });

  test("slow-log shows what took long, and where it was measured", async () => {
    // Whether anything took long is the machine's affair.
    const { entries } = await haloJson<{ entries: unknown[] }>(["slow-log", "--limit", "5"]);
    expect(entries.length).toBeLessThanOrEqual(5);
    const shown = await halo(["slow-log"]);
    expect([shown.status, `${shown.stdout}${shown.stderr}`]).toEqual([
      EXIT.ok,
      expect.stringMatching(/^TIME +MS |no slow requests/),
    ]);
    expect((await halo(["slow-log", "--limit", "0"])).status).toBe(EXIT.usage);
  });

  test("background work is held up for a while, seen by the doctor, and goes on", async () => {
    expect((await halo(["pause", "--for", "10m"])).stderr).toMatch(/paused until \d{4}-/);
    expect((await halo(["doctor"])).stdout).toMatch(/background work is paused/);
    expect((await halo(["resume"])).stderr).toMatch(/background work resumed/);
    expect((await halo(["doctor"])).stdout).not.toMatch(/background work is paused/);
  });

  test("replicas that hold the same are found to agree", async () => {
    await halo(["set", "verified", "x"]);
    const { status, stdout } = await halo(["verify"]);
    expect([status, stdout]).toEqual([EXIT.ok, expect.stringMatching(/ yes$/m)]);
    expect(stdout).not.toMatch(/ no, in /);
  });

  describe("a new user", () => {
    test("gets a configuration that the doctor passes, and tokens that only they can read", async () => {
      const file = await copyTemplate("new");
      const init = await halo(["init", "--config", file, "--name", "my-cache", "--plan", "paid"]);
      expect(init.status, init.stderr).toBe(EXIT.ok);
      expect(init.stdout).toMatch(/npx wrangler deploy --config \S+ --secrets-file \S+/);
      const secrets = await readFile(path.join(directory, "new", ".halo", "secrets.json"), "utf8");
      expect(init.stdout).not.toContain(JSON.parse(secrets).HALO_TOKEN);
      const doctor = await halo(["doctor", "--offline", "--strict", "--config", file]);
      expect([doctor.status, doctor.stdout]).toEqual([EXIT.ok, expect.stringContaining("1 to 64 shards × 3 replicas")]);
    });

    test("gets a limited token whose entry the Worker's own parser takes", async () => {
      const list = path.join(directory, "tokens.json");
      const made = await haloJson<{ token: string; entry: { sha256: string } }>([
        "token",
        "new",
        "ci",
        "-s",
        "read,write",
        "--expires",
        "90d",
        "--prefix",
        "ci/",
        "--list",
        list,
      ]);
      const read = readSetting("HALO_TOKENS", await readFile(list, "utf8"));
      expect(read).toMatchObject({
        ok: true,
        value: [{ sha256: createHash("sha256").update(made.token).digest("hex") }],
      });
      const refused = await halo(["token", "new", "ci", "-s", "admin", "--prefix", "x", "--list", list]);
      expect([refused.status, refused.stdout]).toEqual([EXIT.usage, ""]);
      expect(JSON.parse(await readFile(list, "utf8"))).toHaveLength(1);
    });

    test("has commands and options completed by their shell", async () => {
      for (const shell of ["bash", "zsh", "fish"])
        expect((await halo(["completion", shell])).stdout).toContain("halo-cache");
      expect((await halo(["complete", "--", "replica", ""])).stdout).toMatch(/^replace\t/m);
      expect((await halo(["complete", "--", "scan", "--"])).stdout).toMatch(/^--limit\t/m);
    });
  });

  test("a reader that has seen enough is no error", async () => {
    for (let at = 0; at < 3; at++) await halo(["set", `pipe/${at}`, "x"]);
    const env = { ...process.env, HALO_URL: cluster.url, HALO_TOKEN: cluster.token };
    const line = `"${process.execPath}" cli/halo.js scan pipe/ --json --limit 3 | true; echo "$PIPESTATUS"`;
    const { stdout, stderr } = spawnSync("bash", ["-c", line], { env, encoding: "utf8" });
    expect([stdout, stderr]).toEqual(["0\n", ""]);
  });
});
