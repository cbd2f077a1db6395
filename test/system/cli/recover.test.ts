// `halo-cache recover`: what it says before it acts, and what it changes.

import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { PassThrough } from "node:stream";
import { describe, expect, test } from "vitest";
import { checkIncarnation, checkStandby } from "../../../cli/doctor/standby.ts";
import { editedText } from "../../../cli/project/configuration.ts";
import { parseToml } from "../../../cli/project/toml.ts";
import { deployWithWrangler } from "../../../cli/project/wrangler.ts";
import { changesFor, lossText, recover, refuseWithoutStandbys, variablesFor } from "../../../cli/recover.ts";
import { parseNumber } from "../../../cli/shard-arguments.ts";
import { Output } from "../../../cli/terminal/output.ts";
import { firstEpochOf, INCARNATIONS_MAX } from "../../../routing/topology/incarnation.ts";
import { clusterOf } from "../../../settings/cluster.ts";
import { readSettings } from "../../../settings/read.ts";
import { shardView } from "../../unit/cli/view.ts";

const NOW_MS = 1_800_000_000_000;
const copy = (shard: number, index: number, agoMs: number) => ({
  shard,
  index,
  writtenAt: index === 0 ? 0 : NOW_MS - agoMs,
  keys: index,
});

test("it says how much may be missing, by the shard whose copy is the oldest", () => {
  const standbys = [copy(0, 7, 12_000), copy(1, 9, 48_000)];
  expect(lossText({ recordedAt: NOW_MS, standbys, abandoned: [] })).toBe("the writes of the last 48s");
});

test("it says which shards have no copy at all", () => {
  const standbys = [copy(0, 7, 12_000), copy(1, 0, 0)];
  expect(lossText({ recordedAt: NOW_MS, standbys, abandoned: [] })).toBe(
    "the writes of the last 12s and all data of 1 shard",
  );
});

test("it names the slots that may have lost data, by the shard that keeps them", async () => {
  const printed = async (slotsAtRisk: readonly object[]) => {
    const stream = new PassThrough();
    const view = {
      recordedAt: NOW_MS,
      incarnation: 1,
      epoch: 2,
      standbys: [copy(0, 7, 12_000)],
      slotsAtRisk,
      silent: [],
      abandoned: [],
    };
    const session = {
      out: new Output({ stdout: stream as never, stderr: stream as never, isJson: false }),
      surroundings: { environment: {} },
      target: async () => ({ url: "http://127.0.0.1" }),
      admin: async () => ({ read: async () => view }),
    };
    await recover(session as never, { from: "enam", dryRun: true });
    return String(stream.read());
  };
  const text = await printed([3, 4, 5, 6, 9].map((slot) => ({ slot, owner: slot === 6 ? 1 : 0 })));
  expect(text).toContain("warning: 5 slots moved shortly before the loss and may have lost data");
  expect(text).toContain("  shard 0 keeps 3-5,9\n  shard 1 keeps 6\n");
  expect(await printed([])).not.toContain("warning");
});

test("it refuses a region that has no data at all", () => {
  expect(() => refuseWithoutStandbys({ standbys: [copy(0, 0, 0), copy(1, 0, 0)], abandoned: [] }, "oc")).toThrow(
    "oc has no standby",
  );
  expect(() => refuseWithoutStandbys({ standbys: [copy(0, 0, 0), copy(1, 3, 9)], abandoned: [] }, "oc")).not.toThrow();
});

test("its variables are valid settings of a cluster that lives in the new home", () => {
  const read = readSettings({ HALO_REPLICAS: "3", ...variablesFor(2, "enam", [], "weur:enam") });
  expect(read.ok && clusterOf(read.settings)).toMatchObject({ incarnation: 2, regions: ["enam", "enam", "enam"] });
});

test("it never deploys an incarnation that the settings refuse", () => {
  expect(readSettings(variablesFor(INCARNATIONS_MAX, "enam", [], "weur:enam")).ok).toBe(true);
  expect(() => variablesFor(INCARNATIONS_MAX + 1, "enam", [], "weur:enam")).toThrow("at most 199 times");
});

test("--epoch accepts the epochs of the last incarnation", () => {
  const last = firstEpochOf(INCARNATIONS_MAX + 1) - 1;
  expect(parseNumber(String(last))).toBe(last);
});

test("it changes those variables of the configuration that would keep the old home, and no others", () => {
  const text = '[vars]\nHALO_SHARDS = "4"\nHALO_HOME = "weur" # near us\nHALO_PLACEMENT = "spread"\n';
  const config = parseToml(text);
  const changes = changesFor(config ?? {}, undefined, variablesFor(3, "enam", [], "weur:enam"));
  const after = editedText({ file: "wrangler.toml", text, config }, changes);
  expect(parseToml(after ?? "")).toEqual({
    vars: { HALO_SHARDS: "4", HALO_HOME: "weur:enam", HALO_PLACEMENT: "home", HALO_INCARNATION: "3:enam" },
  });
  expect(after).toContain("# near us");
});

test("it deploys with the project's own Wrangler, and fails if that does or if Vite has to build first", async () => {
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  try {
    const wrangler = path.join(directory, "node_modules", "wrangler");
    await mkdir(path.join(wrangler, "bin"), { recursive: true });
    await writeFile(path.join(wrangler, "package.json"), '{"name": "wrangler", "version": "4.110.0"}');
    const program =
      "console.log(process.argv.slice(2).join(' ')); process.exitCode = Number(process.argv.at(-1) === 'broken')";
    await writeFile(path.join(wrangler, "bin", "wrangler.js"), program);
    const file = path.join(directory, "wrangler.toml");
    const stderr = new PassThrough();
    const surroundings = { stderr: stderr as never };
    await deployWithWrangler(file, "production", surroundings);
    expect(String(stderr.read())).toBe(`deploy --config ${file} --env production\n`);
    await expect(deployWithWrangler(file, "broken", surroundings)).rejects.toThrow(
      `the deployment failed; the configuration is changed: run \`npx wrangler deploy -c ${file} --env broken\``,
    );
    // Wrangler would deploy the sources without Vite's transforms and assets.
    const plugin = path.join(directory, "node_modules/@cloudflare/vite-plugin");
    await mkdir(plugin, { recursive: true });
    await writeFile(path.join(plugin, "package.json"), "{}");
    await writeFile(path.join(directory, "vite.config.ts"), "");
    await expect(deployWithWrangler(file, "staging", surroundings)).rejects.toThrow(/not deployed.*ENV=staging/);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
});

describe("it changes only the configuration of the cluster whose standbys it has shown", () => {
  const [OWN, BESIDE] = ["wrangler.jsonc", "halo/wrangler.jsonc"];
  const cluster = (name: string) => ({ name, exports: { HaloReplica: {}, HaloDirectory: {} }, env: { staging: {} } });
  const boundTo = (service: string) => ({
    name: "app",
    services: [{ binding: "HALO", service, entrypoint: "HaloEntrypoint" }],
  });

  /** Recovers the Worker `name` in a folder with these files. Returns those that get the new incarnation. */
  async function recovered(
    configs: Readonly<Record<string, object>>,
    name: string,
    environment = {},
  ): Promise<string[]> {
    const [before, directory] = [process.cwd(), await mkdtemp(path.join(tmpdir(), "halo-test-"))];
    const stream = new PassThrough() as never;
    const view = { recordedAt: NOW_MS, incarnation: 1, homeSetting: "weur:enam", standbys: [copy(0, 7, 0)] };
    const session = {
      out: new Output({ stdout: stream, stderr: stream, isJson: true }),
      surroundings: { environment, stderr: stream },
      target: async () => ({ url: "https://halo.internal", worker: { name } }),
      admin: async () => ({ read: async () => ({ ...view, slotsAtRisk: [], silent: [], abandoned: [] }) }),
      confirm: async () => undefined,
      halo: async () => ({ count: async () => 0 }),
    };
    const wrangler = { "node_modules/wrangler/package.json": {}, "node_modules/wrangler/bin/wrangler.js": {} };
    try {
      process.chdir(directory);
      for (const [file, content] of Object.entries({ ...configs, ...wrangler })) {
        await mkdir(path.dirname(file), { recursive: true });
        await writeFile(file, JSON.stringify(content, null, 2));
      }
      await recover(session as never, { from: "enam" });
      const changed: string[] = [];
      for (const file of Object.keys(configs)) {
        const { vars, env } = JSON.parse(await readFile(file, "utf8"));
        if (vars?.HALO_INCARNATION !== undefined) changed.push(file);
        if (env?.staging.vars?.HALO_INCARNATION !== undefined) changed.push(`${file} staging`);
      }
      return changed;
    } finally {
      process.chdir(before);
      await rm(directory, { recursive: true, force: true });
    }
  }

  test("that is the Worker beside an application that binds to it", async () => {
    expect(await recovered({ [OWN]: boundTo("cache"), [BESIDE]: cluster("cache") }, "cache")).toEqual([BESIDE]);
  });

  test("that is the application if it contains Halo, although another cluster lies beside it", async () => {
    expect(await recovered({ [OWN]: cluster("app"), [BESIDE]: cluster("cache") }, "app")).toEqual([OWN]);
  });

  test("that is the environment in CLOUDFLARE_ENV, which Wrangler reads and deploys", async () => {
    expect(await recovered({ [OWN]: cluster("app") }, "app-staging", { CLOUDFLARE_ENV: "staging" })).toEqual([
      `${OWN} staging`,
    ]);
  });

  test("it refuses if the binding leads to another Worker than the file deploys", async () => {
    await expect(recovered({ [OWN]: cluster("app") }, "app-staging")).rejects.toThrow("wrangler.jsonc deploys app");
  });

  test("it refuses if the application binds to a cluster that is deployed from elsewhere", async () => {
    await expect(recovered({ [OWN]: boundTo("shared") }, "shared")).rejects.toThrow("does not contain Halo's classes");
    await expect(recovered({ [OWN]: boundTo("shared"), [BESIDE]: cluster("cache") }, "shared")).rejects.toThrow(
      "this Worker binds to shared",
    );
  });
});

test("doctor fails if the next deployment would return to the lost home", () => {
  const view = { epoch: firstEpochOf(2) + 3 };
  const local = { cluster: "halo", replicas: 3, regions: ["enam"], shards: 1 } as const;
  expect(checkIncarnation(view, local)).toMatchObject([
    { verdict: "fail", text: expect.stringContaining("incarnation 2") },
  ]);
  expect(checkIncarnation(view, { ...local, incarnation: 2 })).toEqual([]);
  expect(checkIncarnation(view, undefined)).toEqual([]);
  expect(checkIncarnation(view, { ...local, incarnation: 3 })).toMatchObject([
    { verdict: "fail", advice: expect.stringMatching(/^if a recovery .* is pending, deploy .* from staging, restore/) },
  ]);
});

test("doctor warns of a standby that is further behind than it may be", () => {
  const shardWith = (behindMs: number) => ({
    shards: [shardView({ shard: 2, standby: { name: "s", region: "eeur", behindMs, behindMsMax: 60_000 } })],
  });
  expect(checkStandby(shardWith(59_000))).toMatchObject({ verdict: "pass" });
  expect(checkStandby(shardWith(240_000))).toMatchObject({ verdict: "warn", text: "shard 2 is 4m behind in eeur" });
  expect(checkStandby({ shards: [] })).toMatchObject({ verdict: "pass", text: expect.stringContaining("none") });
});
