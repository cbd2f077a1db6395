// `home move` continues after Ctrl-C. test/simulation/home-move.test.ts moves a home under load.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { Halo, text } from "../../client/index.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { type HaloOptions, runHalo } from "./support/halo-command.ts";

const START_TIMEOUT_MS = 60_000;
const MOVE = ["home", "move", "enam", "--yes"];
const KEYS = Array.from({ length: 10 }, (_, at) => `kept/${at}`);

let directory: string;
let cluster: LocalCluster;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  cluster = await startLocal({ shards: 2, persistTo: path.join(directory, "data"), token: newToken() });
  await untilAllAnswer(cluster, START_TIMEOUT_MS);
});

afterEach(async () => {
  await cluster?.stop();
  await rm(directory, { recursive: true, force: true });
});

const run = (args: readonly string[], options: Pick<HaloOptions, "interruptAt"> = {}) => {
  const environment = { HALO_URL: cluster.url, HALO_TOKEN: cluster.token, XDG_CONFIG_HOME: directory };
  return runHalo(args, { environment, ...options });
};

async function regionsOfShards(): Promise<readonly (readonly string[])[]> {
  const { shards } = JSON.parse((await run(["status", "--json"])).stdout) as ClusterView;
  return shards.map(({ replicas }) => replicas.map(({ region }) => region));
}

test("a cluster moves to another region, even if the command is stopped on the way", async () => {
  const halo = new Halo({ url: cluster.url, token: cluster.token });
  await Promise.all(KEYS.map((key) => halo.set(key, key, text)));
  expect(await regionsOfShards()).toEqual(new Array(2).fill(["weur", "weur", "weur"]));

  const stopped = await run(MOVE, { interruptAt: (output) => output.includes("(2 of 6)") });
  expect(stopped).toMatchObject({ status: EXIT.interrupted, stderr: expect.stringContaining("the same command") });
  const moved = await run(MOVE);
  expect(moved.status, moved.stderr).toBe(EXIT.ok);
  // The signal may have come a few steps late. Fewer than all six are left in any case.
  expect(moved.stdout).toMatch(/^shard \d, replica \d: weur → enam \(1 of [1-5]\)\n/);
  expect(await regionsOfShards()).toEqual(new Array(2).fill(["enam", "enam", "enam"]));
  expect(await Promise.all(KEYS.map((key) => halo.get(key, text)))).toEqual(KEYS);
  expect((await run(MOVE)).stdout).toBe("nothing to change: all replicas are already in place\n");
});
