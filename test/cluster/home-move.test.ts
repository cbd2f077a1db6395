// `home move` continues after Ctrl-C. test/simulation/home-move.test.ts moves a home under load.

import { afterEach, beforeEach, expect, test } from "vitest";
import { EXIT } from "../../cli/exit.ts";
import { text } from "../../client/index.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { startTemporary, type TemporaryCluster } from "../support/temporary-cluster.ts";
import { clientOf } from "./support/cluster.ts";
import { type HaloOptions, runHalo } from "./support/halo-command.ts";

const MOVE = ["home", "move", "enam", "--yes"];
const KEYS = Array.from({ length: 10 }, (_, at) => `kept/${at}`);

let cluster: TemporaryCluster;

beforeEach(async () => {
  cluster = await startTemporary({ shards: 2 });
});

afterEach(async () => {
  await cluster?.stop();
});

const run = (args: readonly string[], options: Pick<HaloOptions, "interruptAt"> = {}) => {
  const environment = { HALO_URL: cluster.url, HALO_TOKEN: cluster.token, XDG_CONFIG_HOME: cluster.directory };
  return runHalo(args, { environment, ...options });
};

async function regionsOfShards(): Promise<readonly (readonly string[])[]> {
  const { shards } = JSON.parse((await run(["status", "--json"])).stdout) as ClusterView;
  return shards.map(({ replicas }) => replicas.map(({ region }) => region));
}

test("a cluster moves to another region, even if the command is stopped on the way", async () => {
  const halo = clientOf(cluster);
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
