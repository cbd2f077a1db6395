// `halo replica count` on a real cluster that is in use: from one replica to three and back, no value is lost and no
// request fails.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { Halo, text } from "../../client/index.ts";
import { EXIT } from "../../tools/cli/exit.ts";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { runHalo } from "./support/halo-command.ts";

const START_TIMEOUT_MS = 60_000;
const KEYS = Array.from({ length: 200 }, (_, at) => `kept/${at}`);

let directory: string;
let cluster: LocalCluster;

beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  cluster = await startLocal({ shards: 2, replicas: 1, persistTo: path.join(directory, "data"), token: newToken() });
  await untilAllAnswer(cluster, START_TIMEOUT_MS);
});

afterEach(async () => {
  await cluster?.stop();
  await rm(directory, { recursive: true, force: true });
});

const environment = () => ({ HALO_URL: cluster.url, HALO_TOKEN: cluster.token, XDG_CONFIG_HOME: directory });

async function replicasOfShards(): Promise<readonly (readonly string[])[]> {
  const { stdout } = await runHalo(["status", "--json"], { environment: environment() });
  const { shards, underReplicated } = JSON.parse(stdout) as ClusterView;
  expect(underReplicated).toEqual([]);
  return shards.map(({ replicas }) => replicas.map(({ region }) => region));
}

test("a cluster in use grows and shrinks", async () => {
  const halo = new Halo({ url: cluster.url, token: cluster.token });
  await Promise.all(KEYS.map((key) => halo.set(key, key, text)));
  const work = { isOver: false, reads: 0, writes: 0 };
  /** Ends with the first request that fails. */
  const inUse = (async () => {
    for (let at = 0; !work.isOver; at++) {
      const key = KEYS[at % KEYS.length] ?? "";
      expect(await halo.get(key, text)).toBe(key);
      work.reads += 1;
      await halo.set(`counted/${at}`, String(at), text);
      work.writes += 1;
    }
  })();
  try {
    for (const [count, regions] of [
      [3, ["weur", "weur", "weur"]],
      [1, ["weur"]],
    ] as const) {
      const before = work.reads;
      const { status, stderr } = await runHalo(["replica", "count", String(count), "--yes"], {
        environment: environment(),
      });
      expect(status, stderr).toBe(EXIT.ok);
      expect(work.reads).toBeGreaterThan(before);
      const placed = await replicasOfShards();
      expect(placed).toEqual([regions, regions]);
    }
  } finally {
    work.isOver = true;
    await inUse;
  }
  const found = await Promise.all(KEYS.map((key) => halo.getEntry(key, text)));
  expect(found.map((entry) => entry?.value)).toEqual(KEYS);
  expect(await halo.count({ prefix: "counted/" })).toBe(work.writes);
  const again = await runHalo(["replica", "count", "1", "--yes"], { environment: environment() });
  expect([again.status, again.stdout]).toEqual([EXIT.ok, "nothing to change\n"]);
});
