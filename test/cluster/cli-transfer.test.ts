// `halo-cache export` and `halo-cache import` between real clusters of different shapes: what arrives, and what a file that is not whole does.

import { execFile } from "node:child_process";
import { copyFile, mkdir, readdir, readFile, rename, stat, truncate, writeFile } from "node:fs/promises";
import path from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { bytes, type Halo, text } from "../../client/index.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { until } from "../../tools/local/until.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clientOf, startCluster } from "./support/cluster.ts";
import { type Ran, runHalo } from "./support/halo-command.ts";

const SMALL_KEYS = 20;
const SMALL = Array.from({ length: SMALL_KEYS }, (_, at) => [`small/${at}`, `value ${at}`] as const);
/** More than fits into one line of the file. */
const LARGE = new Uint8Array(1_500_000).map((_, at) => at % 251);

describe("a cluster's values, exported and imported into a cluster of another shape", () => {
  let directory: string;
  let file: string;
  let from: TemporaryCluster;
  let to: TemporaryCluster;

  beforeAll(async () => {
    from = await startCluster({ shards: 2 });
    to = await startCluster({ replicas: 1 });
    ({ directory } = from);
    file = path.join(directory, "backup.ndjson");
    const halo = clientOf(from);
    await halo.setMany(SMALL, text);
    await halo.set("tagged", "x", text, { ttlMs: 3_600_000, tags: ["one"], metadata: "mine" });
    await halo.set("large", LARGE, bytes);
    await halo.namespace("shop").set("\u001b[2J", "y", text);
    const done = await run(from, ["export", file]);
    expect([done.status, done.stdout], done.stderr).toEqual([
      EXIT.ok,
      `23 entries in ${file}, from all namespaces, complete and verified\n`,
    ]);
  });

  afterAll(async () => {
    await Promise.all([from, to].map((cluster) => cluster?.stop()));
  });

  function run(cluster: TemporaryCluster, args: readonly string[]): Promise<Ran> {
    const environment = { HALO_URL: cluster.url, HALO_TOKEN: cluster.token, XDG_CONFIG_HOME: directory };
    return runHalo(args, { environment });
  }

  test("the file is for its owner only, and not overwritten", async () => {
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    const before = await readFile(file);
    const { status, stderr } = await run(from, ["export", file]);
    expect([status, stderr]).toEqual([EXIT.conflict, expect.stringContaining("--force")]);
    expect(await readFile(file)).toEqual(before);
  });

  test("an export that was cut goes on, and is whole then", async () => {
    const cut = path.join(directory, "cut.ndjson");
    await copyFile(file, cut);
    await truncate(cut, Math.floor((await stat(file)).size / 2));
    const refused = await run(to, ["import", cut]);
    expect([refused.status, refused.stderr]).toEqual([
      EXIT.failed,
      expect.stringMatching(/malformed-import.*nothing was sent/),
    ]);
    await rename(cut, `${cut}.partial`);
    expect((await run(from, ["export", cut, "--resume"])).stdout).toContain("23 entries");
    expect((await run(from, ["export", cut, "--resume"])).status).toBe(EXIT.conflict);
  });

  test("a file that was altered changes nothing", async () => {
    const altered = path.join(directory, "altered.ndjson");
    await writeFile(altered, (await readFile(file, "utf8")).replace('"tags":["one"]', '"tags":["two"]'));
    const { status, stderr } = await run(to, ["import", altered]);
    expect([status, stderr]).toEqual([EXIT.failed, expect.stringMatching(/checksum mismatch.*nothing was sent/)]);
    expect(await clientOf(to).count()).toBe(0);
  });

  test("everything arrives, with what belongs to it, and a second time changes nothing", async () => {
    const first = await run(to, ["import", file]);
    expect([first.status, first.stdout], first.stderr).toEqual([EXIT.ok, "23 stored, 0 skipped, 0 expired\n"]);
    const halo = clientOf(to);
    expect(await halo.count()).toBe(SMALL_KEYS + 2);
    await expectEntries(halo, SMALL);
    expect(await halo.getEntry("tagged", text)).toMatchObject({ value: "x", tags: ["one"], metadata: "mine" });
    expect((await halo.getEntry("tagged", text))?.lifetimeMs).toBeLessThanOrEqual(3_600_000);
    expect(Buffer.from((await halo.get("large", bytes)) ?? []).equals(LARGE)).toBe(true);
    expect(await halo.namespace("shop").get("\u001b[2J", text)).toBe("y");
    await halo.set("small/7", "newer", text);
    const second = await run(to, ["import", file, "--json"]);
    expect(JSON.parse(second.stdout)).toMatchObject({ entries: 23, stored: 0, skipped: 23 });
    expect(await halo.get("small/7", text)).toBe("newer");
  });

  test("the template's workflow makes an encrypted backup, and the commands of its README restore it", async () => {
    const template = (name: string) => readFile(path.join(projectRoot, "examples/template", name), "utf8");
    const workflow = await template(".github/workflows/backup.yml");
    const [, backup = "false"] = /run: \|\n((?: {10}.*\n)+)/.exec(workflow) ?? [];
    const [, artifact = ""] = / path: (.+)/.exec(workflow) ?? [];
    const [, restore = "false"] = /## Restore.*?```sh\n(.*?)```/s.exec(await template("README.md")) ?? [];
    const [runner, laptop] = [path.join(directory, "runner"), path.join(directory, "laptop")];
    for (const folder of [runner, laptop]) await mkdir(folder);
    const shell = (script: string, cwd: string, { url, token }: TemporaryCluster, passphrase = "a passphrase") => {
      const npx = `npx() { [ "$1" = halo-cache ]; shift; "${process.execPath}" "${projectRoot}/cli/halo.js" "$@"; }`;
      const cluster = { HALO_URL: url, HALO_TOKEN: token, XDG_CONFIG_HOME: directory };
      const env = { PATH: process.env.PATH, ...cluster, BACKUP_PASSPHRASE: passphrase };
      // GitHub runs a step with `bash -e`.
      return promisify(execFile)("bash", ["-e", "-c", `${npx}\n${script}`], { cwd, env });
    };

    await expect(shell(backup, runner, from, "")).rejects.toThrow("BACKUP_PASSPHRASE: is missing");
    expect(await readdir(runner)).toEqual([]);
    const sessions = Array.from({ length: 250 }, (_, at) => [`session/${at}`, `user ${at}`] as const);
    await clientOf(from).namespace("kv.sessions").setMany(sessions, text);
    await shell(backup, runner, from);
    await copyFile(path.join(runner, artifact), path.join(laptop, artifact));
    await expect(shell(restore, laptop, to, "another passphrase")).rejects.toThrow("gzip");
    expect((await shell(restore, laptop, to)).stdout).toBe("250 stored, 23 skipped, 0 expired\n");
    const restored = clientOf(to).namespace("kv.sessions");
    expect(await restored.count()).toBe(250);
    await expectEntries(restored, sessions);
    // The parts of the skipped large value are dead data.
    expect((await run(to, ["status"])).stdout).toMatch(/^kv\.sessions +at most 250 +at most \d/m);
  });

  test("while both clusters are written to: nothing that stands still is missing, nothing acknowledged is replaced", async () => {
    const still = Array.from({ length: STILL_KEYS }, (_, at) => [`still/${at}`, `still ${at}`] as const);
    const shared = Array.from({ length: WRITERS * KEYS_OF_WRITER }, (_, at) => [sharedKey(at), "of the file"] as const);
    await clientOf(from).setMany([...still, ...shared], text);
    const loaded = path.join(directory, "loaded.ndjson");

    const source = new Writers(from, (at) => `busy/${at}`);
    const exported = await run(from, ["export", loaded]).finally(() => source.stop());
    expect(exported.status, exported.stderr).toBe(EXIT.ok);
    expect(source.written).toBeGreaterThan(0);

    const target = new Writers(to, sharedKey);
    // So that some of the keys are there before their entries come, and others come first.
    await until("the first writes", () => target.acknowledged.size >= WRITERS || undefined, { timeoutMs: TIMEOUT_MS });
    const before = target.written;
    const imported = await run(to, ["import", loaded, "--json"]);
    const during = target.written - before;
    await target.stop();
    expect(imported.status, imported.stderr).toBe(EXIT.ok);
    const { entries, stored, skipped } = JSON.parse(imported.stdout) as Record<
      "entries" | "stored" | "skipped",
      number
    >;
    expect(during).toBeGreaterThan(0);
    expect(stored).toBeGreaterThanOrEqual(STILL_KEYS);
    expect(stored + skipped).toBe(entries);

    const valuesOf = async (keys: Iterable<string>) => {
      const found = await clientOf(to).getEntries([...keys], text);
      return found.map((entry) => entry?.value);
    };
    await expectEntries(clientOf(to), still);
    expect(await valuesOf(target.acknowledged.keys())).toEqual([...target.acknowledged.values()]);
    // What the source's writers changed meanwhile is in the file as it was at some moment, or not at all.
    const busy = await valuesOf(source.acknowledged.keys());
    const latest = [...source.acknowledged.values()];
    expect(busy.filter((value, at) => value !== undefined && Number(value) > Number(latest[at]))).toEqual([]);
  });
});

const STILL_KEYS = 3_000;
const WRITERS = 4;
const KEYS_OF_WRITER = 40;

async function expectEntries(halo: Halo, entries: readonly (readonly [string, string])[]): Promise<void> {
  const keys = entries.map(([key]) => key);
  expect(await halo.getMany(keys, text)).toEqual(entries.map(([, value]) => value));
}

function sharedKey(at: number): string {
  return `shared/${at}`;
}

/** Write numbers that grow, each to keys of its own, one after the other, until they are stopped. */
class Writers {
  /** By key: the last that was acknowledged. */
  readonly acknowledged = new Map<string, string>();
  written = 0;
  #isOver = false;
  readonly #loops: readonly Promise<void>[];

  constructor(cluster: TemporaryCluster, keyOf: (at: number) => string) {
    const halo = clientOf(cluster);
    this.#loops = Array.from({ length: WRITERS }, (_, writer) => this.#run(halo, writer, keyOf));
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #run(halo: Halo, writer: number, keyOf: (at: number) => string): Promise<void> {
    for (let turn = 0; !this.#isOver; turn++) {
      const key = keyOf(writer * KEYS_OF_WRITER + (turn % KEYS_OF_WRITER));
      // One whose fate is not known would make the last value unknown; the client repeats it, and what is left fails the test.
      await halo.set(key, String(turn), text);
      this.acknowledged.set(key, String(turn));
      this.written += 1;
    }
  }
}
