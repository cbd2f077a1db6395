// `halo home move` on a real cluster that is in use: no value is lost, reads go on, and writes wait for less than a
// failover. A move that was stopped continues.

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
const KEYS = Array.from({ length: 200 }, (_, at) => `kept/${at}`);
/**
 * The longest that a request may wait, even on a busy machine. If a leader did not transfer its leadership, writes would
 * wait for 3 s.
 */
const WAIT_MS_MAX = 2_500;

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

/** Repeats an action until `isOver`. Returns the longest time that one call took, in milliseconds. */
async function longestOf(work: { isOver: boolean; calls: number }, act: (at: number) => Promise<void>) {
  let longestMs = 0;
  for (let at = 0; !work.isOver; at++) {
    const startedMs = performance.now();
    await act(at);
    longestMs = Math.max(longestMs, performance.now() - startedMs);
    work.calls += 1;
  }
  return longestMs;
}

test("a cluster in use moves to another region, even if the command is stopped on the way", async () => {
  const halo = new Halo({ url: cluster.url, token: cluster.token });
  await Promise.all(KEYS.map((key) => halo.set(key, key, text)));
  // Followers may lack the newest writes, which the eventual reads below expect. This brings all to the same position.
  await run(["verify"]);
  expect(await regionsOfShards()).toEqual(new Array(2).fill(["weur", "weur", "weur"]));

  const work = { isOver: false, calls: 0 };
  const writes = { isOver: false, calls: 0 };
  const reading = longestOf(work, async (at) => {
    const key = KEYS[at % KEYS.length] ?? "";
    expect(await halo.get(key, text, { consistency: "eventual" })).toBe(key);
  });
  const writing = longestOf(writes, async (at) => {
    await halo.set(`counted/${at}`, String(at), text);
  });
  try {
    const stopped = await run(MOVE, { interruptAt: (output) => output.includes("(2 of 6)") });
    expect(stopped).toMatchObject({ status: EXIT.interrupted, stderr: expect.stringContaining("the same command") });
    const moved = await run(MOVE);
    expect(moved.status, moved.stderr).toBe(EXIT.ok);
    // The signal may have come a few steps late. Fewer than all six are left in any case.
    expect(moved.stdout).toMatch(/^shard \d, replica \d: weur → enam \(1 of [1-5]\)\n/);
  } finally {
    work.isOver = true;
    writes.isOver = true;
  }
  const [readMs, writeMs] = await Promise.all([reading, writing]);
  expect(await regionsOfShards()).toEqual(new Array(2).fill(["enam", "enam", "enam"]));
  expect(Math.max(readMs, writeMs)).toBeLessThan(WAIT_MS_MAX);
  expect(await Promise.all(KEYS.map((key) => halo.get(key, text)))).toEqual(KEYS);
  expect(await halo.count({ prefix: "counted/" })).toBe(writes.calls);
  expect((await run(MOVE)).stdout).toBe("nothing to change: all replicas are already in place\n");
});
